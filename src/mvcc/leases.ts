/**
 * Reads and writes bucket `lease`: the ID as 8 bytes big-endian, and leasepb.Lease { 1 ID, 2 TTL, 3
 * RemainingTTL } as int64 (3.4 to 3.7).
 */
import type { Bolt } from '../boltdb/bolt.ts';
import type { BoltWriter } from '../boltdb/write/writer.ts';
import { notEtcd } from './errors.ts';
import { expectWire, readFields, readInt64, skipValue, VARINT, varintBytes } from './protobuf.ts';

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

/** The TTL in seconds for a lease that has ended, and whose TTL is unknown. Without a lease, its keys would never expire. */
export const ENDED_LEASE_TTL = 60n;

/**
 * Writes the leases of the base, and further ones.
 * @param granted the TTL by lease ID; 0n if it is unknown
 */
export async function writeLeases(
  writer: BoltWriter,
  base: Bolt,
  granted: ReadonlyMap<bigint, bigint>,
  signal: AbortSignal,
): Promise<void> {
  const leases = new Map<string, readonly [key: Buffer, value: Buffer]>();
  const add = (key: Buffer, value: Buffer): void => void leases.set(key.toString('latin1'), [key, value]);
  for await (const { key, value } of (await base.bucket('lease', signal))?.entries(signal) ?? []) add(Buffer.from(key), Buffer.from(value));
  for (const [id, ttl] of granted) {
    const key = Buffer.alloc(8);
    key.writeBigInt64BE(id);
    if (ttl > 0n || !leases.has(key.toString('latin1')))
      add(key, Buffer.from([0x08, ...varintBytes(id), 0x10, ...varintBytes(ttl > 0n ? ttl : ENDED_LEASE_TTL)]));
  }
  const bucket = writer.bucket('lease');
  for (const [key, value] of [...leases.values()].toSorted(([a], [b]) => Buffer.compare(a, b)))
    await bucket.add(Buffer.concat([key, value]), 0, key.length, value.length);
  await bucket.end();
}

/** Formats an ID as etcdctl does. */
function hex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}
