/** Turns the fingerprints of two histories into evidence. */
import type { Evidence } from './types.ts';

/** The digests of the records of some revisions, by sub-revision. Compaction leaves holes. */
export type Digests = ReadonlyMap<bigint, readonly (string | undefined)[]>;

/**
 * Histories that have parted share their old records, so only the end of the shorter one shows that they have not.
 * @param last the revision at which the shorter history ends
 */
export function evidenceOf(one: Digests, other: Digests, last: bigint): Evidence {
  const revisions = [...one.keys()].filter((revision) => revision <= last);
  const differing = revisions.find((revision) => matchesAt(revision, one, other).includes(false));
  if (differing !== undefined) return { kind: 'differs', reason: `it has another write at revision ${differing}` };
  if (matchesAt(last, one, other).length > 0) return { kind: 'same' };
  return { kind: 'none', reason: `revision ${last} is not available for a comparison` };
}

/** Compares each record of a revision that both histories still have. */
function matchesAt(revision: bigint, one: Digests, other: Digests): boolean[] {
  const ours = one.get(revision) ?? [];
  const theirs = other.get(revision) ?? [];
  return ours.flatMap((digest, sub) => (digest === undefined || theirs[sub] === undefined ? [] : [digest === theirs[sub]]));
}
