/**
 * Reads bucket `lease`: the ID as 8 bytes big-endian, and leasepb.Lease { 1 ID, 2 TTL, 3
 * RemainingTTL } as int64 (3.4 to 3.7).
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { notEtcd } from './errors.ts';
import { expectWire, readFields, readInt64, skipValue, VARINT } from './protobuf.ts';

/**
 * Yields the IDs of all leases in order. They use all 63 bits.
 * @throws WardenError `not-etcd`, `bolt-damaged`
 */
export async function* readLeaseIds(db: Bolt, signal?: AbortSignal): AsyncGenerator<bigint> {
  for await (const { key, value } of (await db.bucket('lease', signal))?.entries(signal) ?? []) {
    if (key.length !== 8) throw notEtcd(`a lease ID has ${key.length} bytes instead of 8`);
    const id = key.readBigInt64BE(0);
    let ownId = 0n;
    readFields({ bytes: value, at: 0, what: 'a lease' }, (field, tag, lease) => {
      if (field > 3) return skipValue(lease, tag);
      expectWire(lease, tag, VARINT);
      const number = readInt64(lease);
      if (field === 1) ownId = number;
    });
    if (ownId !== id) throw notEtcd(`the entry for lease ${hex(id)} contains lease ID ${hex(ownId)}`);
    yield id;
  }
}

/** Formats an ID as etcdctl does. */
function hex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}
