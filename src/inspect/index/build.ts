/** Builds a key index: gets the records in file order, sorts them on disk, and writes the index. Memory is bounded. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { locateBucket, openBolt } from '../../boltdb/bolt.ts';
import { compareBytes } from '../../boltdb/page.ts';
import { notEtcd } from '../../mvcc/errors.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { CollectedRecords } from './collect.ts';
import type { IndexSubject } from './format.ts';
import { scanInline, scanPages, type PageScanOptions, type PagesInTree } from './pages.ts';
import type { KeyRange } from '../types.ts';
import type { RecordFields } from './record-fields.ts';
import { itemPage } from './sort-run.ts';
import { ExternalSort } from './external-sort.ts';
import { IndexWriter, type IndexCounts, type IndexSink } from './writer.ts';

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
  /** Restricts the index to this key range. */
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
    await sort.addItems(items);
    added += items.length;
  }
  return { tree: records.tree, pageSize: records.tree.pageSize };
}

function isWithin(leaf: Buffer, { keyAt, keyEnd }: RecordFields, { from, to }: KeyRange): boolean {
  if (from !== undefined && compareBytes(leaf, keyAt, keyEnd, from, 0, from.length) < 0) return false;
  return to === undefined || compareBytes(leaf, keyAt, keyEnd, to, 0, to.length) < 0;
}
