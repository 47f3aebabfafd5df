/** Finds the writes of an old cluster that the stores have only in the backups of a recovery which was taken back. */
import type { Succession } from '../../../format/succession.ts';
import { isReversed, linkOf } from '../../../format/succession-graph.ts';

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
