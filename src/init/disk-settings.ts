/** Sets retention and drills so that the daemon stays ready with the disks and keys of this host. */
import type { Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { drillBytesOf } from '../data-dir/drill-directory.ts';
import { refused } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { findDataDirOnSameDevice } from '../platform/shared-device.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import { maximum, pushAll } from '../util/values.ts';
import { addRetention } from './add-retention.ts';
import { resolveLinks } from './directories.ts';
import type { Draft } from './draft.ts';
import type { EarlierChoices } from './retention.ts';
import type { IdentitySource } from './encryption.ts';
import type { ChosenEtcd } from './local-etcd.ts';

interface HostFacts {
  readonly view: ClusterView;
  readonly etcd: ChosenEtcd;
  readonly identity: IdentitySource | undefined;
  readonly earlier: EarlierChoices | undefined;
}

/**
 * @returns warnings
 * @throws WardenError `refused` if a store is inside etcd's data directory, or the default retention would remove stored backups
 */
export async function addDiskSettings(draft: Draft, facts: HostFacts, context: JobContext): Promise<string[]> {
  const { config } = context;
  const { dataDir = facts.etcd.dataDir } = config.clusters[draft.cluster]!;
  const stores = Object.values(config.stores);
  const paths = stores.flatMap((store) => (store.type === 'local' ? [store.path] : []));
  const warnings: string[] = [];
  for (const path of paths)
    if (dataDir !== undefined && `${await resolveLinks(path)}/`.startsWith(`${await resolveLinks(dataDir)}/`))
      throw refused(`the store ${path} is inside etcd's data directory ${dataDir}`, 'choose a directory outside it');
  if (paths.length === stores.length) {
    warnings.push('unless the store is a network share, the backups are lost with this host: add a bucket (docs/guides/stores.md)');
    if (facts.view.members.length > 1)
      warnings.push('only one daemon of a cluster takes backups: to run it on several hosts, give them the same store');
  }
  pushAll(warnings, await addRetention(draft, databaseBytesOf(facts.view), facts.earlier, context));
  pushAll(warnings, await addDrills(draft, config, facts));
  return warnings;
}

async function addDrills(draft: Draft, config: Config, { view, etcd, identity, earlier }: HostFacts): Promise<string[]> {
  const { drill, endpoints, dataDir = etcd.dataDir } = config.clusters[draft.cluster]!;
  const [schedule, sharedDisk] = [draft.option('drill.schedule'), draft.option('drill.sharedDisk')];
  const scratch = drill.folder ?? config.stateDir;
  const lacksKey = identity === 'elsewhere';
  const lacksSpace = ((await readNearestFreeBytes(scratch)) ?? Infinity) < drillBytesOf(2 * databaseBytesOf(view));
  const hasObstacle = lacksKey || lacksSpace;
  const turnsOff = earlier === undefined ? hasObstacle : !earlier.hasDrills;
  if (turnsOff && !draft.decides('drill.schedule')) {
    const obstacle = lacksKey ? 'this host has no age identity' : `${scratch} has too little free space`;
    draft.set(schedule, 'off', obstacle);
    return hasObstacle
      ? [`restore drills are off, because ${obstacle}: run \`etcd-warden drill\` on another host (docs/guides/report.md)`]
      : [];
  }
  if (!draft.decides('drill.sharedDisk') && (await findDataDirOnSameDevice(scratch, dataDir, { endpoints })) !== undefined)
    draft.set(sharedDisk, true, "the weekly drill runs on etcd's disk; if this host has another one, set drill.folder instead");
  return [];
}

function databaseBytesOf({ members }: ClusterView): number {
  return maximum([0, ...members.map(({ status }) => status?.dbSize ?? 0)]);
}
