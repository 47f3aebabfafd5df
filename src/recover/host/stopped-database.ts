/** Reads from a member's database what the member would report if it were running. A damaged database shows nothing. */
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { findMemberDirectory } from '../../data-dir/member-directory.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { decodeSuccessions, type Succession, successionsAround } from '../../format/succession.ts';
import { keyOf, valueOf } from '../../mvcc/key-value.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { isTombstone } from '../../mvcc/revision.ts';
import type { KeyOptions } from '../../backup/succession/in-etcd.ts';
import { withRecords } from '../history.ts';

/** Returns the succession records that concern this cluster. A database has no index of its keys, so this reads all of it. */
export async function readSuccessionsOnDisk(
  database: string | undefined,
  clusterId: string,
  { keyPrefix, signal }: KeyOptions,
): Promise<Succession[]> {
  const key = Buffer.from(ownKey(keyPrefix, 'succession'));
  const found = await withRecords(database, signal, async (records) => {
    let newest: Succession[] = [];
    for await (const batch of records.batches({ signal })) {
      const record = batch.findLast(({ value }) => keyOf(value).equals(key));
      if (record !== undefined) newest = isTombstone(record.key) ? [] : decodeSuccessions(valueOf(record.value));
    }
    return newest;
  });
  return successionsAround(found ?? [], clusterId);
}

export async function readMembersIn(dataDir: string, signal: AbortSignal): Promise<readonly StoredMember[]> {
  try {
    const database = join(findMemberDirectory(dataDir), 'snap', 'db');
    const { members } = await withFile(database, async (file) => readStoredMembers(await openBolt(file, signal), signal));
    return members;
  } catch {
    signal.throwIfAborted();
    return [];
  }
}
