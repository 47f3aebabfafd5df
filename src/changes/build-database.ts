/**
 * Builds the database as it was at a revision other than that of a backup: first the records of the backup, then those
 * of the change log. etcd rebuilds its whole index from this bucket on startup, so the result is the same as if the
 * changes had been applied there.
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { WardenError } from '../errors.ts';
import type { PageSink } from '../boltdb/write/sink.ts';
import { type BoltWriter, createBoltWriter } from '../boltdb/write/writer.ts';
import { copyBucket } from '../mvcc/copy-bucket.ts';
import { openRecords } from '../mvcc/records.ts';
import { mainOf } from '../mvcc/revision.ts';
import { varintBytes } from '../mvcc/protobuf.ts';
import { damaged, entryAt, PREFIX, revisionLengthAt, type SegmentEntry, type SegmentHeader } from './segments/frames.ts';

export interface BuildOptions {
  readonly base: Bolt;
  /** The newest revision of the base. */
  readonly from: bigint;
  /** The target revision. It may be an older revision that is still in the history of the base. */
  readonly to: bigint;
  /** Complete entries of the segments that cover `from` + 1 to `to`, in order. They may overlap. */
  readonly blocks: AsyncIterable<Buffer>;
  readonly sink: PageSink;
  readonly signal: AbortSignal;
  readonly onRecords?: (count: number) => void;
  /** Called for each recorded HashKV response up to revision `to`. */
  readonly onHash?: (hash: HashEntry) => void;
  /** Called for each complete revision. */
  readonly onComplete?: (revision: bigint) => void;
  /** Called if the change log is damaged, but only after the target revision. */
  readonly onDamageAfterTarget?: (error: Error) => void;
  /** Called at the start of each segment. */
  readonly onSegment?: (header: SegmentHeader) => void;
  /** Called with the fingerprints of the earlier records that the change log continues. */
  readonly onEarlier?: (records: readonly string[]) => void;
  /** Called with the first record of each of the last revisions that are in both the base and the change log. The buffers are views. */
  readonly onCommon?: (record: { readonly key: Buffer; readonly value: Buffer }) => void;
}

/** Number of revisions of the base to compare with the change log. */
const COMPARED_REVISIONS = 8;

export type HashEntry = Extract<SegmentEntry, { readonly kind: 'hash' }>;

/** @returns the length of the database. @throws WardenError `changes-damaged` if a revision is missing */
export async function buildDatabaseAt(options: BuildOptions): Promise<number> {
  const { base, sink, signal } = options;
  const writer = createBoltWriter(sink, { pageSize: base.meta.pageSize, order: base.meta.order.name, signal });
  try {
    const leases = await writeRecords(writer, options);
    await writeLeases(writer, base, leases, signal);
    await writer.smallBucket('alarm', []);
    const done = new Set(['key', 'lease', 'alarm']);
    for (const name of await base.bucketKeys(signal)) if (!done.has(name.toString())) await copyBucket(writer, base, name, signal);
    return await writer.finish();
  } catch (error) {
    await writer.settle();
    throw error;
  }
}

/**
 * TTL in seconds for a lease that expired before its TTL was known. Its keys were deleted soon afterwards. Without a
 * lease, they would never expire.
 */
const EXPIRED_LEASE_TTL = 60n;

/** @returns the granted TTL of each lease that the changes refer to; 0n if the lease had expired */
async function writeRecords(
  writer: BoltWriter,
  { base, from, to, blocks, signal, onRecords, onHash, onComplete, onDamageAfterTarget, onSegment, onEarlier, onCommon }: BuildOptions,
): Promise<Map<bigint, bigint>> {
  const bucket = writer.bucket('key');
  let count = 0;
  for await (const batch of (await openRecords(base, signal)).records({ signal })) {
    for (const { key, value } of batch) {
      if (to < from && mainOf(key) > to) continue;
      // In every page the value directly follows its key (boltdb/strict.ts).
      const added = bucket.add(Buffer.from(key.buffer, key.byteOffset, key.length + value.length), 0, key.length, value.length);
      if (added !== undefined) await added;
    }
    count += batch.length;
    onRecords?.(count);
  }
  const leases = new Map<bigint, bigint>();
  // Bigints would take a tenth of the time. Numbers are exact up to 2^53, which no cluster reaches.
  const [first, target] = [Number(from), Number(to)];
  let last = first;
  let lastSub = -1;
  let hasAll = false;
  for await (const bytes of untilDamage(blocks, () => hasAll, onDamageAfterTarget)) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = at + 4 + bytes.readUInt32LE(at);
      const keyLength = revisionLengthAt(bytes, at);
      if (keyLength === 0) {
        const entry = entryAt(bytes, at, 'the store');
        // The TTL of a lease is recorded some time after the record that refers to it, possibly after `to`.
        if (entry?.kind === 'lease' && (entry.ttl > 0n || !leases.has(entry.id))) leases.set(entry.id, entry.ttl);
        if (entry?.kind === 'hash' && entry.revision <= to) onHash?.(entry);
        if (entry?.kind === 'time') {
          if (entry.revision <= last) onComplete?.(entry.revision);
          hasAll ||= entry.revision >= target;
        }
        if (entry?.kind === 'header') onSegment?.(entry.header);
        if (entry?.kind === 'earlier') onEarlier?.(entry.records);
        continue;
      }
      const keyAt = at + PREFIX;
      const valueLength = end - keyAt - keyLength;
      if (valueLength < 0) throw damaged('the store', 'a record is too short');
      const main = bytes.readUInt32BE(keyAt) * 2 ** 32 + bytes.readUInt32BE(keyAt + 4);
      const sub = bytes.readUInt32BE(keyAt + 13);
      if (main <= first && main > first - COMPARED_REVISIONS && sub === 0)
        onCommon?.({ key: bytes.subarray(keyAt, keyAt + keyLength), value: bytes.subarray(keyAt + keyLength, end) });
      // Two recorders may have stored the same revisions.
      if (main <= first || main > target || main < last || (main === last && sub <= lastSub)) continue;
      if (main > last + 1) throw damaged('the store', `revisions ${last + 1} to ${main - 1} are missing`);
      last = main;
      lastSub = sub;
      const added = bucket.add(bytes, keyAt, keyLength, valueLength);
      if (added !== undefined) await added;
      count += 1;
    }
    signal.throwIfAborted();
    onRecords?.(count);
  }
  if (last < target) throw damaged('the store', `revisions ${last + 1} to ${to} are missing`);
  await bucket.end();
  return leases;
}

/** Tolerates damage after the target revision, because that part only provides the TTL of some leases. */
async function* untilDamage(
  blocks: AsyncIterable<Buffer>,
  hasAll: () => boolean,
  onDamageAfterTarget: BuildOptions['onDamageAfterTarget'],
): AsyncGenerator<Buffer> {
  try {
    yield* blocks;
  } catch (error) {
    if (!hasAll() || !(error instanceof WardenError && error.code === 'changes-damaged')) throw error;
    onDamageAfterTarget?.(error);
  }
}

/** Writes leasepb.Lease { 1 ID, 2 TTL }, keyed by lease ID (mvcc/leases.ts). */
async function writeLeases(writer: BoltWriter, base: Bolt, granted: ReadonlyMap<bigint, bigint>, signal: AbortSignal): Promise<void> {
  const leases = new Map<string, readonly [key: Buffer, value: Buffer]>();
  const add = (key: Buffer, value: Buffer): void => void leases.set(key.toString('latin1'), [key, value]);
  for await (const { key, value } of (await base.bucket('lease', signal))?.entries(signal) ?? []) add(Buffer.from(key), Buffer.from(value));
  for (const [id, ttl] of granted) {
    const key = Buffer.alloc(8);
    key.writeBigInt64BE(id);
    if (ttl > 0n || !leases.has(key.toString('latin1')))
      add(key, Buffer.from([0x08, ...varintBytes(id), 0x10, ...varintBytes(ttl > 0n ? ttl : EXPIRED_LEASE_TTL)]));
  }
  const bucket = writer.bucket('lease');
  for (const [key, value] of [...leases.values()].toSorted(([a], [b]) => Buffer.compare(a, b)))
    await bucket.add(Buffer.concat([key, value]), 0, key.length, value.length);
  await bucket.end();
}
