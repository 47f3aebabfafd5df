/** Limits how many clusters a command works on at a time. */

/** `heavy` work streams snapshots, changes stores, or needs much memory. */
export type Load = 'light' | 'heavy';

/** A hundred unreachable clusters take four timeouts. Each cluster in progress holds its list of backups in memory. */
export const CLUSTERS_AT_A_TIME: Readonly<Record<Load, number>> = { light: 25, heavy: 1 };

/**
 * Yields the results in the order of the clusters. A result that waits for an earlier one counts towards the limit, so
 * that a slow cluster cannot make results pile up.
 * @param work must not reject
 */
export async function* workOnEach<Cluster, Result>(
  clusters: readonly Cluster[],
  load: Load,
  work: (cluster: Cluster) => Promise<Result>,
): AsyncGenerator<Result> {
  const started: Promise<Result>[] = [];
  for (const cluster of clusters) {
    started.push(work(cluster));
    if (started.length === CLUSTERS_AT_A_TIME[load]) yield await started.shift()!;
  }
  while (started.length > 0) yield await started.shift()!;
}
