import type { Bolt } from '../../../boltdb/bolt.ts';
import { isOwnLease, ownKeys } from '../../../etcd/kv/own-keys.ts';
import { keyOf } from '../../../mvcc/key-value.ts';
import { readLeaseIds } from '../../../mvcc/leases.ts';
import { isRevision } from '../../../mvcc/revision.ts';

/** Whether a client has written to this database. The key count cannot show that, because it includes etcd-warden's own keys. */
export async function hasClientRecords(db: Bolt, keyPrefix: string, signal: AbortSignal): Promise<boolean> {
  const isOwn = ownKeys(keyPrefix);
  const records = await db.bucket('key', signal);
  if (records === undefined) return false;
  for await (const batch of records.batches({ signal })) {
    if (batch.some(({ key, value }) => isRevision(key) && !isOwn(keyOf(value)))) return true;
  }
  return false;
}

export async function countClientLeases(db: Bolt, signal: AbortSignal): Promise<number> {
  let leases = 0;
  for await (const id of readLeaseIds(db, signal)) if (!isOwnLease(id)) leases += 1;
  return leases;
}
