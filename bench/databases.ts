import {
  closeSync,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import manifest from '../tools/setup/find.cjs';
import { startCluster, type Cluster } from '../test/support/etcd/cluster.ts';
import { run } from '../test/support/processes.ts';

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

/**
 * Starts an etcd 3.6 member with a database of about `gib` GiB, whose values compress about five to one. The database
 * is created once per host and cached, because filling it takes minutes. A sparse database has the data of the 2 GiB
 * database, followed by free pages.
 */
export async function startWithDatabase(gib: number, options: { sparse?: boolean } = {}): Promise<Cluster> {
  return startOnDataDir(options.sparse === true ? await prepareSparseData(gib) : await prepareFilledData(gib));
}

async function startOnDataDir(dataDir: string): Promise<Cluster> {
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

async function prepareFilledData(gib: number): Promise<string> {
  const directory = join(benchDirectory(), `etcd-3.6-${gib}gib-${DATA_VERSION}`);
  if (existsSync(directory)) return directory;
  const staging = `${directory}.making`;
  rmSync(staging, { recursive: true, force: true });
  // Each value starts on its own 4 KiB page and takes three pages.
  const keys = Math.round((gib * GIB) / (3 * 4096));
  console.log(`filling a ${gib} GiB database (first run only): ${keys} keys of ${VALUE_BYTES} bytes`);
  const cluster = await startCluster({
    minor: '3.6',
    dataDir: staging,
    dataRoot: benchDirectory(),
    quotaBackendBytes: QUOTA,
    flags: FLAGS,
  });
  let reported = 0;
  try {
    await cluster.fill({
      keys,
      valueBytes: VALUE_BYTES,
      onProgress(done) {
        if (done - reported < keys / 10) return;
        reported = done;
        console.log(`  ${Math.round((done / keys) * 100)} %`);
      },
    });
    console.log(`  ${(await cluster.members[0]!.status()).dbSize / MIB} MiB`);
  } finally {
    await cluster.stop();
  }
  renameSync(staging, directory);
  return directory;
}

/** The three databases for benchmarks that read every record. */
export type Kind = 'large values' | 'small values' | 'churned';
export const KINDS: readonly Kind[] = ['large values', 'small values', 'churned'];

/**
 * Starts an etcd 3.6 member with one of these databases: 2 GiB of 10 KiB values, 2 million keys of 400 bytes, or 2 GiB
 * that were mostly rewritten several times.
 */
export async function startWithKind(kind: Kind): Promise<Cluster> {
  if (kind === 'large values') return startWithDatabase(2);
  return startOnDataDir(kind === 'small values' ? await prepareSmallValues() : await prepareChurned());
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

async function prepareSparseData(gib: number): Promise<string> {
  const directory = join(benchDirectory(), `etcd-3.6-${gib}gib-sparse-${DATA_VERSION}`);
  if (existsSync(directory)) return directory;
  const full = await prepareFilledData(2);
  const staging = `${directory}.making`;
  rmSync(staging, { recursive: true, force: true });
  await run('cp', ['--archive', '--reflink=auto', full, staging], { timeoutMs: 600_000 });
  raiseHighWaterMark(join(staging, 'member/snap/db'), gib * GIB);
  renameSync(staging, directory);
  return directory;
}

/**
 * Extends a bbolt file to `bytes` by raising its high-water mark, so that everything after the last used page is free.
 * etcd stores no freelist and rebuilds it when it opens the file. Layout: bbolt internal/common/meta.go and page.go,
 * version 2, little-endian.
 */
export function raiseHighWaterMark(file: string, bytes: number): void {
  const handle = openSync(file, 'r+');
  const header = Buffer.alloc(16 + 64);
  readSync(handle, header, 0, header.length, 0);
  const pageSize = header.readUInt32LE(16 + 8);
  ftruncateSync(handle, bytes);
  for (const page of [0, 1]) {
    readSync(handle, header, 0, header.length, page * pageSize);
    const meta = header.subarray(16);
    if (meta.readUInt32LE(0) !== 0xed0cdaed || meta.readUInt32LE(4) !== 2)
      throw new Error(`${file}: page ${page} is not a bbolt meta page`);
    meta.writeBigUInt64LE(BigInt(bytes / pageSize), 40);
    meta.writeBigUInt64LE(fnv1a(meta.subarray(0, 56)), 56);
    writeSync(handle, header, 0, header.length, page * pageSize);
  }
  closeSync(handle);
}

/** Computes the 64-bit FNV-1a checksum that bbolt stores at the end of a meta page. */
function fnv1a(data: Buffer): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of data) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}

/** Returns the total size of all files under a directory. */
export function bytesUnder(directory: string): number {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, entry) => sum + statSync(join(entry.parentPath, entry.name)).size, 0);
}
