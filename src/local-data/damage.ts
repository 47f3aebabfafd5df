/** Checks for damage that would prevent etcd from starting. An empty result does not prove that the files are intact. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { openFile, withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { readHead } from '../mvcc/head.ts';
import { readFileHead } from './files.ts';
import { numbersIn, readLogFile, SNAPSHOT } from './wal.ts';

const BOLT_MAGIC = 0xed0cdaed;
/** Offsets of the magic number in the first meta page and, with 4 KiB pages, in the second. */
const META_MAGIC_OFFSETS = [16, 4096 + 16] as const;

/**
 * @param directory the `member/snap` directory
 * @param wal the files of the write-ahead log, oldest first
 * @param inUse whether a process is writing to the database, in which case only its first bytes can be checked
 */
export async function findDamage(directory: string, wal: readonly string[], inUse: boolean): Promise<string[]> {
  const found: string[] = [];
  if (wal.length === 0) found.push('its write-ahead log is missing');
  const database = join(directory, 'db');
  const head = await readFileHead(database, 2 * 4096).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  if (head === undefined) found.push(`${database} is missing`);
  else if (!META_MAGIC_OFFSETS.some((at) => head.length >= at + 4 && head.readUInt32LE(at) === BOLT_MAGIC))
    found.push(`${database} is not a bbolt database`);
  else if (!inUse) found.push(...(await checkAgainstRaftSnapshot(directory, database, wal)));
  return found;
}

/**
 * If its database is missing, etcd creates an empty one and exits. etcd resumes from its newest raft snapshot, so the
 * database must be at least as new, or be stored next to the snapshot under the snapshot's name (recoverSnapshotBackend
 * in etcdserver, 3.4 to 3.8).
 */
async function checkAgainstRaftSnapshot(directory: string, database: string, wal: readonly string[]): Promise<string[]> {
  const names = await readdir(directory);
  const newest = names
    .flatMap((name) => /^[0-9a-f]{16}-([0-9a-f]{16})\.snap$/.exec(name)?.[1] ?? [])
    .toSorted((a, b) => (a < b ? 1 : -1))[0];
  const index = newest === undefined ? await readSnapshotIndex(wal).catch(() => 0n) : BigInt(`0x${newest}`);
  if (index === 0n || names.includes(`${index.toString(16).padStart(16, '0')}.snap.db`)) return [];
  const file = await openFile(database);
  try {
    const { consistentIndex = 0n } = await readHead(await openBolt(file));
    return consistentIndex >= index
      ? []
      : [
          `${database} is older than its raft snapshot (raft index ${consistentIndex}, the snapshot has ${index}): it was lost and recreated, or replaced by an old copy`,
        ];
  } catch {
    return []; // the etcd log reports other kinds of damage
  } finally {
    await file.close();
  }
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
