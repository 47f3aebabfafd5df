/** Looks at the stores, the hosts and etcd from outside the product. */
import { cpSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../../test/support/etcd/cluster.ts';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import { runInProcess } from '../../../test/support/run-in-process.ts';
import type { S3Request } from '../../../test/support/stores/s3-fault-proxy.ts';
import { countChecks, listBackupIds, listFiles } from './files.ts';
import type { TakenBackup } from './retention-model.ts';
import type { Site } from './site.ts';
import type { Violation } from './types.ts';

const HOUR_KEY = '/year/hour';

/** Writes what an application would, and the hour by which a restored backup is recognized. */
export async function writeWorkload({ cluster }: Site, hourMs: number): Promise<void> {
  await cluster.fill({ keys: 50, valueBytes: 200 });
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, HOUR_KEY], [2, String(hourMs)]));
}

/** Returns the directory that holds the backups away from the hosts. */
export function offsiteOf({ bucket, config }: Site): string {
  const store = Object.values(config.stores).find((each) => each.type === 's3');
  return join(bucket.directory, store?.prefix ?? '');
}

/** @param tolerated further backups that the directory may still have */
export function compareStores(
  site: Site,
  expected: readonly TakenBackup[],
  tolerated: readonly TakenBackup[],
  hourMs: number,
): Violation[] {
  const { hosts, config, installation } = site;
  const expectedIds = expected.map(({ id }) => id);
  const offsite = listBackupIds(offsiteOf(site));
  const differences = new Map([
    ['the bucket lacks backups', without(expectedIds, offsite)],
    ['the bucket has surplus backups', without(offsite, expectedIds)],
  ]);
  const hasDirectory = Object.values(config.stores).some(({ type }) => type === 'local');
  if (hasDirectory && installation.isMovedOffsite !== true) {
    // Only the host that ran last has seen all backups.
    const onDisk = listBackupIds(hosts.at(-1)!.disk);
    differences.set('the directory lacks backups', without(expectedIds, onDisk));
    const allowedIds = [...expected, ...tolerated].map(({ id }) => id);
    differences.set('the directory has surplus backups', without(onDisk, allowedIds));
  }
  return [...differences]
    .filter(([, ids]) => ids.length > 0)
    .map(([what, ids]) => ({ promise: 'kept', what, detail: ids.join(' '), hourMs }));
}

function without(ids: readonly string[], others: readonly string[]): string[] {
  return ids.filter((id) => !others.includes(id));
}

/** Restores from a copy of the bucket, because a restore announces its new cluster in the store. */
export async function checkRestore(site: Site, { id, hourMs }: TakenBackup): Promise<Violation[]> {
  const failure = (detail: string): Violation[] => [{ promise: 'kept', what: 'the oldest backup does not restore', detail, hourMs }];
  const copy = join(site.directory, 'copy');
  const dataDir = join(site.directory, 'restored');
  cpSync(offsiteOf(site), copy, { recursive: true });
  const { code, stderr } = await runInProcess(['restore', id, '--from', copy, '--cluster', 'main', '--data-dir', dataDir, '--name', 'm1']);
  if (code !== 0) return failure(stderr);
  await using restored = await startCluster({ minor: '3.6', dataDir });
  const value = await restored.etcdctl(['get', HOUR_KEY, '--print-value-only']);
  return Number(value) === hourMs ? [] : failure(`${HOUR_KEY} is ${value.trim()} instead of ${hourMs}`);
}

/** @param requests those of one hour */
export async function measureUsage(site: Site, requests: readonly S3Request[]): Promise<Record<string, number>> {
  const { cluster, config, hosts, bucket } = site;
  const stateFiles = hosts.flatMap(({ stateDir }) => listFiles(stateDir));
  const { keyPrefix } = config.clusters['main']!;
  const ownKeys = await cluster.etcdctl(['get', '--prefix', keyPrefix]);
  // A backup collects checks for as long as it is kept, so they have a bound of their own.
  const checks = [...countChecks(bucket.directory).values()].reduce((sum, count) => sum + count, 0);
  return {
    requests: requests.length,
    downloads: requests.filter(({ verb, path }) => verb === 'Get' && path.includes('.db.zst')).length,
    // The record of runs grows by a bundle a day, until it expires after the year.
    objects: listFiles(bucket.directory).filter((path) => !path.includes('/_runs/')).length - checks,
    'state files': stateFiles.length,
    'bytes of state': stateFiles.reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0),
    'keys in etcd': ownKeys.split('\n').filter((line) => line.startsWith(keyPrefix)).length,
    'bytes in etcd': ownKeys.length,
  };
}
