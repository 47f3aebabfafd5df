import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import manifest from '../tools/setup/find.cjs';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';

/** Part of the directory name. Change it whenever the generated data changes. */
const DATA_VERSION = 'r1';
const VALUE_BYTES = 10 * 1024;
const GIB = 1024 ** 3;
const MIB = 1024 ** 2;
const QUOTA = 16 * GIB;
/** At startup, etcd walks the whole tree and reads every key. */
const START_TIMEOUT_MS = 180_000;
/**
 * Keeps the raft log short. By default, etcd would hold the gigabytes just written in memory and in its WAL, and
 * re-read them at every start.
 */
const FLAGS = ['--snapshot-count=100', '--snapshot-catchup-entries=10'];

/** All benchmark data is on one disk: databases, backups and the buckets of the S3 gateway. */
export function benchDirectory(): string {
  const directory = join(manifest.cacheFolder(), 'bench');
  mkdirSync(directory, { recursive: true });
  return directory;
}

/** Starts an etcd 3.6 member with about `gib` GiB of 10 KiB values. */
export async function startWithDatabase(gib: number): Promise<Cluster> {
  return startOnDataDir(await prepareLargeValues(gib));
}

export async function startOnDataDir(dataDir: string): Promise<Cluster> {
  const cluster = await startCluster({
    minor: '3.6',
    dataDir,
    dataRoot: benchDirectory(),
    quotaBackendBytes: QUOTA,
    flags: FLAGS,
    fsync: true,
    startTimeoutMs: START_TIMEOUT_MS,
  });
  // The data is used in place, so a backup that was killed in an earlier run may have left its lock behind.
  await cluster.etcdctl(['del', '--prefix', '/etcd-warden/']);
  return cluster;
}

const DATABASES = {
  '170MiB': () => prepareTypical('170MiB', 170 * MIB),
  '800MiB': () => prepareTypical('800MiB', 800 * MIB),
  '2GiB': () => prepareTypical('2GiB', 2 * GIB),
  '8GiB': () => prepareTypical('8GiB', 8 * GIB),
  'large-values': () => prepareLargeValues(2),
  'small-values': prepareSmallValues,
  churned: prepareChurned,
};

/** The databases for benchmarks that read every record. */
export type Database = keyof typeof DATABASES;
export const DATABASE_NAMES = Object.keys(DATABASES) as Database[];

/** Creates the database, unless an earlier run has. @returns its data directory */
export function prepareDatabase(database: Database): Promise<string> {
  return DATABASES[database]();
}

/** Starts an etcd 3.6 member that serves the database. */
export async function startMemberWith(database: Database): Promise<Cluster> {
  return startOnDataDir(await prepareDatabase(database));
}

/** Values of 3 000 bytes, a usual size for Kubernetes objects. Two of them share a leaf of two pages. */
function prepareTypical(name: string, bytes: number): Promise<string> {
  return createOnce(name, `a ${name} database`, (cluster) => fillWithProgress(cluster, Math.round(bytes / 4096), 3000));
}

/** Each value starts on its own 4 KiB page and takes three pages. */
function prepareLargeValues(gib: number): Promise<string> {
  return createOnce(`${gib}gib`, `a ${gib} GiB database`, (cluster) =>
    fillWithProgress(cluster, Math.round((gib * GIB) / (3 * 4096)), VALUE_BYTES),
  );
}

async function fillWithProgress(cluster: Cluster, keys: number, valueBytes: number): Promise<void> {
  let reported = 0;
  await cluster.fill({
    keys,
    valueBytes,
    onProgress(done) {
      if (done - reported < keys / 10) return;
      reported = done;
      console.log(`  ${Math.round((done / keys) * 100)} %`);
    },
  });
  console.log(`  ${keys} keys of ${valueBytes} bytes, ${Math.round((await cluster.members[0]!.status()).dbSize / MIB)} MiB`);
}

/** Key and value take 400 bytes together. */
function prepareSmallValues(): Promise<string> {
  return createOnce('small', 'a database with 2 million keys of 400 bytes', async (cluster) => {
    await cluster.fill({ keys: 2_000_000, valueBytes: 386, prefix: '/fill/' });
  });
}

/**
 * Each round rewrites four fifths of the keys in a different order and compacts the old revisions, so new pages reuse
 * free pages all over the file. The last round is not compacted, so that the database has history.
 */
function prepareChurned(): Promise<string> {
  return createOnce('churned', 'a churned 2 GiB database', async (cluster) => {
    const keys = 130_000;
    const step = 10;
    await cluster.fill({ keys, valueBytes: VALUE_BYTES, prefix: '/fill/' });
    for (let round = 0; round < 4; round++) {
      const rewritten = Array.from({ length: step }, (_, part) => (part * 7 + round * 3) % step).filter((part) => part % 5 !== 4);
      let revision = 0n;
      for (const part of rewritten) {
        const first = part * (keys / step);
        ({ revision } = await cluster.fill({ keys: keys / step, first, valueBytes: VALUE_BYTES, prefix: '/fill/', seed: round + 2 }));
        // An API server compacts every five minutes, which is far more often than all keys are rewritten.
        if (round < 3 || part === rewritten[1]) await cluster.etcdctl(['compact', '--physical', String(revision)], { timeoutMs: 120_000 });
      }
      console.log(`  round ${round + 1} of 4: revision ${revision}, ${(await cluster.members[0]!.status()).dbSize / MIB} MiB`);
    }
  });
}

/** Keys and sizes are typical of an API server: mostly pods and related objects, spread over namespaces. */
const OBJECTS = ['pods', 'replicasets', 'deployments', 'configmaps', 'secrets', 'services/specs', 'persistentvolumeclaims', 'events'];
const NAMESPACES = 25;

/** Starts a member with 200 000 Kubernetes objects of 700 bytes each. */
export async function startWithObjects(): Promise<Cluster> {
  const each = 200_000 / OBJECTS.length / NAMESPACES;
  return startOnDataDir(
    await createOnce('objects', 'a database with 200 000 Kubernetes objects', async (cluster) => {
      for (const kind of OBJECTS)
        for (let namespace = 0; namespace < NAMESPACES; namespace++)
          await cluster.fill({ keys: each, valueBytes: 700, prefix: `/registry/${kind}/team-${namespace}/web-` });
    }),
  );
}

async function createOnce(name: string, description: string, make: (cluster: Cluster) => Promise<void>): Promise<string> {
  const directory = join(benchDirectory(), `etcd-3.6-${name}-${DATA_VERSION}`);
  if (existsSync(directory)) return directory;
  const staging = `${directory}.making`;
  rmSync(staging, { recursive: true, force: true });
  console.log(`filling ${description} (first run only)`);
  const cluster = await startCluster({
    minor: '3.6',
    dataDir: staging,
    dataRoot: benchDirectory(),
    quotaBackendBytes: QUOTA,
    flags: FLAGS,
  });
  try {
    await make(cluster);
  } finally {
    await cluster.stop();
  }
  renameSync(staging, directory);
  return directory;
}

/** Returns the total size of all files under a directory. */
export function bytesUnder(directory: string): number {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, entry) => sum + statSync(join(entry.parentPath, entry.name)).size, 0);
}
