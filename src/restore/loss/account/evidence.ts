/** Derives the input of the account: the evidence from two fingerprints, and the generations and undone recoveries to cover. */
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../../../format/history-comparison.ts';
import { isReversed, linkOf } from '../../../format/succession-graph.ts';
import type { Succession } from '../../../format/succession.ts';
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

interface Standing {
  readonly accepted: boolean;
  /** Its newest backup came after the last acceptance, so the operator has not seen those writes. */
  readonly hasUnseenBackup?: boolean;
}

/**
 * Accepting a generation gives up the earlier ones, as far as the operator saw them. So the last accepted generation
 * still counts, even after a cluster that was rolled back has taken newer backups.
 * @param generations oldest first
 */
export function openGenerationsOf<Generation extends Standing>(generations: readonly Generation[]): Generation[] {
  const lastAccepted = generations.findLastIndex(({ accepted }) => accepted);
  return generations.filter(({ hasUnseenBackup }, index) => index >= lastAccepted || hasUnseenBackup === true);
}

// Finds the writes of an old cluster that the stores have only in the backups of a recovery which was taken back.

/**
 * Returns those recoveries. Their backups do not count, but up to `source.revision`, they have the data of a survivor.
 * @param open where each stored history ends that no operator has given up
 */
export function undoneWithNewerData(
  records: readonly Succession[],
  open: readonly { readonly clusterId: string; readonly revision: bigint }[],
  keptRevision: bigint,
): Succession[] {
  return records.filter((record) => {
    const { predecessor, source } = record;
    const reached = BigInt(source.revision);
    const isPastBackups = open.some(({ clusterId, revision }) => clusterId === predecessor && revision < reached);
    return isReversed(linkOf(record)) && source.backup === undefined && isPastBackups && keptRevision < reached;
  });
}
