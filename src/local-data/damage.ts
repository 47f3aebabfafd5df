/** Checks for damage that would prevent etcd from starting. An empty result does not prove that the files are intact. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { openFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { readHead } from '../mvcc/head.ts';
import { readFileHead } from './files.ts';

const BOLT_MAGIC = 0xed0cdaed;
/** Offsets of the magic number in the first meta page and, with 4 KiB pages, in the second. */
const META_MAGIC_OFFSETS = [16, 4096 + 16] as const;

/**
 * @param directory the `member/snap` directory
 * @param hasWal whether the write-ahead log has files
 * @param inUse whether a process is writing to the database, in which case only its first bytes can be checked
 */
export async function findDamage(directory: string, hasWal: boolean, inUse: boolean): Promise<string[]> {
  const found: string[] = [];
  if (!hasWal) found.push('its write-ahead log is missing');
  const database = join(directory, 'db');
  const head = await readFileHead(database, 2 * 4096).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  if (head === undefined) found.push(`${database} is missing`);
  else if (!META_MAGIC_OFFSETS.some((at) => head.length >= at + 4 && head.readUInt32LE(at) === BOLT_MAGIC))
    found.push(`${database} is not a bbolt database`);
  else if (!inUse) found.push(...(await checkAgainstRaftSnapshot(directory, database)));
  return found;
}

/**
 * If its database is missing, etcd creates an empty one and exits. etcd resumes from its newest raft snapshot, so the
 * database must be at least as new, or be stored next to the snapshot under the snapshot's name (recoverSnapshotBackend
 * in etcdserver, 3.4 to 3.7).
 */
async function checkAgainstRaftSnapshot(directory: string, database: string): Promise<string[]> {
  const names = await readdir(directory);
  const newest = names
    .flatMap((name) => /^[0-9a-f]{16}-([0-9a-f]{16})\.snap$/.exec(name)?.[1] ?? [])
    .toSorted((a, b) => (a < b ? 1 : -1))[0];
  if (newest === undefined || names.includes(`${newest}.snap.db`)) return [];
  const file = await openFile(database);
  try {
    const { consistentIndex = 0n } = await readHead(await openBolt(file));
    const index = BigInt(`0x${newest}`);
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
