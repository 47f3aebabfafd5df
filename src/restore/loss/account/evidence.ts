/** Turns the fingerprints of two histories into evidence. */
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../../../format/history-comparison.ts';
import type { Evidence } from './types.ts';

/** The digests of the records of some revisions, by sub-revision. Compaction leaves holes. */
export type Digests = ReadonlyMap<bigint, readonly (string | undefined)[]>;

/**
 * Histories that have parted share their old records, so only the end of the shorter one shows that they have not.
 * @param last the revision at which the shorter history ends
 */
export function compareDigests(one: Digests, other: Digests, last: bigint): HistoryComparison {
  const revisions = [...one.keys()].filter((revision) => revision <= last);
  const differing = revisions.find((revision) => matchesAt(revision, one, other).includes(false));
  if (differing !== undefined) return { kind: 'other', reason: `it has another write at revision ${differing}` };
  if (matchesAt(last, one, other).length > 0) return SAME_HISTORY;
  return unknownBecause('no-overlap', `revision ${last} is not available for a comparison`);
}

/** Returns a comparison in the form that the account uses, and that journals store. */
export function evidenceOf(comparison: HistoryComparison): Evidence {
  if (comparison.kind === 'same') return comparison;
  return { kind: comparison.kind === 'other' ? 'differs' : 'none', reason: comparison.reason };
}

/** Compares each record of a revision that both histories still have. */
function matchesAt(revision: bigint, one: Digests, other: Digests): boolean[] {
  const ours = one.get(revision) ?? [];
  const theirs = other.get(revision) ?? [];
  return ours.flatMap((digest, sub) => (digest === undefined || theirs[sub] === undefined ? [] : [digest === theirs[sub]]));
}
