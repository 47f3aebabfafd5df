/** Finds out what the leases of a database are for, without reading all of it. */
import type { Bolt } from '../../boltdb/bolt.ts';
import { WardenError } from '../../errors.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { openRecords } from '../../mvcc/records.ts';

/** etcd-warden has one lease for its lock, and one for the active daemon. Many more must belong to other clients. */
const MAX_LEASES = 4;
/**
 * How many revisions before the newest are searched. A backup takes its lock just before the snapshot, so few are needed.
 * The first backup of a cluster writes one more key after its lock.
 */
const SEARCHED_REVISIONS = [0n, 1n, 8n, 1_000n];
/** Each search stops after this many bytes, because they may come from a store. */
const MAX_SEARCHED_BYTES = 2 ** 20;

/** @returns one key for each lease; undefined if there are many leases, or if one has no key among the newest records */
export async function findLeasedKeys(db: Bolt, revision: bigint, signal: AbortSignal): Promise<Buffer[] | undefined> {
  try {
    const leases = new Set<bigint>();
    for await (const id of readLeaseIds(db, signal)) {
      leases.add(id);
      if (leases.size > MAX_LEASES) return undefined;
    }
    if (leases.size === 0) return [];

    for (const count of SEARCHED_REVISIONS) {
      const from = revision > count ? revision - count : 0n;
      const keys = await searchRecords(db, from, leases, signal);
      if (keys.length === leases.size) return keys;
    }
    return undefined;
  } catch (error) {
    // Leave damage to the full read, which reports it or uses another copy.
    signal.throwIfAborted();
    if (error instanceof WardenError) return undefined;
    throw error;
  }
}

async function searchRecords(db: Bolt, from: bigint, leases: ReadonlySet<bigint>, signal: AbortSignal): Promise<Buffer[]> {
  const source = await openRecords(db, signal);
  const keys = new Map<bigint, Buffer>();
  let bytes = 0;
  for await (const batch of source.records({ from, signal })) {
    for (const { value } of batch) {
      const { key, lease } = parseKeyValue(value);
      if (leases.has(lease)) keys.set(lease, Buffer.from(key));
      bytes += value.length;
    }
    if (bytes > MAX_SEARCHED_BYTES) break;
  }
  return [...keys.values()];
}
