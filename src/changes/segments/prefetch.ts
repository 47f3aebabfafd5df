/** Fetches small segments ahead of their reader. An hour of changes has 180 of them, and each costs a round trip. */
import { asError } from '../../errors.ts';
import { readBudget } from '../../store/read/budget.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import type { Store } from '../../store/types.ts';
import type { StoredSegment } from './stored-segments.ts';

/** The store of one copy of a segment, or its stand-in that has the bytes in memory. */
export type SegmentCopy = Pick<Store, 'name' | 'stream'>;

export interface SegmentWithCopies {
  readonly segment: StoredSegment;
  /** In the order of the stores. */
  readonly copies: readonly SegmentCopy[];
  /** The first of them, if its bytes are in memory. */
  readonly inMemory?: SegmentCopy | undefined;
}

/** Yields the segments in order. Only first copies are fetched, and a failure is thrown only when that copy is read. */
export function prefetchSegments(
  segments: readonly StoredSegment[],
  { stores, signal }: { readonly stores: readonly Store[]; readonly signal: AbortSignal },
): AsyncGenerator<SegmentWithCopies, void> {
  // A larger segment is streamed, and the stream reads ahead itself. The reader of a single segment may need only its start.
  const maxBytes = segments.length > 1 ? readBudget().bytes / 4 : 0;
  async function prefetch(segment: StoredSegment, reading: AbortSignal): Promise<SegmentWithCopies> {
    const copies = stores.filter(({ name }) => segment.stores.includes(name));
    const [first, ...others] = copies;
    if (first === undefined || first.kind === 'local' || segment.bytes > maxBytes) return { segment, copies };
    const fetched = await first.get(segment.key, { signal: reading, maxLength: maxBytes }).catch(asError);
    const standIn = standInFor(first, fetched);
    return { segment, copies: [standIn, ...others], inMemory: fetched instanceof Error ? undefined : standIn };
  }
  return readAhead(segments, prefetch, { signal, bytesOf: ({ bytes }) => bytes });
}

function standInFor({ name }: Store, fetched: Buffer | Error): SegmentCopy {
  return {
    name,
    async *stream() {
      if (fetched instanceof Error) throw fetched;
      yield fetched;
    },
  };
}

/** A decoder holds plain frames beside the stored bytes, and has a context of its own. */
const DECODER_BYTES = 1 << 19;
const PLAIN_PER_STORED = 5;
const MIN_CONCURRENT_DECODERS = 4;

/** The share of the read budget that a segment takes while it is decoded beside others. */
export function decodingBytesOf({ bytes }: Pick<StoredSegment, 'bytes'>): number {
  const decoding = Math.min(DECODER_BYTES + PLAIN_PER_STORED * bytes, readBudget().bytes / MIN_CONCURRENT_DECODERS);
  return Math.max(bytes, decoding);
}
