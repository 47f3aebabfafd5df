/** Finds the keys that may be wrong after a salvage. The raft log entries between the two ends of a hole name its keys. */
import { displayKey } from '../../inspect/display/text.ts';
import { locationOfKey } from '../../kubernetes/resources.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { openRecords } from '../../mvcc/records.ts';
import { isTombstone, mainOf } from '../../mvcc/revision.ts';
import type { Hole } from '../../mvcc/surviving-records.ts';
import { type Deletion, isDeleted, writesOf } from './entry-writes.ts';
import type { LogIndex } from './log-index.ts';
import { readEntries } from './raft-log.ts';
import type { DoubtfulKey, Loss, ReportedHole } from './reconstruction.ts';
import { withDatabase } from './replay.ts';

/** A record whose raft log entry is known. */
export interface Anchor {
  readonly revision: bigint;
  readonly entry: number;
}

export interface AnchoredHole extends Hole {
  readonly before?: Anchor | undefined;
  readonly after?: Anchor | undefined;
}

export interface SalvageFacts {
  /** In order. */
  readonly holes: readonly AnchoredHole[];
  readonly index: LogIndex;
  readonly compactionFinished: bigint;
  /** From this entry on, the log was applied to incomplete data, and no surviving record confirms the outcome. */
  readonly unconfirmedFrom: number | undefined;
}

/** Above every revision. */
const ALWAYS = 2n ** 63n;

/** A key is doubtful unless it has a record above this revision. 0n means unless it has any record. */
interface Mentions {
  readonly keys: Map<string, bigint>;
  readonly ranges: (Deletion & { readonly until: bigint })[];
}

export async function describeLoss(file: string, facts: SalvageFacts, signal: AbortSignal): Promise<Loss> {
  const { keys, ranges } = await readMentions(facts, signal);
  const doubts = new Map([...keys.keys()].map((name): [string, DoubtfulKey['doubt']] => [name, 'may-be-missing']));
  await withDatabase(file, signal, async (db) => {
    const leases = new Set([0n, ...(await Array.fromAsync(readLeaseIds(db, signal)))]);
    for await (const batch of (await openRecords(db, signal)).records({ signal }))
      for (const { key: revision, value } of batch) {
        const { key, lease } = parseKeyValue(value);
        const [name, main] = [key.toString('latin1'), mainOf(revision)];
        const isNamed = main <= (keys.get(name) ?? 0n) || ranges.some((range) => main <= range.until && isDeleted(key, range));
        if (isNamed) doubts.set(name, isTombstone(revision) ? 'may-be-missing' : 'may-be-outdated');
        else if (leases.has(lease)) doubts.delete(name);
        else doubts.set(name, 'lease-lost');
      }
  });
  const holes = facts.holes.map((hole) => reportOf(hole, facts));
  const doubtfulKeys = [...doubts.keys()].toSorted().map((name): DoubtfulKey => {
    const key = Buffer.from(name, 'latin1');
    const { kind = null, namespace = null } = locationOfKey(key) ?? {};
    return { key: displayKey(key), keyBase64: key.toString('base64'), doubt: doubts.get(name)!, kind, namespace };
  });
  const unlistedEstimate = facts.holes.reduce((sum, { records }, i) => sum + (holes[i]!.unlistedKeys === 'intact' ? 0 : records), 0);
  return { holes, doubtfulKeys, unlistedEstimate, olderVersions: null };
}

function reportOf({ from, to, before, after }: AnchoredHole, { index, compactionFinished }: SalvageFacts): ReportedHole {
  const { log, applied, coveredFrom = ALWAYS } = index;
  const hasStart = before !== undefined || coveredFrom <= compactionFinished;
  const isNamed = hasStart && (after !== undefined || log.last.index >= applied);
  // A finished compaction leaves at most one record of a key, so a hole there cannot uncover an older one.
  const isCompacted = to !== undefined && to <= compactionFinished;
  const unlistedKeys = !isNamed && !isCompacted ? 'may-differ' : from <= compactionFinished ? 'may-be-missing' : 'intact';
  return { from: String(from), to: to === undefined ? null : String(to), unlistedKeys };
}

async function readMentions(
  { holes, index, compactionFinished, unconfirmedFrom = Infinity }: SalvageFacts,
  signal: AbortSignal,
): Promise<Mentions> {
  const { log, applied, leases } = index;
  const mentions: Mentions = { keys: new Map(), ranges: [] };
  /** These were put in a compacted hole. Most such keys have been deleted since, and are not worth a mention. */
  const compacted = new Map<string, bigint | undefined>();
  const mention = (key: Buffer, until: bigint): void => {
    const name = key.toString('latin1');
    if (until > (mentions.keys.get(name) ?? -1n)) mentions.keys.set(name, until);
  };
  // A hole that ends before the first anchor is older than the log, for all that is known.
  const logged = holes.filter(({ to = ALWAYS, before }) => before !== undefined || to > compactionFinished);
  let begun = 0;
  for await (const { index: entry, bytes } of readEntries(log, {}, signal)) {
    const { puts, deletions } = writesOf(bytes);
    for (const { key } of [...puts, ...deletions]) compacted.delete(key.toString('latin1'));
    while (begun < logged.length && (logged[begun]!.before?.entry ?? 0) < entry) begun += 1;
    const hole = logged[begun - 1];
    const isInHole = hole !== undefined && entry < (hole.after?.entry ?? applied + 1);
    const until = entry >= unconfirmedFrom ? ALWAYS : isInHole ? (hole.to ?? ALWAYS) : undefined;
    if (until === undefined) continue;
    if (until <= compactionFinished) {
      for (const { key, lease } of puts) compacted.set(key.toString('latin1'), lease);
      continue;
    }
    for (const { key } of [...puts, ...deletions.filter(({ end }) => end.length === 0)]) mention(key, until);
    for (const { key, end } of deletions) if (end.length > 0) mentions.ranges.push({ key: Buffer.from(key), end: Buffer.from(end), until });
  }
  for (const [name, lease = 0n] of compacted) {
    const isExpired = leases.get(lease)?.some(({ ttl }) => ttl === undefined) === true;
    if (!isExpired) mention(Buffer.from(name, 'latin1'), 0n);
  }
  return mentions;
}
