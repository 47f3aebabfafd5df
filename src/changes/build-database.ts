/**
 * Builds the database as it was at a revision other than that of a backup: first the records of the backup, then those
 * of the change log. etcd rebuilds its whole index from this bucket on startup, so the result is the same as if the
 * changes had been applied there.
 */
import type { Bolt } from '../boltdb/bolt.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { PageSink } from '../boltdb/write/pages.ts';
import { type BoltWriter, type BucketWriter, createBoltWriter } from '../boltdb/write/writer.ts';
import { WardenError } from '../errors.ts';
import { copyBucket, openRecords } from '../mvcc/records.ts';
import { parseKeyValue } from '../mvcc/key-value.ts';
import { writeLeases } from '../mvcc/leases.ts';
import { mainOf } from '../mvcc/revision.ts';
import type { Scratch } from '../mvcc/scratch.ts';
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
  readonly onComplete?: (revision: bigint) => void;
  /** Called if the change log is damaged, but only after the target revision. */
  readonly onDamageAfterTarget?: (error: Error) => void;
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

/** @returns the granted TTL of each lease that the base may lack; 0n if the lease had expired */
async function writeRecords(writer: BoltWriter, options: BuildOptions): Promise<ReadonlyMap<bigint, bigint>> {
  const { blocks, signal, onRecords, onDamageAfterTarget } = options;
  const bucket = writer.bucket('key');
  const { count: baseCount, leases } = await copyBaseRecords(bucket, options);

  const replay = new ChangeLogReplay(bucket, options);
  for await (const block of untilDamage(blocks, () => replay.hasReachedTarget, onDamageAfterTarget)) {
    await replay.addBlock(block);
    signal.throwIfAborted();
    onRecords?.(baseCount + replay.recordCount);
  }
  replay.requireAllRevisions();

  await bucket.end();
  return new Map([...leases.map((id) => [id, 0n] as const), ...replay.leases]);
}

interface BaseRecords {
  readonly count: number;
  /** For a target within the base: the leases of its keys, which may have ended before the backup. */
  readonly leases: readonly bigint[];
}

/** Copies the records of the backup, up to the target revision. */
async function copyBaseRecords(bucket: BucketWriter, { base, from, to, signal, onRecords }: BuildOptions): Promise<BaseRecords> {
  const isTargetInBase = to < from;
  const source = await openRecords(base, signal);
  const leaseByKey = new Map<string, bigint>();
  let count = 0;
  for await (const batch of source.records({ signal })) {
    for (const { key, value } of batch) {
      if (isTargetInBase && mainOf(key) > to) continue;
      if (isTargetInBase) noteLease(leaseByKey, value);
      // One view covers both, because in every page the value directly follows its key (boltdb/strict.ts).
      const record = Buffer.from(key.buffer, key.byteOffset, key.length + value.length);
      const flushing = bucket.add(record, 0, key.length, value.length);
      if (flushing !== undefined) await flushing;
    }
    count += batch.length;
    onRecords?.(count);
  }
  return { count, leases: [...leaseByKey.values()] };
}

/** A deletion has no lease. */
function noteLease(leaseByKey: Map<string, bigint>, record: Buffer): void {
  const { key, lease } = parseKeyValue(record);
  if (lease === 0n) leaseByKey.delete(key.toString('latin1'));
  else leaseByKey.set(key.toString('latin1'), lease);
}

/**
 * Appends the records of the change log that follow the base. This is a hot loop: records are read in place, and it
 * awaits only when the writer flushes. Revisions are numbers, because bigints would take a tenth of the time. Numbers
 * are exact up to 2^53, which no cluster reaches.
 */
class ChangeLogReplay {
  readonly #bucket: BucketWriter;
  readonly #options: BuildOptions;
  readonly #baseRevision: number;
  readonly #targetRevision: number;
  #lastMain: number;
  /** The lowest sub revision that may follow within that main revision. */
  #nextSub = 0;
  /** The granted TTL by lease ID. */
  readonly leases = new Map<bigint, bigint>();
  recordCount = 0;
  /** Whether the change log has marked the target revision, or a later one, as complete. */
  hasReachedTarget = false;

  constructor(bucket: BucketWriter, options: BuildOptions) {
    this.#bucket = bucket;
    this.#options = options;
    this.#baseRevision = Number(options.from);
    this.#targetRevision = Number(options.to);
    this.#lastMain = this.#baseRevision;
  }

  /** @param bytes complete entries, each of which starts with its length in 4 bytes */
  async addBlock(bytes: Buffer): Promise<void> {
    let at = 0;
    while (at < bytes.length) {
      const end = at + 4 + bytes.readUInt32LE(at);
      const keyLength = revisionLengthAt(bytes, at);
      const isRecord = keyLength !== 0;
      if (isRecord) {
        const flushing = this.#addRecord(bytes, at + PREFIX, keyLength, end);
        if (flushing !== undefined) await flushing;
      } else {
        this.#handleMetadata(entryAt(bytes, at, 'the store'));
      }
      at = end;
    }
  }

  requireAllRevisions(): void {
    if (this.#lastMain >= this.#targetRevision) return;
    throw damaged('the store', `revisions ${this.#lastMain + 1} to ${this.#options.to} are missing`);
  }

  #addRecord(bytes: Buffer, keyAt: number, keyLength: number, end: number): void | Promise<void> {
    const valueAt = keyAt + keyLength;
    if (valueAt > end) throw damaged('the store', 'a record is too short');
    // The key has 8 bytes of main revision, a separator, and 8 bytes of sub revision.
    const main = bytes.readUInt32BE(keyAt) * 2 ** 32 + bytes.readUInt32BE(keyAt + 4);
    const sub = bytes.readUInt32BE(keyAt + 13);

    if (main <= this.#baseRevision) {
      const isCompared = sub === 0 && main > this.#baseRevision - COMPARED_REVISIONS;
      if (isCompared) this.#options.onCommon?.({ key: bytes.subarray(keyAt, valueAt), value: bytes.subarray(valueAt, end) });
      return;
    }
    if (main > this.#targetRevision) return;
    const lastMain = this.#lastMain;
    // Two recorders may have stored the same revisions.
    const isDuplicate = main < lastMain || (main === lastMain && sub < this.#nextSub);
    if (isDuplicate) return;
    if (main > lastMain + 1) throw damaged('the store', `revisions ${lastMain + 1} to ${main - 1} are missing`);

    this.#lastMain = main;
    this.#nextSub = sub + 1;
    this.recordCount += 1;
    return this.#bucket.add(bytes, keyAt, keyLength, end - valueAt);
  }

  #handleMetadata(entry: SegmentEntry | undefined): void {
    const { to, onHash, onComplete, onSegment, onEarlier } = this.#options;
    switch (entry?.kind) {
      case 'lease':
        // Take leases from after the target too: a TTL is recorded some time after the record that refers to it.
        if (entry.ttl > 0n || !this.leases.has(entry.id)) this.leases.set(entry.id, entry.ttl);
        break;
      case 'hash':
        if (entry.revision <= to) onHash?.(entry);
        break;
      case 'time':
        if (entry.revision <= this.#lastMain) onComplete?.(entry.revision);
        if (entry.revision >= this.#targetRevision) this.hasReachedTarget = true;
        break;
      case 'header':
        onSegment?.(entry.header);
        break;
      case 'earlier':
        onEarlier?.(entry.records);
        break;
      default:
        break;
    }
  }
}

/** Tolerates damage after the target revision, because that part only provides the TTL of some leases. */
async function* untilDamage(
  blocks: AsyncIterable<Buffer>,
  hasReachedTarget: () => boolean,
  onDamageAfterTarget: BuildOptions['onDamageAfterTarget'],
): AsyncGenerator<Buffer> {
  try {
    yield* blocks;
  } catch (error) {
    if (!hasReachedTarget() || !(error instanceof WardenError && error.code === 'changes-damaged')) throw error;
    onDamageAfterTarget?.(error);
  }
}

// A database in a scratch file. It is written in one pass, but the two meta pages at its start are written last, so
// they stay in memory.

export interface ScratchDatabase extends PageSink {
  /** Call this after the last page. Each read returns a new buffer. */
  access(size: number): RandomAccess;
  close(): Promise<void>;
}

export async function createScratchDatabase(scratch: Scratch): Promise<ScratchDatabase> {
  const file = await scratch.create();
  /** The offset of the first page after the meta pages. */
  let start: number | undefined;
  let metas: Buffer = Buffer.alloc(0);
  return {
    write(offset, bytes) {
      if (start === undefined) metas = Buffer.alloc((start = offset));
      if (offset < start) return void bytes.copy(metas, offset);
      if (offset !== start + file.size) throw damaged('the scratch file', `a page was written out of order at offset ${offset}`);
      return file.append(bytes);
    },
    access: (size) => ({
      size,
      async read(offset, length, signal) {
        signal?.throwIfAborted();
        if (offset >= metas.length) return file.read(offset - metas.length, length);
        const first = Buffer.from(metas.subarray(offset, offset + length));
        return first.length === length ? first : Buffer.concat([first, await file.read(0, length - first.length)]);
      },
    }),
    close: () => file.close(),
  };
}
