/** Sets retention and drills so that the daemon stays ready with the disks and keys of this host. */
import { isDeepStrictEqual } from 'node:util';
import { meanGapMs } from '../config/formats/cron.ts';
import type { Config } from '../config/types.ts';
import { drillBytesOf } from '../data-dir/drill-directory.ts';
import { refused } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { findDataDirOnSameDevice } from '../platform/shared-device.ts';
import { readNearestFreeBytes } from '../store/local/errors.ts';
import { resolveLinks } from './directories.ts';
import type { Draft } from './draft.ts';
import type { EarlierChoices } from './earlier-choices.ts';
import type { IdentitySource } from './encryption.ts';
import type { ChosenEtcd } from './local-etcd.ts';
import { retentionFor } from './retention.ts';

interface HostFacts {
  readonly view: ClusterView;
  readonly etcd: ChosenEtcd;
  readonly identity: IdentitySource | undefined;
  readonly earlier: EarlierChoices | undefined;
}

/**
 * @returns warnings
 * @throws WardenError `refused` if a store is inside etcd's data directory
 */
export async function addDiskSettings(draft: Draft, config: Config, facts: HostFacts): Promise<string[]> {
  const { dataDir = facts.etcd.dataDir } = config.clusters[draft.cluster]!;
  const stores = Object.values(config.stores);
  const paths = stores.flatMap((store) => (store.type === 'local' ? [store.path] : []));
  const warnings: string[] = [];
  for (const path of paths)
    if (dataDir !== undefined && `${await resolveLinks(path)}/`.startsWith(`${await resolveLinks(dataDir)}/`))
      throw refused(`the store ${path} is inside etcd's data directory ${dataDir}`, 'choose a directory outside it');
  if (paths.length === stores.length) {
    warnings.push('unless the store is a network share, the backups are lost with this host: add a bucket (docs/stores.md)');
    if (facts.view.members.length > 1)
      warnings.push('only one daemon of a cluster takes backups: to run it on several hosts, give them the same store');
  }
  warnings.push(...(await addRetention(draft, config, paths, facts)));
  warnings.push(...(await addDrills(draft, config, facts)));
  return warnings;
}

/** @param paths the directories among the stores */
async function addRetention(draft: Draft, config: Config, paths: readonly string[], { view, earlier }: HostFacts): Promise<string[]> {
  const { backup, retention } = config.clusters[draft.cluster]!;
  const keepOptions = Object.keys(retention).filter((name) => name.startsWith('keep'));
  const isGiven = keepOptions.some((name) => draft.has(draft.option(`retention.${name.replace(/Ms$/, '')}`)));
  if (isGiven) return [];
  const freeBytes = await Promise.all(paths.map(async (path) => (await readNearestFreeBytes(path)) ?? Infinity));
  const fitting = retentionFor(databaseBytesOf(view), Math.min(...freeBytes), meanGapMs(backup.schedule.cron, new Date()));
  // By a later run, the backups themselves have taken free space.
  const options = earlier?.retention ?? fitting.options;
  for (const [name, value] of Object.entries(options)) draft.set(draft.option(`retention.${name}`), value);
  return fitting.warning !== undefined && isDeepStrictEqual(options, fitting.options) ? [fitting.warning] : [];
}

async function addDrills(draft: Draft, config: Config, { view, etcd, identity, earlier }: HostFacts): Promise<string[]> {
  const { drill, endpoints, dataDir = etcd.dataDir } = config.clusters[draft.cluster]!;
  const [schedule, sharedDisk] = [draft.option('drill.schedule'), draft.option('drill.sharedDisk')];
  const scratch = drill.folder ?? config.stateDir;
  const lacksKey = identity === 'elsewhere';
  const lacksSpace = ((await readNearestFreeBytes(scratch)) ?? Infinity) < drillBytesOf(2 * databaseBytesOf(view));
  const hasObstacle = lacksKey || lacksSpace;
  const turnsOff = earlier === undefined ? hasObstacle : !earlier.hasDrills;
  if (turnsOff && !draft.has(schedule)) {
    const obstacle = lacksKey ? 'this host has no age identity' : `${scratch} has too little free space`;
    draft.set(schedule, 'off', obstacle);
    return hasObstacle ? [`restore drills are off, because ${obstacle}: run \`etcd-warden drill\` on another host (docs/drill.md)`] : [];
  }
  if (!draft.has(sharedDisk) && (await findDataDirOnSameDevice(scratch, dataDir, { endpoints })) !== undefined)
    draft.set(sharedDisk, true, "the weekly drill runs on etcd's disk; if this host has another one, set drill.folder instead");
  return [];
}

function databaseBytesOf({ members }: ClusterView): number {
  return Math.max(0, ...members.map(({ status }) => status?.dbSize ?? 0));
}
