/**
 * After a recovery, the old cluster may run again beside its successor, and both write to the same stores. The
 * succession records show which backups belong to the history that counts. Pure.
 */
import { mergeSuccessions, type Succession, successionsAround, supersededBy, winnerOf } from '../../format/succession.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';

type Dated = Pick<Backup, 'id' | 'timeMs' | 'manifest'>;

/** Returns the merged records, oldest first. */
export function successionsOf({ acceptances }: Pick<Catalog, 'acceptances'>): Succession[] {
  return mergeSuccessions(acceptances.flatMap(({ succession }) => succession ?? []));
}

/** Returns the IDs that the records name. */
export function clusterIdsIn(records: readonly Succession[]): ReadonlySet<string> {
  return new Set(records.flatMap(({ predecessor, successor }) => [predecessor, successor]));
}

/** Returns the ID of this cluster and those of its predecessors and successors. The set is empty if it has none. */
export function relativesOf(catalog: Pick<Catalog, 'acceptances'>, clusterId: string): ReadonlySet<string> {
  return clusterIdsIn(successionsAround(successionsOf(catalog), clusterId));
}

/** Whether the old cluster took this backup after the recovery. It then neither precedes nor follows the successor's backups. */
export function isAfterRecovery({ id, timeMs, manifest }: Dated, { predecessor, time, source }: Succession): boolean {
  return manifest.clusterId === predecessor && id !== source.backup && timeMs > Date.parse(time);
}

/**
 * Returns the cluster that counts instead of this backup's. The backups that a cluster took before it was recovered are
 * the past of its successor, so they still count.
 */
export function supersederOf(backup: Dated, records: readonly Succession[]): string | undefined {
  const { clusterId } = backup.manifest;
  const hasLost = records.some((each) =>
    each.successor === clusterId ? winnerOf(each) === each.predecessor : winnerOf(each) === each.successor && isAfterRecovery(backup, each),
  );
  return hasLost && !isImported(backup) ? supersededBy(records, clusterId) : undefined;
}

/** Returns the clusters of which an operator has yet to choose one. Nothing of them may be pruned. */
export function contestedIdsOf(catalog: Pick<Catalog, 'acceptances'>): ReadonlySet<string> {
  const records = successionsOf(catalog);
  return clusterIdsIn(records.flatMap((each) => (winnerOf(each) === undefined ? successionsAround(records, each.successor) : [])));
}

/**
 * Returns the backups that count for the schedule and the backup age of a running cluster. A backup of its predecessor
 * or successor does not protect it, nor does one of its clone or original.
 * @param clusterId undefined if the running cluster is unknown
 */
export function backupsOfCluster(
  catalog: Pick<Catalog, 'backups' | 'acceptances' | 'generations' | 'running'>,
  clusterId: string | undefined,
): Backup[] {
  const beside = catalog.generations.slice(0, -1).find(({ lineage }) => lineage === catalog.running?.lineage);
  if (beside !== undefined) return catalog.backups.filter(({ manifest }) => manifest.lineage === beside.lineage);
  const isRelated = clusterId !== undefined && relativesOf(catalog, clusterId).size > 0;
  return catalog.backups.filter(
    (backup) =>
      !isImported(backup) &&
      backup.clone !== true &&
      (isRelated ? backup.manifest.clusterId === clusterId : backup.supersededBy === undefined),
  );
}
