/**
 * Writes a new database in one pass, from entries that arrive in order. The two meta pages are written last; without
 * them the file is not a database.
 */
import type { BucketName } from '../bucket-header.ts';
import { BIG_ENDIAN, type ByteOrder, LITTLE_ENDIAN } from '../meta.ts';
import { Blocks, bucketHeader, type NewEntry, type PageSink, writeMetaPages } from './pages.ts';
import { writeSmallBucket, type Pages, type StoredBucket, TreeWriter, writeBuckets, writeError } from './tree-writer.ts';

export interface BoltWriterOptions {
  /** A power of two from 1 KiB to 64 KiB. bbolt accepts any of them on every host. */
  readonly pageSize: number;
  /** The byte order of the host that will open the database; little-endian by default. */
  readonly order?: ByteOrder['name'] | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface BoltWriter {
  /** Starts a bucket of any size. The previous bucket must be finished. @throws WardenError `failed` */
  bucket(name: BucketName): BucketWriter;
  smallBucket(name: BucketName, entries: readonly NewEntry[]): Promise<void>;
  /** Resolves when the sink has all bytes. @returns the length of the database */
  finish(): Promise<number>;
  /** Waits for pending writes after an error. */
  settle(): Promise<void>;
}

export interface BucketWriter {
  /**
   * Adds an entry. Its key must be greater than all previous keys. Await the result before the next call.
   * @param bytes hold the key at `at`, followed by the value; the caller may reuse them when this
   * returns
   * @throws WardenError `failed`
   */
  add(bytes: Buffer, at: number, keyLength: number, valueLength: number): void | Promise<void>;
  /** See {@link TreeWriter}. */
  takesLeaf(count: number, length: number): boolean;
  addLeaf(bytes: Buffer, at: number, count: number, length: number): void | Promise<void>;
  end(): Promise<void>;
}

const FIRST_PAGE = 2;

export function createBoltWriter(sink: PageSink, options: BoltWriterOptions): BoltWriter {
  const { pageSize, signal } = options;
  const order = options.order === 'big-endian' ? BIG_ENDIAN : LITTLE_ENDIAN;
  const blocks = new Blocks(sink, FIRST_PAGE * pageSize);
  const pages: Pages = { blocks, order, pageSize, next: FIRST_PAGE };
  const buckets: StoredBucket[] = [];
  let open: string | undefined;

  function startBucket(name: BucketName): Buffer {
    signal?.throwIfAborted();
    const key = Buffer.from(name);
    if (open !== undefined) throw writeError(`bucket ${open} is still open`);
    if (buckets.some((each) => each.key.equals(key))) throw writeError(`bucket ${key.toString()} already exists`);
    return key;
  }

  return {
    bucket(name) {
      const key = startBucket(name);
      const tree = new TreeWriter(pages);
      open = key.toString();
      return {
        add: (bytes, at, keyLength, valueLength) => tree.add(bytes, at, keyLength, valueLength),
        takesLeaf: (count, length) => tree.takesLeaf(count, length),
        addLeaf: (bytes, at, count, length) => tree.addLeaf(bytes, at, count, length),
        async end() {
          signal?.throwIfAborted();
          buckets.push({ key, value: bucketHeader(await tree.end(), order) });
          open = undefined;
        },
      };
    },
    async smallBucket(name, entries) {
      const key = startBucket(name);
      buckets.push({ key, value: await writeSmallBucket(pages, entries) });
    },
    async finish() {
      if (open !== undefined) throw writeError(`bucket ${open} is still open`);
      const root = await writeBuckets(pages, buckets);
      signal?.throwIfAborted();
      await writeMetaPages(sink, { pageSize, root, pages: pages.next, txid: 2n }, order);
      return pages.next * pageSize;
    },
    settle: () => blocks.settle(),
  };
}
