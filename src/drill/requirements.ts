/** Where a drill writes, and what would stop one on this host. */
import { newestFor } from '../catalog/choice.ts';
import { clusterIdsOf } from '../catalog/generations/cluster-ids.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { findDataDirOnSameDevice } from '../platform/shared-device.ts';

type Settings = Pick<ClusterConfig, 'drill' | 'dataDir' | 'endpoints' | 'encryption'>;

export type DrillObstacle = 'no-identity' | 'shared-disk';

export function drillDirectoryOf({ drill }: Settings, { stateDir }: Config): string {
  return drill.folder ?? stateDir;
}

/**
 * A drill's writes can delay the fsync of another etcd on the same disk, and so cause leader elections.
 * @returns the data directory of that etcd, unless a shared disk is allowed
 */
export async function findEndangeredDataDir(settings: Settings, config: Config, catalog: Catalog): Promise<string | undefined> {
  const { drill, dataDir, endpoints } = settings;
  if (drill.sharedDisk) return undefined;
  return findDataDirOnSameDevice(drillDirectoryOf(settings, config), dataDir, { endpoints, clusterIds: clusterIdsOf(catalog) });
}

export async function findDrillObstacle(settings: Settings, config: Config, catalog: Catalog): Promise<DrillObstacle | undefined> {
  const newest = newestFor('drill', catalog.backups);
  if (newest === undefined) return undefined;
  const lacksIdentity = newest.manifest.stored.encryption === 'age' && settings.encryption.identity === undefined;
  if (lacksIdentity) return 'no-identity';
  return (await findEndangeredDataDir(settings, config, catalog)) === undefined ? undefined : 'shared-disk';
}
