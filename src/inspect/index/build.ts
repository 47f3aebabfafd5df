/** Builds a key index: gets the records in file order, sorts them on disk, and writes the index. Memory is bounded. */
import { locateBucket, openBolt } from '../../boltdb/bolt.ts';
import { compareBytes } from '../../boltdb/page.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { historyBroken, notEtcd } from '../../mvcc/errors.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { KeyRange } from '../types.ts';
import type { CollectedRecords } from './collect.ts';
import { ExternalSort } from './external-sort.ts';
import {
  BLOCK_LENGTH,
  encodeFooter,
  HAS_HISTORY,
  HAS_LEASE,
  HAS_SUB,
  indexInvalid,
  type IndexSubject,
  MAX_PART_LENGTH,
  MAX_VARINT_LENGTH,
  MORE,
  TOMBSTONE,
  writeVarint,
} from './format.ts';
import { type PageScanOptions, scanInline, scanPages } from './pages.ts';
import type { RecordFields } from './record-fields.ts';
import { copyBytes, ITEM_KEY, itemPage, type PagesInTree, readU32, REVISION_BYTES } from './sort-run.ts';

export interface BuildOptions {
  readonly subject: IndexSubject;
  /** The decoded snapshot. */
  readonly file: RandomAccess;
  /** The same bytes in file order. Each buffer is valid until the next one. */
  readonly stream: () => AsyncIterable<Buffer>;
  /** With these, the snapshot is not read, and `range` does not apply. */
  readonly records?: CollectedRecords | undefined;
  readonly sink: IndexSink;
  readonly scratch: Scratch;
  readonly signal: AbortSignal;
  readonly onProgress?: ((bytes: number) => void) | undefined;
  readonly range?: KeyRange | undefined;
  /** Set by tests. */
  readonly runLength?: number | undefined;
  /** Set by tests. */
  readonly heldChildren?: number | undefined;
}

/**
 * Does not close the sink.
 * @throws WardenError `not-bolt`, `not-etcd`, `bolt-damaged`, `history-broken`, `refused`, `disk-full`, and errors of stream and sink
 */
export async function buildKeyIndex(options: BuildOptions): Promise<IndexCounts> {
  const { signal, subject, records } = options;
  const sort = new ExternalSort(options.scratch, options.runLength);
  try {
    const { tree, pageSize } = await (records === undefined ? readRecords(sort, options) : addCollected(sort, records, options));
    const writer = new IndexWriter(options.sink, subject, pageSize);
    let seen = 0;
    await sort.merge((item, at) => {
      seen += 1;
      if (seen % 4096 === 0) signal.throwIfAborted();
      return tree.has(itemPage(item, at)) ? writer.add(item, at) : undefined;
    });
    return await writer.finish();
  } finally {
    await sort.close();
  }
}

interface SortedSource {
  readonly tree: PagesInTree;
  readonly pageSize: number;
}

async function readRecords(sort: ExternalSort, options: BuildOptions): Promise<SortedSource> {
  const { file, signal, range } = options;
  const { meta } = await openBolt(file, signal);
  const bucket = await locateBucket({ file, meta }, 'key', signal);
  if (bucket === undefined) throw notEtcd('it has no bucket named key');
  const scanOptions: PageScanOptions = {
    ...options,
    meta,
    take: (leaf, at, fields) => (range === undefined || isWithin(leaf, fields, range) ? sort.add(leaf, at, fields) : undefined),
  };
  const tree =
    bucket.kind === 'inline'
      ? await scanInline(bucket.offset, bucket.length, scanOptions)
      : await scanPages(options.stream(), bucket.root, scanOptions);
  return { tree, pageSize: meta.pageSize };
}

async function addCollected(
  sort: ExternalSort,
  records: CollectedRecords,
  { subject, signal, onProgress }: BuildOptions,
): Promise<SortedSource> {
  let added = 0;
  for await (const items of records.chunks()) {
    signal.throwIfAborted();
    onProgress?.(Math.floor((added / records.bytes) * subject.plainBytes));
    await sort.addItems(items, records.tree);
    added += items.length;
  }
  return { tree: records.tree, pageSize: records.tree.pageSize };
}

function isWithin(leaf: Buffer, { keyAt, keyEnd }: RecordFields, { from, to }: KeyRange): boolean {
  if (from !== undefined && compareBytes(leaf, keyAt, keyEnd, from, 0, from.length) < 0) return false;
  return to === undefined || compareBytes(leaf, keyAt, keyEnd, to, 0, to.length) < 0;
}

// Writes a key index from sorted items.

/** The bytes are valid until `write` returns or its promise resolves. */
interface IndexSink {
  write(bytes: Buffer): void | Promise<void>;
}

export interface IndexCounts {
  readonly keys: number;
  readonly revisions: number;
  readonly blocks: number;
  /** The uncompressed length of the index. */
  readonly bytes: number;
}

/** Maximum length of an entry without its key: varints, flags and a lease. */
const MAX_ENTRY_OVERHEAD = 2 * MAX_VARINT_LENGTH + 1 + 7 * MAX_VARINT_LENGTH + 8;

class IndexWriter {
  readonly #sink: IndexSink;
  readonly #subject: IndexSubject;
  readonly #pageSize: number;
  #block = Buffer.allocUnsafeSlow(2 * BLOCK_LENGTH);
  #used = 0;
  #list = Buffer.allocUnsafeSlow(2 ** 16);
  #listUsed = 0;
  #listed: Buffer = Buffer.alloc(0);
  #blocks = 0;
  #bytes = 0;
  #keys = 0;
  #revisions = 0;
  /** Key and revision of the previous item, and the offset of its flags. */
  #previous = Buffer.allocUnsafeSlow(4096);
  #previousLength = -1;
  #flagsAt = -1;
  /** The list entry of the current block. */
  #lower: Buffer = Buffer.alloc(0);
  #continues = false;

  constructor(sink: IndexSink, subject: IndexSubject, pageSize: number) {
    this.#sink = sink;
    this.#subject = subject;
    this.#pageSize = pageSize;
  }

  /** @throws WardenError `history-broken` for revisions that etcd cannot have written, and `refused` for one above 2^53 */
  add(item: Buffer, at: number): void | Promise<void> {
    const keyLength = readU32(item, at + 4);
    const keyAt = at + ITEM_KEY;
    const shared = this.#sharedWith(item, keyAt, keyLength);
    const sameKey = shared === keyLength && this.#previousLength === keyLength;
    if (sameKey && !this.#isLater(item, keyAt + keyLength)) throw historyBroken('two records have the same revision');
    const full = this.#used >= BLOCK_LENGTH ? this.#flushBlock() : undefined;
    this.#reserve(keyLength + MAX_ENTRY_OVERHEAD);
    if (this.#used === 0) {
      this.#continues = sameKey;
      // The shortest prefix of the key that differs from the previous key.
      this.#lower = Buffer.from(item.subarray(keyAt, keyAt + (this.#blocks === 0 ? 0 : Math.min(keyLength, shared + 1))));
      this.#writeKey(item, keyAt, keyLength, 0);
    } else if (sameKey) this.#block[this.#flagsAt]! |= MORE;
    else this.#writeKey(item, keyAt, keyLength, shared);
    if (!sameKey) this.#keys += 1;
    this.#writeRevision(item, keyAt, keyLength);
    this.#setPrevious(item, keyAt, keyLength, shared);
    return full;
  }

  async finish(): Promise<IndexCounts> {
    if (this.#used > 0) await this.#flushBlock();
    const listOffset = this.#bytes;
    const list = this.#list.subarray(0, this.#listUsed);
    await this.#sink.write(list);
    const counts = { keys: this.#keys, revisions: this.#revisions, blocks: this.#blocks };
    const footer = encodeFooter({ ...this.#subject, ...counts, listOffset, listLength: list.length });
    await this.#sink.write(footer);
    return { ...counts, bytes: listOffset + list.length + footer.length };
  }

  #writeKey(item: Buffer, keyAt: number, keyLength: number, shared: number): void {
    let at = writeVarint(this.#block, this.#used, shared);
    at = writeVarint(this.#block, at, keyLength - shared);
    this.#used = copyBytes(item, keyAt + shared, keyAt + keyLength, this.#block, at);
  }

  #writeRevision(item: Buffer, keyAt: number, keyLength: number): void {
    const block = this.#block;
    let from = keyAt + keyLength;
    const main = readU64BE(item, from);
    const sub = readU64BE(item, from + 8);
    // The sub revision counts the changes within one transaction.
    if (sub > Number.MAX_SAFE_INTEGER) throw historyBroken('a transaction has an impossible number of changes');
    if (main > Number.MAX_SAFE_INTEGER)
      throw new WardenError('refused', 'the database has a revision above 2^53, which a key index cannot store');
    from += REVISION_BYTES;
    const flags = item[from]! | (sub === 0 ? 0 : HAS_SUB);
    const offset = readU32(item, from + 1) * this.#pageSize + readU32(item, from + 5);
    const recordBytes = readU32(item, from + 9);
    const valueBytes = readU32(item, from + 13);
    from += 17;
    this.#flagsAt = this.#used;
    block[this.#used] = flags;
    let at = writeVarint(block, this.#used + 1, main);
    if (sub !== 0) at = writeVarint(block, at, sub);
    if ((flags & HAS_HISTORY) !== 0) {
      at = writeVarint(block, at, item.readDoubleLE(from));
      at = writeVarint(block, at, item.readDoubleLE(from + 8));
      from += 16;
    }
    if ((flags & HAS_LEASE) !== 0) at = copyBytes(item, from, from + 8, block, at);
    if ((flags & TOMBSTONE) === 0) at = writeVarint(block, at, valueBytes);
    at = writeVarint(block, at, recordBytes - keyLength - valueBytes);
    this.#used = writeVarint(block, at, offset);
    this.#revisions += 1;
  }

  #flushBlock(): void | Promise<void> {
    this.#listBlock();
    const block = this.#block.subarray(0, this.#used);
    this.#bytes += this.#used;
    this.#blocks += 1;
    this.#used = 0;
    const waiting = this.#sink.write(block);
    // The sink is still reading the block, so the next one needs a new buffer.
    if (waiting !== undefined) this.#block = Buffer.allocUnsafeSlow(2 * BLOCK_LENGTH);
    return waiting;
  }

  #listBlock(): void {
    const lower = this.#lower;
    let shared = 0;
    while (shared < lower.length && shared < this.#listed.length && lower[shared] === this.#listed[shared]) shared += 1;
    const needed = this.#listUsed + lower.length - shared + 3 * MAX_VARINT_LENGTH;
    if (needed > MAX_PART_LENGTH || this.#used > MAX_PART_LENGTH) throw indexInvalid('the keys are too long', this.#subject.id);
    if (needed > this.#list.length) this.#list = Buffer.concat([this.#list, Buffer.allocUnsafeSlow(needed)]);
    let at = writeVarint(this.#list, this.#listUsed, shared);
    at = writeVarint(this.#list, at, lower.length - shared);
    at += lower.copy(this.#list, at, shared);
    this.#listUsed = writeVarint(this.#list, at, 2 * this.#used + (this.#continues ? 1 : 0));
    this.#listed = lower;
  }

  #sharedWith(item: Buffer, keyAt: number, keyLength: number): number {
    const previous = this.#previous;
    const length = Math.min(keyLength, this.#previousLength);
    let shared = 0;
    while (shared < length && previous[shared] === item[keyAt + shared]) shared += 1;
    return shared;
  }

  #isLater(item: Buffer, revisionAt: number): boolean {
    const at = this.#previousLength;
    return compareBytes(item, revisionAt, revisionAt + REVISION_BYTES, this.#previous, at, at + REVISION_BYTES) > 0;
  }

  #setPrevious(item: Buffer, keyAt: number, keyLength: number, shared: number): void {
    const length = keyLength + REVISION_BYTES;
    if (length > this.#previous.length) this.#previous = Buffer.concat([this.#previous], 2 * length);
    copyBytes(item, keyAt + shared, keyAt + length, this.#previous, shared);
    this.#previousLength = keyLength;
  }

  #reserve(length: number): void {
    if (this.#used + length <= this.#block.length) return;
    const larger = Buffer.allocUnsafeSlow(this.#used + 2 * length);
    this.#block.copy(larger, 0, 0, this.#used);
    this.#block = larger;
  }
}

/** The result is rounded above 2^53. */
function readU64BE(bytes: Buffer, at: number): number {
  let value = 0;
  for (let i = at; i < at + 8; i += 1) value = value * 256 + bytes[i]!;
  return value;
}
