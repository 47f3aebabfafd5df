/**
 * Two histories with one cluster ID come from a rollback or from a copied VM, and the stores cannot show which history is
 * the real one. An operator can, from the hosts that took the backups.
 */
import type { Backup, Catalog } from '../types.ts';

/** The newest backup of each of this many hosts is named. Pods have a new name for each run. */
const MAX_HOSTS = 3;

/** Returns, for example, `host db1 took ID1; host db2 took ID2`: the newest backup of each host in each generation. */
export function describeHosts({ backups }: Pick<Catalog, 'backups'>, clusterId: string): string {
  const withThisId = backups.filter(({ manifest }) => manifest.clusterId === clusterId);
  const newestFirst = Map.groupBy(withThisId.toReversed(), (backup) => `${backup.generationId} ${hostTextOf(backup)}`);
  const named = Array.from(newestFirst.values(), (group) => group[0]!).slice(0, MAX_HOSTS);
  return named
    .toReversed()
    .map((backup) => `${hostTextOf(backup)} took ${backup.id}`)
    .join('; ');
}

export function hostTextOf({ host }: Backup): string {
  return host === undefined ? 'an unrecorded host' : `host ${host}`;
}
