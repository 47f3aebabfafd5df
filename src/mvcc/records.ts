/** Reads the records of a database: its bucket `key`. */
import type { Bolt } from '../boltdb/bolt.ts';
import type { BoltWriter } from '../boltdb/write/writer.ts';
import { pushAll } from '../util/values.ts';
import { notEtcd } from './errors.ts';
import { keyOf, valueOf } from './key-value.ts';
import { BYTES, varintBytes } from './protobuf.ts';
import { encodeRevision, isRevision, isTombstone, REVISION_LENGTH } from './revision.ts';

/**
 * @throws WardenError `not-etcd` without a bucket `key`. The source throws `bolt-damaged`, and
 * `not-etcd` for a key that is not a revision.
 */
export async function openRecords(db: Bolt, signal?: AbortSignal): Promise<RecordSource> {
  const bucket = await db.bucket('key', signal);
  if (bucket === undefined) throw notEtcd('bucket "key" is missing');
  return {
    async *records(options = {}) {
      const { from, signal } = options;
      const start = from === undefined || from <= 0n ? undefined : encodeRevision({ main: from, sub: 0n, tombstone: false });
      for await (const batch of bucket.batches({ from: start, signal })) {
        // Files in memory ignore the signal, but a pass over 8 GiB must still be abortable.
        signal?.throwIfAborted();
        for (const { key, isBucket } of batch)
          if (isBucket || !isRevision(key)) throw notEtcd(`a record key (${key.length} bytes) is not a revision`);
        yield batch;
      }
    },
  };
}

/** A record of etcd's bucket `key`. */
export interface RawRecord {
  /** The revision (revision.ts). */
  readonly key: Buffer;
  /** The KeyValue (key-value.ts). */
  readonly value: Buffer;
}

/** Provides records in revision order. This is the only input that the history functions in this directory need. */
export interface RecordSource {
  /**
   * Yields the records in batches. The views are valid until the next batch. Each call starts a new
   * pass.
   * @param options.from the first main revision to read
   */
  records(options?: { readonly from?: bigint | undefined; readonly signal?: AbortSignal | undefined }): AsyncIterable<readonly RawRecord[]>;
}

/** Copies a bucket into a new database unchanged. @throws WardenError `not-etcd`, `bolt-damaged` */
export async function copyBucket(writer: BoltWriter, from: Bolt, name: Buffer, signal: AbortSignal): Promise<void> {
  const source = await from.bucket(name, signal);
  if (source === undefined) return;
  const target = writer.bucket(name);
  for await (const batch of source.batches({ signal })) {
    for (const { key, value, isBucket } of batch) {
      if (isBucket) throw notEtcd(`bucket ${name.toString()} contains a nested bucket`);
      await target.add(Buffer.concat([key, value]), 0, key.length, value.length);
    }
  }
  await target.end();
}

// Finds the value of one rarely written key. A database has no index of its keys, and a walk through its tree needs one
// read for each page. So this searches the bytes of the file, and looks up only the matches in the tree.

const BLOCK_BYTES = 2 ** 20;
const TOMBSTONE_LENGTH = REVISION_LENGTH + 1;
/** The key is the first field of a record. */
const KEY_TAG = (1 << 3) | BYTES;

/**
 * @returns undefined if the key does not exist
 * @throws WardenError `bolt-damaged`, `not-etcd`
 */
export async function readNewestValue(db: Bolt, key: Buffer, signal: AbortSignal): Promise<Buffer | undefined> {
  const records = await db.bucket('key', signal);
  const candidates = await searchRevisions(db, key, signal);
  for (const revision of candidates.toSorted((a, b) => b.compare(a))) {
    // A match can also be in a free page, or inside the value of another key.
    const record = await records?.get(revision, signal);
    if (record !== undefined && keyOf(record).equals(key)) return isTombstone(revision) ? undefined : valueOf(record);
  }
  return undefined;
}

async function searchRevisions({ file, length }: Bolt, key: Buffer, signal: AbortSignal): Promise<Buffer[]> {
  const recordStart = Buffer.from([KEY_TAG, ...varintBytes(BigInt(key.length)), ...key]);
  const overlap = TOMBSTONE_LENGTH + recordStart.length;
  const revisions: Buffer[] = [];
  for (let offset = 0; offset < length; offset += BLOCK_BYTES) {
    const block = await file.read(offset, Math.min(BLOCK_BYTES + overlap, length - offset), signal);
    for (let at = block.indexOf(recordStart, TOMBSTONE_LENGTH); at !== -1; at = block.indexOf(recordStart, at + 1))
      pushAll(revisions, revisionsBefore(block, at));
  }
  return revisions;
}

/** In a leaf, each record directly follows its revision. */
function revisionsBefore(block: Buffer, at: number): Buffer[] {
  return [REVISION_LENGTH, TOMBSTONE_LENGTH].map((length) => Buffer.from(block.subarray(at - length, at))).filter(isRevision);
}
