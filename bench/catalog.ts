import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import { encodeCheck } from '../src/format/facts.ts';
import { newId } from '../src/format/ids.ts';
import { encodeManifest } from '../src/format/manifest.ts';
import { checkKey, dataKey, indexKey, manifestKey } from '../src/format/object-keys.ts';
import type { Signer } from '../src/format/signatures.ts';
import type { Manifest } from '../src/format/types.ts';
import { sampleCheck, seededBytes } from '../test/support/backups/manifests.ts';
import { backupIn } from '../test/support/backups/many-clusters.ts';
import { startCluster } from '../test/support/etcd/cluster.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory } from './databases.ts';
import { isWithin, verdict } from './bounds.ts';
import { measure, summarize, table, type Run } from './measure.ts';
import { awsEnvironment, EXECUTABLE } from './warden.ts';

const CPU_SECONDS = { goal: 2, limit: 7.5 };
const PEAK_MIB = { goal: 200, limit: 270 };
const INTERVAL_MS = 15 * 60_000;
/** One backup in this many has the result of a later verification. */
const VERIFIED_EVERY = 10;

export interface CatalogBenchOptions {
  readonly rounds: number;
  readonly backups: number;
  readonly s3: boolean;
}

/** Measures commands without a configuration file. The database is tiny, so that the catalog is nearly all of their work. */
export async function benchCatalog({ rounds, backups, s3 }: CatalogBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using cluster = await startCluster({ minor: '3.6' });
  await using gateway = s3 ? await startGateway({ dataRoot: work, keepAlive: true }) : undefined;
  await gateway?.createBucket('bench');
  await cluster.etcdctl(['put', 'key', 'value']);
  const directory = gateway === undefined ? join(work, 'store') : join(gateway.root, 'bench');
  const store = gateway === undefined ? [directory] : ['s3://bench', '--s3-endpoint', gateway.endpoint, '--s3-region', gateway.region];
  const warden = (...args: string[]): Promise<Run> =>
    measure(EXECUTABLE, [...args, '--to', ...store], {
      ETCD_WARDEN_STATE_DIR: join(work, 'state'),
      ...(gateway && awsEnvironment(gateway)),
    });
  const endpoints = ['--endpoints', cluster.endpoints[0]!];
  await warden('backup', ...endpoints);
  const middle = addOlderBackups(directory, backups - 1)[backups >> 1]!;

  const first = await warden('show', 'latest');
  const rows = [['`show latest`, the first time', first.cpuSeconds.toFixed(2), first.peakRssMiB.toFixed(0), first.seconds.toFixed(2)]];
  const restored = join(work, 'restored');
  let isWithinLimits = true;
  for (const [name, isLimited, ...args] of [
    ['show latest', true, 'show', 'latest'],
    ['show ID', true, 'show', middle],
    ['get latest KEY', true, 'get', 'latest', 'key'],
    ['verify latest', false, 'verify', 'latest'],
    ['restore latest', false, 'restore', 'latest', '--data-dir', restored],
    ['status', false, 'status', ...endpoints],
    ['backup', false, 'backup', ...endpoints],
  ] as const) {
    const runs: Run[] = [];
    for (let round = 0; round < (isLimited ? rounds : 1); round += 1) runs.push(await warden(...args));
    const median = (field: 'cpuSeconds' | 'seconds'): number => summarize(runs.map((run) => run[field])).median;
    const peak = Math.max(...runs.map((run) => run.peakRssMiB));
    const [cpuLimit, peakLimit] = isLimited ? [CPU_SECONDS, PEAK_MIB] : [];
    rows.push([`\`${name}\``, verdict(median('cpuSeconds'), cpuLimit), verdict(peak, peakLimit), median('seconds').toFixed(2)]);
    isWithinLimits &&= isWithin(median('cpuSeconds'), cpuLimit) && isWithin(peak, peakLimit);
    rmSync(restored, { recursive: true, force: true });
  }
  console.log(`${backups} backups in ${gateway === undefined ? 'a directory' : 'a VersityGW bucket'}\n`);
  console.log(table(['command', 'CPU s', 'peak RSS, MiB', 'time, s'], rows));
  removeDirectory(work);
  return isWithinLimits;
}

/**
 * Adds backups before the only one in the store. They link to its data and index. Their manifests are as large and as
 * different from each other as those of a busy cluster.
 * @returns their IDs, oldest first
 */
export function addOlderBackups(store: string, count: number, signer?: Signer): string[] {
  const { manifest: real } = backupIn(store, 'default');
  const { cluster, stored, plain } = real;
  const random = seededBytes(1);
  const ids: string[] = [];
  for (let index = 0; index < count; index += 1) {
    const time = new Date(Date.parse(real.time) - (count - index) * INTERVAL_MS);
    const id = newId(time, random);
    const digest = (what: string | number): string => createHash('sha256').update(`${id} ${what}`).digest('hex');
    const manifest: Manifest = {
      ...real,
      id,
      time: time.toISOString(),
      ...(index === 0 ? {} : { parent: ids.at(-1)! }),
      marks: real.marks.map(({ revision }, at) => ({ time: new Date(time.getTime() + at + 1).toISOString(), revision })),
      plain: { ...plain, sha256: digest('plain'), databaseSha256: digest('database') },
      stored: { ...stored, sha256: digest('stored') },
      ...(real.proof && { proof: { ...real.proof, hash: index } }),
      history: {
        ...real.history!,
        relation: index === 0 ? 'first' : 'same',
        records: [...real.history!.records, ...fingerprintsAt(index)],
      },
      timings: { streamMs: index, totalMs: index + 1 },
    };
    ids.push(id);
    for (const keyOf of [dataKey, indexKey])
      linkSync(join(store, keyOf(cluster, real.id, stored.encryption)), join(store, keyOf(cluster, id, stored.encryption)));
    writeFileSync(join(store, manifestKey(cluster, id, real.revision)), encodeManifest(manifest, signer));
    if (index % VERIFIED_EVERY !== 0) continue;
    const path = join(store, checkKey(cluster, id, time, 'verify', random));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, encodeCheck(sampleCheck({ id, kind: 'verify', time: manifest.time, store: real.stores[0]!, cluster }), signer));
  }
  return ids;
}

/** Samples revisions as src/catalog/history/fingerprints.ts does. They are beyond the real revision, so no backup compares them. */
function fingerprintsAt(index: number): string[] {
  const newest = 1_000_000 + index * 9_973;
  const revisions: number[] = [];
  for (let revision = newest; revision > 0; revision &= revision - 1) revisions.push(revision);
  for (let distance = 1; distance < 1_000_000; distance *= 8) revisions.push(newest - distance);
  return revisions.map((revision) => `${revision}.0:${(revision % 65_521).toString(16).padStart(4, '0')}`);
}
