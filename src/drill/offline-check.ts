/**
 * Checks the restored files on a host without an etcd binary. This proves that the files have the correct content, but
 * not that etcd starts on them.
 */
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { hex } from '../etcd/ids.ts';
import type { RestoreRecord } from '../format/restore-record.ts';
import { readStoredMembers } from '../mvcc/members.ts';
import { scanDatabaseFile } from '../restore/build/database/measure.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../restore/build/directory/wal.ts';
import type { EtcdMinor, NewCluster } from '../restore/build/types.ts';
import { mismatchError } from './compare.ts';

export interface OfflineOptions {
  readonly dataDir: string;
  readonly cluster: NewCluster;
  readonly minor: EtcdMinor;
  readonly record: RestoreRecord;
  readonly scratchDirectory: string;
  readonly encrypted: boolean;
  readonly signal: AbortSignal;
}

const BLOCK_BYTES = 2 ** 20;

export async function checkOffline(options: OfflineOptions): Promise<void> {
  await checkDatabase(options);
  await checkWal(options);
}

async function checkDatabase({ dataDir, record, cluster, scratchDirectory, encrypted, signal }: OfflineOptions): Promise<void> {
  await withFile(join(dataDir, 'member/snap/db'), async (file) => {
    const found = await scanDatabaseFile(file, { scratchDirectory, encrypted, signal });
    requireEqual('revision', found.revision, record.revision);
    requireEqual('compact revision', found.compactRevision, record.compactRevision);
    requireEqual('number of keys', found.keyCount, record.keyCount);
    requireEqual('HashKV', found.hash, record.hash);
    const { members } = await readStoredMembers(await openBolt(file, signal), signal);
    const ids = (list: readonly { readonly id: bigint }[]): string => list.map(({ id }) => hex(id)).join(', ');
    requireEqual('member list', ids(members), ids(cluster.members));
  });
}

async function checkWal({ dataDir, cluster, minor, signal }: OfflineOptions): Promise<void> {
  const expected = encodeWal(cluster.members[0]!, cluster, minor);
  await withFile(join(dataDir, 'member/wal', WAL_FILE_NAME), async (file) => {
    requireEqual('size of the write-ahead log', file.size, WAL_FILE_BYTES);
    if (!(await file.read(0, expected.length, signal)).equals(expected))
      throw mismatchError('the write-ahead log does not match the new cluster');
    const zeros = Buffer.alloc(BLOCK_BYTES);
    for (let at = expected.length; at < file.size; at += BLOCK_BYTES) {
      const block = await file.read(at, Math.min(BLOCK_BYTES, file.size - at), signal);
      if (!block.equals(zeros.subarray(0, block.length))) throw mismatchError('the write-ahead log has data after its last record');
    }
  });
}

function requireEqual(what: string, found: bigint | number | string, expected: number | string): void {
  if (String(found) !== String(expected)) throw mismatchError(`the ${what} is ${found} instead of ${expected}`);
}
