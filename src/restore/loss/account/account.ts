/** The one account of the writes that a command gives up when it keeps one history. */
import { count } from '../../../util/words.ts';
import type { GivenUp, History, LossAccount, Omission, OtherHistory } from './types.ts';

/** An etcd without any write is at this revision. */
export const EMPTY_REVISION = 1n;

/** What one other history has beyond the kept one. */
interface Surplus extends Omission {
  readonly after?: bigint | undefined;
}

/** @param others every other history in sight, including those that cannot be read */
export function accountOf(kept: History, others: readonly OtherHistory[], omissions: readonly Omission[] = []): LossAccount {
  const ofSource = omissions.map((omission): GivenUp => {
    return { ...omission, kind: 'source', name: kept.name, after: null, until: null, remainsIn: null };
  });
  const all = [...ofSource, ...others.flatMap((other) => givenUpOf(kept, other))];
  const lost = all.filter(({ certainty }) => certainty === 'lost');
  const unknown = all.filter(({ certainty }) => certainty === 'unknown');
  const givenUp = [...lost, ...unknown];
  return {
    verdict: givenUp[0]?.certainty ?? 'none',
    kept: { kind: kept.kind, name: kept.name, revision: kept.revision ?? null },
    givenUp,
  };
}

/** Returns the value of a screen's `lost` row. It is never empty. */
export function lossLines({ givenUp }: LossAccount): string[] {
  if (givenUp.length === 0) return ['no write'];
  return givenUp.map(({ message }) => message);
}

/** @param reason completes "because ..." */
export function unreadable(kind: History['kind'], name: string, reason: string): OtherHistory {
  return { kind, name, revision: undefined, evidence: { kind: 'none', reason } };
}

function givenUpOf(kept: History, other: OtherHistory): GivenUp[] {
  const hidden = other.flaw === undefined ? undefined : unknownIn(other, other.flaw);
  const surplus = withLaterWrites(surplusOf(kept, other) ?? hidden, other);
  if (surplus === undefined) return [];
  const { certainty, after } = surplus;
  const { kind, name, revision, remainsIn = placeOf(other) } = other;
  const needsPlace = certainty === 'lost' && remainsIn !== labelOf(other);
  const message = needsPlace ? `${surplus.message}. They remain in ${remainsIn}` : surplus.message;
  return [{ certainty, message, kind, name, after: after?.toString() ?? null, until: revision ?? null, remainsIn }];
}

function surplusOf(kept: History, other: OtherHistory): Surplus | undefined {
  const { evidence, unapplied = 0 } = other;
  if (evidence.kind === 'contained') return undefined;
  if (other.revision === undefined) return unknownIn(other, evidence.kind === 'none' ? evidence.reason : 'it cannot be read');
  const revision = BigInt(other.revision);
  if (revision <= EMPTY_REVISION && unapplied === 0) return undefined;

  if (evidence.kind === 'differs') {
    const message = `the writes that only ${labelOf(other)} has, up to revision ${revision}: its history differs (${evidence.reason})`;
    return { certainty: 'lost', message };
  }
  if (evidence.kind === 'forked') return surplusAfter(BigInt(evidence.after), other, revision);
  if (kept.revision === undefined) return unknownIn(other, `the revision of ${labelOf(kept)} is unknown`);

  const keptRevision = BigInt(kept.revision);
  const isAhead = revision > keptRevision + BigInt(kept.unapplied ?? 0);
  if (evidence.kind === 'none') {
    if (!isAhead) return unknownIn(other, evidence.reason);
    const message = `at least the writes after revision ${keptRevision} in ${labelOf(other)}, up to revision ${revision}`;
    return { certainty: 'lost', message };
  }
  if (isAhead) return surplusAfter(keptRevision, other, revision);
  if (isWithinRaftLog(other, kept)) return undefined;
  if (revision <= keptRevision) return surplusAfter(keptRevision, other, revision);
  return unknownIn(other, 'the raft log of the kept data may end before that revision');
}

/** @param shared the last revision that the kept data has too */
function surplusAfter(shared: bigint, other: OtherHistory, revision: bigint): Surplus | undefined {
  const { unapplied = 0 } = other;
  const entries = count(unapplied, 'raft log entry', 'raft log entries');
  if (revision > shared) {
    const ofLog = unapplied === 0 ? '' : `, and ${entries} after that`;
    return { certainty: 'lost', after: shared, message: `the writes of ${rangeText(shared, revision)} in ${labelOf(other)}${ofLog}` };
  }
  if (revision + BigInt(unapplied) <= shared) return undefined;
  return { ...unknownIn(other, `it has not applied ${entries}`), after: shared };
}

function withLaterWrites(surplus: Surplus | undefined, other: OtherHistory): Surplus | undefined {
  if (other.isWritable !== true) return surplus;
  if (surplus === undefined) {
    const after = other.revision === undefined ? undefined : BigInt(other.revision);
    return { certainty: 'unknown', after, message: `whatever clients write to ${labelOf(other)} from now on` };
  }
  return { ...surplus, message: `${surplus.message}; clients can still add more` };
}

function isWithinRaftLog(other: History, kept: History): boolean {
  if (other.raftIndex === undefined || kept.raftIndex === undefined) return false;
  return BigInt(other.raftIndex) <= BigInt(kept.raftIndex);
}

function unknownIn(other: History, reason: string): Surplus {
  const at = other.revision === undefined ? '' : ` at revision ${other.revision}`;
  return { certainty: 'unknown', message: `unknown whether ${labelOf(other)}${at} has other writes, because ${reason}` };
}

function rangeText(after: bigint, until: bigint): string {
  return until === after + 1n ? `revision ${until}` : `revisions ${after + 1n} to ${until}`;
}

function labelOf({ kind, name }: History): string {
  if (kind === 'changes') return `the change log after backup ${name}`;
  if (kind === 'backup' || kind === 'cluster' || kind === 'store') return `${kind} ${name}`;
  return name;
}

function placeOf(history: History): string {
  if (history.kind === 'member') return 'the data of that member';
  if (history.kind === 'cluster') return 'the data of its members';
  if (history.kind === 'disk') return 'the data that is moved aside';
  return labelOf(history);
}
