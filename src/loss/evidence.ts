/** Turns the fingerprints of two histories into evidence. */
import type { Evidence } from './types.ts';

/** The digest of the first record of some revisions. */
export type Digests = ReadonlyMap<bigint, string>;

/**
 * Histories that have parted share their old records, so only the end of the shorter one shows that they have not.
 * @param last the revision at which the shorter history ends
 */
export function evidenceOf(one: Digests, other: Digests, last: bigint): Evidence {
  const common = [...one.keys()].filter((revision) => revision <= last && other.has(revision));
  const differing = common.find((revision) => one.get(revision) !== other.get(revision));
  if (differing !== undefined) return { kind: 'differs', reason: `it has another write at revision ${differing}` };
  if (common.includes(last)) return { kind: 'same' };
  return { kind: 'none', reason: `revision ${last} is not available for a comparison` };
}
