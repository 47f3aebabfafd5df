/** Checks for damage that would prevent etcd from starting. An empty result does not prove that the files are intact. */
import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { type Bolt, openBolt } from '../boltdb/bolt.ts';
import { readHead, releaseOf } from '../mvcc/head.ts';
import { ignoreErrno } from '../util/errno.ts';
import { readFileHead } from './files.ts';
import { ENTRY, identityIn, numbersIn, readLogFile, SNAPSHOT, WAL_HEAD_BYTES } from './wal.ts';

export interface Damage {
  readonly code: 'wal-damaged' | 'database-damaged' | 'snapshot-missing' | 'data-missing';
  readonly message: string;
}

/** Later releases start from the snapshot records in the WAL. */
const NEEDS_SNAP_FILES = /^3\.[0-6]\b/;
const BOLT_MAGIC = 0xed0cdaed;
/** Offsets of the magic number in the first meta page and, with 4 KiB pages, in the second. */
const META_MAGIC_OFFSETS = [16, 4096 + 16] as const;

/**
 * @param directory the `member/snap` directory
 * @param wal the files of the write-ahead log, oldest first
 * @param inUse whether a process is writing to the database, in which case only its first bytes can be checked
 */
export async function findDamage(directory: string, wal: readonly string[], inUse: boolean): Promise<Damage[]> {
  const database = join(directory, 'db');
  if (wal.length === 0 && (await isUnused(database)))
    return [{ code: 'data-missing', message: `it has only an empty database, ${database}, as a failed start leaves it` }];
  const found = [...(await checkWalHead(wal)), ...(await checkDatabaseHead(database))];
  return found.length > 0 || inUse ? found : checkAgainstRaftSnapshot(directory, wal);
}

/** etcd creates its database before it checks `initial-cluster` or contacts a peer, and its WAL only afterwards. */
async function isUnused(database: string): Promise<boolean> {
  const isEmpty = async (db: Bolt, name: string): Promise<boolean> => (await (await db.bucket(name))?.last()) === undefined;
  return withFile(database, async (file) => {
    const db = await openBolt(file);
    return (await isEmpty(db, 'key')) && (await isEmpty(db, 'members'));
  }).catch(() => false);
}

/** etcd writes the member's IDs into a file before it gives it its name. Without them, it panics without a useful reason. */
async function checkWalHead(wal: readonly string[]): Promise<Damage[]> {
  const newest = wal.at(-1);
  if (newest === undefined) return [{ code: 'wal-damaged', message: 'its write-ahead log is missing' }];
  const head = await readFileHead(newest, WAL_HEAD_BYTES);
  if ((await identityIn(head)).kind === 'known') return [];
  const fault = head.every((byte) => byte === 0) ? 'is empty or zeroed' : 'has a damaged header';
  return [{ code: 'wal-damaged', message: `the WAL file ${newest} ${fault}` }];
}

async function checkDatabaseHead(database: string): Promise<Damage[]> {
  const head = await readFileHead(database, 2 * 4096).catch(ignoreErrno('ENOENT'));
  if (head === undefined) return [{ code: 'database-damaged', message: `${database} is missing` }];
  const isBolt = META_MAGIC_OFFSETS.some((at) => head.length >= at + 4 && head.readUInt32LE(at) === BOLT_MAGIC);
  return isBolt ? [] : [{ code: 'database-damaged', message: `${database} is not a bbolt database` }];
}

/**
 * If its database is missing, etcd creates an empty one and exits. etcd resumes from its newest raft snapshot, so the
 * database must be at least as new, or be stored next to the snapshot under the snapshot's name (recoverSnapshotBackend
 * in etcdserver, 3.4 to 3.8).
 */
async function checkAgainstRaftSnapshot(directory: string, wal: readonly string[]): Promise<Damage[]> {
  const database = join(directory, 'db');
  const names = await readdir(directory);
  const newestFile = names.toSorted().findLast((name) => name.endsWith('.snap') && indexInName(name) > 0n);
  const index = newestFile === undefined ? await readSnapshotIndex(wal).catch(() => 0n) : indexInName(newestFile);
  if (index === 0n) return [];
  const head = await withFile(database, async (file) => readHead(await openBolt(file))).catch(() => undefined);
  // The etcd log reports other kinds of damage.
  if (head === undefined) return [];

  const { consistentIndex = 0n } = head;
  if (consistentIndex < index && !names.includes(`${index.toString(16).padStart(16, '0')}.snap.db`)) {
    const message = `${database} is older than its raft snapshot (raft index ${consistentIndex}, the snapshot has ${index}): it was lost and recreated, or replaced by an old copy`;
    return [{ code: 'database-damaged', message }];
  }
  if (newestFile === undefined && NEEDS_SNAP_FILES.test(releaseOf(head)) && (await lacksEarlyEntries(wal))) {
    const message = `the .snap files in ${directory} are missing, and its WAL continues from the raft snapshot at index ${index}`;
    return [{ code: 'snapshot-missing', message }];
  }
  return [];
}

/** Returns the raft index in the name of a `.snap` or `.wal` file, or 0. */
export function indexInName(path: string): bigint {
  return BigInt(`0x${/^[0-9a-f]{16}-([0-9a-f]{16})\./.exec(basename(path))?.[1] ?? 0}`);
}

/** Without a .snap file, etcd replays the log from entry 1. Old files are purged, and a snapshot from the leader leaves a gap. */
async function lacksEarlyEntries(wal: readonly string[]): Promise<boolean> {
  if (indexInName(wal[0] ?? '') > 0n) return true;
  let last = 0n;
  let hasGap = false;
  for (const path of wal) {
    const { flaw } = await withFile(path, (file) =>
      readLogFile(file, { before: undefined, isLast: true }, ({ type, data }) => {
        if (type === ENTRY) last = numbersIn(data)?.get(3) ?? last;
        if (type === SNAPSHOT && (numbersIn(data)?.get(1) ?? 0n) > last) hasGap = true;
      }),
    );
    if (hasGap || flaw !== undefined) break;
  }
  return hasGap;
}

/**
 * etcd 3.8 writes no .snap files, so only the log records its raft snapshots.
 * @returns the index of the newest one, or 0
 */
async function readSnapshotIndex(wal: readonly string[]): Promise<bigint> {
  let index = 0n;
  for (const path of wal.toReversed()) {
    await withFile(path, (file) =>
      readLogFile(file, { before: undefined, isLast: true }, ({ type, data }) => {
        if (type === SNAPSHOT) index = numbersIn(data)?.get(1) ?? index;
      }),
    );
    if (index > 0n) break;
  }
  return index;
}
