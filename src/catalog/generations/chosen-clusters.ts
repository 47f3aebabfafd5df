/** Tells an operator's choice of a cluster from a mere acceptance. The daemon loads this file, so it imports no catalog. */

/**
 * An empty store accepts whichever cluster is backed up first, so only the later ones show an operator's choice.
 * @param acceptedIds the clusters that the stores have accepted, oldest first
 */
export function chosenClusterIds(acceptedIds: readonly string[]): string[] {
  return acceptedIds.slice(1);
}
