/**
 * Reads a key index, fetching only the blocks that a lookup needs. Every value is checked against its record in the
 * snapshot, so a wrong index causes an error, never a wrong value.
 */
import { hashStored } from '../../archive/decode.ts';
import { openObject, type OpenOptions } from '../../archive/open.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { indexKey } from '../../format/object-keys.ts';
import type { Manifest } from '../../format/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { partitionPoint } from '../../util/values.ts';
import { onlyKey } from '../range.ts';
import type { KeyDirectory, KeyEntry, KeyRange, KeyRevision, OpenedSnapshot } from '../types.ts';
import {
  type Block,
  decodeBlock,
  decodeFooter,
  decodeList,
  FOOTER_LENGTH,
  indexInvalid,
  type IndexSubject,
  isBefore,
  type LocatedEntry,
  type LocatedRevision,
} from './format.ts';

/**
 * @param values reads the values of the keys
 * @returns undefined for a snapshot file, or a backup without an index
 * @throws WardenError `index-invalid`, `key-missing`, and errors of the store
 */
export async function openKeyIndex(
  snapshot: OpenedSnapshot,
  { identities, signal }: OpenOptions,
  values: RandomAccess = snapshot.file,
): Promise<KeyDirectory | undefined> {
  const { backup, store } = snapshot;
  if (backup === undefined || store === undefined) return undefined;
  const { manifest } = backup;
  const key = indexKey(manifest.cluster, manifest.id, manifest.stored.encryption);
  try {
    const object = await asIndex(manifest.id, () => openObject(store, key, { signal, identities }));
    const index = {
      size: object.size,
      read: (offset: number, length: number, readSignal?: AbortSignal) =>
        asIndex(manifest.id, () => object.read(offset, length, readSignal)),
      close: () => object.close(),
    };
    return await readKeyIndex({ index, snapshot: values, subject: subjectOf(manifest), signal });
  } catch (error) {
    if (error instanceof WardenError && error.code === 'object-missing') return undefined;
    throw error;
  }
}

/** Reads the entire index, which is about 1% of the size of its backup. */
export async function isIndexSigned({ backup, store }: OpenedSnapshot, signed: ReadonlySet<string>, signal: AbortSignal): Promise<boolean> {
  if (backup === undefined || store === undefined) return true;
  const { cluster, id, stored } = backup.manifest;
  return signed.has((await hashStored(store, indexKey(cluster, id, stored.encryption), { signal })).storedSha256);
}

export function subjectOf({ id, plain }: Manifest): IndexSubject {
  return { id, sha256: plain.sha256, plainBytes: plain.bytes };
}

/** Converts decompression and decryption errors to `index-invalid`, because those layers do not know that they are reading an index. */
async function asIndex<Result>(id: string, read: () => Promise<Result>): Promise<Result> {
  try {
    return await read();
  } catch (error) {
    const damaged = error instanceof WardenError && (error.code === 'verification-failed' || error.code === 'not-seekable');
    throw damaged ? indexInvalid(error.message, id) : error;
  }
}

/** Far above etcd's request limit of 1.5 MiB. Keeps a damaged index from exhausting memory. */
const MAX_RECORD_LENGTH = 256 * 2 ** 20;

export interface ReadIndexOptions {
  /** The decoded index. */
  readonly index: RandomAccess & { close(): Promise<void> };
  /** The decoded snapshot. */
  readonly snapshot: RandomAccess;
  readonly subject: IndexSubject;
  readonly signal: AbortSignal;
}

/** @throws WardenError `index-invalid` */
export async function readKeyIndex(options: ReadIndexOptions): Promise<KeyDirectory> {
  const { index, subject, signal } = options;
  if (index.size < FOOTER_LENGTH) throw indexInvalid(`it is incomplete, with only ${index.size} bytes`, subject.id);
  const footer = decodeFooter(await index.read(index.size - FOOTER_LENGTH, FOOTER_LENGTH, signal), index.size, subject);
  const list = await index.read(footer.listOffset, footer.listLength, signal);
  return new IndexDirectory(options, decodeList(list, footer));
}

class IndexDirectory implements KeyDirectory {
  readonly isRemote: boolean | undefined;
  readonly #options: ReadIndexOptions;
  readonly #blocks: readonly Block[];

  constructor(options: ReadIndexOptions, blocks: readonly Block[]) {
    this.isRemote = options.snapshot.isRemote;
    this.#options = options;
    this.#blocks = blocks;
  }

  async *entries(range: KeyRange, signal: AbortSignal): AsyncGenerator<KeyEntry, void, undefined> {
    const { from, to } = range;
    // The next block may contain more revisions of the last key.
    let last: LocatedEntry | undefined;
    for (let i = from === undefined ? 0 : this.#blockFor(from); i < this.#blocks.length; i += 1) {
      const { lower, continues } = this.#blocks[i]!;
      if (to !== undefined && Buffer.compare(lower, to) >= 0) break;
      for (const entry of await this.#readEntries(i, signal)) {
        if (from !== undefined && Buffer.compare(entry.key, from) < 0) continue;
        if (to !== undefined && Buffer.compare(entry.key, to) >= 0) break;
        const order = last === undefined ? 1 : Buffer.compare(entry.key, last.key);
        if (order > 0) {
          if (last !== undefined) yield last;
          last = entry;
        } else last = this.#joined(last!, entry, order === 0 && continues);
      }
    }
    if (last !== undefined) yield last;
  }

  async find(key: Buffer, signal: AbortSignal): Promise<KeyEntry | undefined> {
    for await (const entry of this.entries(onlyKey(key), signal)) return entry;
    return undefined;
  }

  async value(entry: KeyEntry, revision: KeyRevision, signal: AbortSignal): Promise<Buffer> {
    const { snapshot, subject } = this.#options;
    if (!isLocated(revision)) throw new Error('the revision belongs to a different key directory');
    if (revision.tombstone) return Buffer.alloc(0);
    if (revision.recordBytes > MAX_RECORD_LENGTH) throw indexInvalid(`it contains a record of ${revision.recordBytes} bytes`, subject.id);
    const name = encodeRevision(revision);
    const bytes = await snapshot.read(revision.at, name.length + revision.recordBytes, signal);
    const value = recordAt(bytes, name, entry.key, revision);
    if (value === undefined) throw indexInvalid(`the snapshot has a different record at offset ${revision.at}`, subject.id);
    return value;
  }

  close(): Promise<void> {
    return this.#options.index.close();
  }

  /** The first block that may contain `key` or a later key. */
  #blockFor(key: Buffer): number {
    const blocks = this.#blocks;
    const next = partitionPoint(blocks.length, (index) => Buffer.compare(blocks[index]!.lower, key) <= 0);
    let block = Math.max(0, next - 1);
    while (block > 0 && blocks[block]!.continues && blocks[block]!.lower.equals(key)) block -= 1;
    return block;
  }

  async #readEntries(index: number, signal: AbortSignal): Promise<Iterable<LocatedEntry>> {
    const { index: file, subject } = this.#options;
    const block = this.#blocks[index]!;
    // Copy the block, because it is decoded lazily, and another iterator may read from the file meanwhile.
    const bytes = Buffer.from(await file.read(block.offset, block.length, signal));
    const [first] = decodeBlock(bytes, subject);
    if (first === undefined || Buffer.compare(first.key, block.lower) < 0)
      throw indexInvalid(`block ${index} does not match the block list`, subject.id);
    return decodeBlock(bytes, subject);
  }

  #joined(last: LocatedEntry, next: LocatedEntry, expected: boolean): LocatedEntry {
    if (!expected || !isBefore(last.revisions.at(-1)!, next.revisions[0]!))
      throw indexInvalid('its blocks are out of order', this.#options.subject.id);
    return { key: last.key, revisions: [...last.revisions, ...next.revisions] };
  }
}

/** @returns undefined if the bytes are a different record */
function recordAt(bytes: Buffer, name: Buffer, key: Buffer, revision: LocatedRevision): Buffer | undefined {
  if (!bytes.subarray(0, name.length).equals(name)) return undefined;
  try {
    const record = parseKeyValue(bytes.subarray(name.length));
    return record.key.equals(key) && record.value.length === revision.valueBytes ? record.value : undefined;
  } catch {
    return undefined;
  }
}

function isLocated(revision: KeyRevision): revision is LocatedRevision {
  return 'at' in revision && 'recordBytes' in revision;
}
