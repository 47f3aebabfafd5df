/** Reads a few pages of a member's database. etcd may be running. */
import { join } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { readHead, releaseOf } from '../mvcc/head.ts';
import { readStoredMembers, type StoredMember } from '../mvcc/members.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';

const DISK_TIMEOUT_MS = 4_000;

export interface DatabaseFacts {
  readonly members: readonly StoredMember[];
  readonly hasRemovedMembers: boolean;
  /** The newest etcd release that has run on the data. */
  readonly release: string;
  /** The size that counts toward the quota. */
  readonly bytes: number;
}

/** @returns undefined if the database cannot be read */
export function readDatabaseFacts(dataDir: string, signal: AbortSignal): Promise<DatabaseFacts | undefined> {
  const read = (): Promise<DatabaseFacts> =>
    withFile(join(dataDir, 'member/snap/db'), async (file) => {
      const db = await openBolt(file, signal);
      const { members, removed } = await readStoredMembers(db, signal);
      return { members, hasRemovedMembers: removed.length > 0, release: releaseOf(await readHead(db, signal)), bytes: db.length };
    });
  return withDiskTimeout(dataDir, read, { signal, timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
}
