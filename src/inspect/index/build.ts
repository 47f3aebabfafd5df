/** Builds a key index: reads the snapshot in file order, sorts the records on disk, and writes the index. Memory is bounded. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { locateBucket, openBolt } from '../../boltdb/bolt.ts';
import { compareBytes } from '../../boltdb/page.ts';
import { notEtcd } from '../../mvcc/errors.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { IndexSubject } from './format.ts';
import { scanInline, scanPages, type PageScanOptions } from './pages.ts';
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
  const { file, signal, subject, range } = options;
  const { meta } = await openBolt(file, signal);
  const bucket = await locateBucket({ file, meta }, 'key', signal);
  if (bucket === undefined) throw notEtcd('it has no bucket named key');
  const sort = new ExternalSort(options.scratch, options.runLength);
  try {
    const scanOptions: PageScanOptions = {
      ...options,
      meta,
      take: (leaf, at, fields) => (range === undefined || isWithin(leaf, fields, range) ? sort.add(leaf, at, fields) : undefined),
    };
    const tree =
      bucket.kind === 'inline'
        ? await scanInline(bucket.offset, bucket.length, scanOptions)
        : await scanPages(options.stream(), bucket.root, scanOptions);
    const writer = new IndexWriter(options.sink, subject, meta.pageSize);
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

function isWithin(leaf: Buffer, { keyAt, keyEnd }: RecordFields, { from, to }: KeyRange): boolean {
  if (from !== undefined && compareBytes(leaf, keyAt, keyEnd, from, 0, from.length) < 0) return false;
  return to === undefined || compareBytes(leaf, keyAt, keyEnd, to, 0, to.length) < 0;
}
