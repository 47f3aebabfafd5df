/**
 * Replaces small buckets of a database in place. Their new pages and a new root bucket are
 * appended, and only then do the meta pages refer to them. No page in use is overwritten, so a
 * crash leaves either the old database or the new one.
 */
import { openBolt } from '../bolt.ts';
import { type BucketName, displayName, rootTree } from '../bucket-header.ts';
import { damaged } from '../errors.ts';
import type { RandomAccess } from '../random-access.ts';
import { readBatches } from '../tree.ts';
import { Blocks, type NewEntry, type PageSink, writeMetaPages } from './pages.ts';
import { writeSmallBucket, type Pages, type StoredBucket, writeBuckets } from './tree-writer.ts';

export interface BucketEdit {
  readonly name: BucketName;
  /** The new content of the bucket in key order; undefined removes the bucket. */
  readonly entries: readonly NewEntry[] | undefined;
}

export interface EditSink extends PageSink {
  /** Resolves when all earlier writes are on the disk. The meta pages are written after that. */
  barrier?(): Promise<void>;
}

export interface EditResult {
  /** The new length of the database. The caller truncates the file to this length. */
  readonly bytes: number;
}

/** This limits memory use. etcd has about a dozen buckets, and the small ones are stored inline in the root bucket. */
const MAX_ROOT_BYTES = 16 * 2 ** 20;

/**
 * Leaves the other buckets unchanged. Drops a stored freelist, which would now be stale; etcd finds the free pages
 * itself.
 * @param file reads the file that the sink writes
 * @throws WardenError `not-bolt`, `bolt-damaged`, `failed` for entries that are not in order, and errors from the sink
 */
export async function editBuckets(
  file: RandomAccess,
  edits: readonly BucketEdit[],
  sink: EditSink,
  signal?: AbortSignal,
): Promise<EditResult> {
  const { meta, metas } = await openBolt(file, signal);
  const { order, pageSize } = meta;
  const first = Number(meta.highWater);
  const pages: Pages = { blocks: new Blocks(sink, first * pageSize), order, pageSize, next: first };
  const edited = new Set(edits.map(({ name }) => Buffer.from(name).toString('latin1')));
  const buckets: StoredBucket[] = [];
  let bytes = 0;
  for await (const batch of readBatches(rootTree(file, meta), { signal })) {
    for (const { key, value, isBucket } of batch) {
      if (!isBucket) throw damaged('the root bucket', `its entry ${displayName(key)} is not a bucket`);
      if (edited.has(key.toString('latin1'))) continue;
      bytes += key.length + value.length;
      if (bytes > MAX_ROOT_BYTES) throw damaged('the root bucket', `it is larger than ${MAX_ROOT_BYTES} bytes`);
      buckets.push({ key: Buffer.from(key), value: Buffer.from(value) });
    }
  }
  try {
    for (const { name, entries } of edits)
      if (entries !== undefined) buckets.push({ key: Buffer.from(name), value: await writeSmallBucket(pages, entries) });
    const root = await writeBuckets(pages, buckets);
    await sink.barrier?.();
    signal?.throwIfAborted();
    const highest = metas.pages.reduce((most, each) => (each !== undefined && each.txid > most ? each.txid : most), meta.txid);
    await writeMetaPages(sink, { pageSize, root, pages: pages.next, txid: highest + 2n + (highest % 2n) }, order);
  } catch (error) {
    await pages.blocks.settle();
    throw error;
  }
  return { bytes: pages.next * pageSize };
}
