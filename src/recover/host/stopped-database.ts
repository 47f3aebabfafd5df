/** Reads from a member's database what the member would report if it were running. A damaged database shows nothing. */
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { findMemberDirectory } from '../../data-dir/moved-away.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { decodeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { readNewestValue } from '../../mvcc/newest-value.ts';
import type { KeyOptions } from '../../backup/succession/in-etcd.ts';

/** Returns the succession records that concern this cluster. This reads the whole file. */
export async function readSuccessionsOnDisk(
  database: string | undefined,
  clusterId: string,
  { keyPrefix, signal }: KeyOptions,
): Promise<Succession[]> {
  if (database === undefined) return [];
  const key = Buffer.from(ownKey(keyPrefix, 'succession'));
  try {
    const value = await withFile(database, async (file) => readNewestValue(await openBolt(file, signal), key, signal));
    return value === undefined ? [] : graphOf(decodeSuccessions(value)).familyOf(clusterId).records;
  } catch {
    signal.throwIfAborted();
    return [];
  }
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
