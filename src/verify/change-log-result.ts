/** Turns what a verification has read of one store's change log into its result. Pure. */
import type { RevisionRange, Segment } from '../changes/segments/segments.ts';
import type { ErrorCode } from '../errors.ts';
import { plural } from '../util/words.ts';
import { hasIntactBytes, type SegmentVerdict } from './verify-segment.ts';
import type { VerifyLine } from './verify.ts';

export interface ChangeLogLine {
  readonly store: string;
  /** `stored` if some segments were not decrypted. */
  readonly level: 'stored' | 'content';
  readonly outcome: VerifyLine['outcome'];
  readonly reason?: string;
  readonly code?: ErrorCode;
  /** The number of segments that were read, and their stored size. */
  readonly segments: number;
  readonly bytes: number;
  readonly damaged: readonly DamagedSegment[];
  /** The results for the base backups. */
  readonly bases: readonly VerifyLine[];
}

interface DamagedSegment {
  readonly key: string;
  readonly first: string;
  readonly last: string;
  readonly reason: string;
}

export interface CheckedSegment {
  readonly segment: Segment;
  readonly verdict: SegmentVerdict;
}

export interface ChangeLogFacts {
  readonly store: string;
  readonly checked: readonly CheckedSegment[];
  readonly bases: readonly VerifyLine[];
  /** Revisions that no segment has, between the newest backup and the newest changes. */
  readonly hole: RevisionRange | undefined;
  /** The number of segments that only other stores have. */
  readonly lacking: number;
  /** Whether identities were tried on encrypted segments. */
  readonly hasIdentities: boolean;
}

type Problem = Pick<ChangeLogLine, 'outcome' | 'code'> & { readonly reason: string };

export function changeLogLineOf(facts: ChangeLogFacts): ChangeLogLine {
  const { store, checked, bases } = facts;
  const damaged = checked.flatMap((each) => damageOf(each) ?? []);
  const problems = [...failuresOf(facts, damaged), ...doubtsOf(facts), ...limitsOf(facts)];
  const [worst] = problems;
  return {
    store,
    level: checked.some(({ verdict }) => verdict.kind === 'encrypted') ? 'stored' : 'content',
    outcome: 'ok',
    ...(worst && { ...worst, reason: problems.map(({ reason }) => reason).join('; ') }),
    segments: checked.length,
    bytes: checked.reduce((sum, { segment }) => sum + segment.bytes, 0),
    damaged,
    bases,
  };
}

function damageOf({ segment, verdict }: CheckedSegment): DamagedSegment | undefined {
  const name = { key: segment.key, first: String(segment.first), last: String(segment.last) };
  if (verdict.kind === 'damaged') return { ...name, reason: verdict.reason };
  if (segment.damaged === true && !hasIntactBytes(verdict)) return { ...name, reason: 'an earlier verification has marked it' };
  return undefined;
}

function failuresOf({ hole, bases }: ChangeLogFacts, damaged: readonly DamagedSegment[]): Problem[] {
  const reasons: string[] = [];
  const [oldest] = damaged;
  if (oldest !== undefined) reasons.push(`${segmentCount(damaged.length)} damaged, from revision ${oldest.first}: ${oldest.reason}`);
  if (hole !== undefined)
    reasons.push(`revisions ${hole.first} to ${hole.last} are missing, so the changes after them cannot be restored from this store`);
  for (const { id, outcome } of bases) if (outcome === 'failed') reasons.push(`the base backup ${id} is damaged`);
  return reasons.map((reason) => ({ outcome: 'failed', code: 'changes-damaged', reason }));
}

function doubtsOf({ checked, lacking }: ChangeLogFacts): Problem[] {
  const outcome = 'inconclusive';
  const doubts: Problem[] = [];
  const verdicts = checked.map(({ verdict }) => verdict);
  const unreadable = verdicts.find((verdict) => verdict.kind === 'unreadable');
  if (unreadable !== undefined) doubts.push({ outcome, code: unreadable.error.code, reason: unreadable.error.message });
  const unsigned = verdicts.filter(({ kind }) => kind === 'unsigned').length;
  if (unsigned > 0) {
    const reason = `${segmentCount(unsigned)} not signed by any key in signing.trusted, so \`restore\` needs --accept-unsigned`;
    doubts.push({ outcome, code: 'not-signed', reason });
  }
  if (lacking > 0) doubts.push({ outcome, code: 'object-missing', reason: `${segmentCount(lacking)} only in other stores` });
  return doubts;
}

/** As for backups, a missing identity lowers the level, but is no failure. */
function limitsOf({ checked, hasIdentities }: ChangeLogFacts): Problem[] {
  const limits: Problem[] = [];
  const encrypted = checked.map(({ verdict }) => verdict).filter((verdict) => verdict.kind === 'encrypted');
  if (hasIdentities && encrypted.length > 0) {
    const reason = `${segmentCount(encrypted.length)} encrypted for other recipients: add the old identities to the identity file`;
    limits.push({ outcome: 'ok', code: 'key-missing', reason });
  }
  const unchecked = encrypted.filter(({ hasChecksum }) => !hasChecksum).length;
  if (unchecked > 0)
    limits.push({ outcome: 'ok', reason: `${segmentCount(unchecked)} from an earlier release, and can be checked only with the identity` });
  return limits;
}

function segmentCount(count: number): string {
  return plural(count, '1 segment is', `${count} segments are`);
}
