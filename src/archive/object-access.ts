/** Random access to the stored bytes of an object, with few round trips. */
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { Store } from '../store/types.ts';
import { checkedAccess, outOfFile } from './file-access.ts';

/** Two adjacent reads are usual in a lookup, because a page may span two frames. More of them mean a scan. */
const READS_BEFORE_SCAN = 2;
const MAX_SCAN_AHEAD_BYTES = 4 << 20;

interface Extent {
  readonly offset: number;
  readonly bytes: Buffer;
}

/** @param signal applies to reads that pass no signal of their own */
export function objectAccess(store: Store, key: string, size: number, signal: AbortSignal): RandomAccess {
  const ranges = checkedAccess(key, size, async (offset, length, readSignal) => {
    const bytes = await store.get(key, { signal: readSignal ?? signal, range: { offset, length } });
    if (bytes.length !== length) throw outOfFile(key, offset + bytes.length, offset, length); // a shorter object has replaced it
    return bytes;
  });
  return store.kind === 'local' ? ranges : checkedAccess(key, size, scanningReader(ranges));
}

/** While each read continues the one before, a request also fetches as many further bytes as the scan has covered. */
function scanningReader(inner: RandomAccess): RandomAccess['read'] {
  let scan = { start: 0, end: 0, reads: 0 };
  let ahead: Extent | undefined;
  let inFlight = 0;
  const fetch: RandomAccess['read'] = (...range) => {
    inFlight += 1;
    return inner.read(...range).finally(() => (inFlight -= 1));
  };
  return async (offset, length, signal) => {
    const end = offset + length;
    // Encrypted reads overlap by a chunk.
    const isAdjacent = offset >= scan.start && offset <= scan.end && end > scan.end;
    // A caller with concurrent reads already reads ahead.
    const continuesScan = isAdjacent && inFlight === 0;
    scan = continuesScan ? { start: scan.start, end, reads: scan.reads + 1 } : { start: offset, end, reads: 1 };
    const known = ahead && copyFrom(ahead, offset, length);
    if (known !== undefined) return known;
    if (scan.reads <= READS_BEFORE_SCAN) return fetch(offset, length, signal);
    const extraBytes = Math.min(end - scan.start, MAX_SCAN_AHEAD_BYTES, inner.size - end);
    const bytes = await fetch(offset, length + extraBytes, signal);
    ahead = { offset, bytes };
    return Buffer.from(bytes.subarray(0, length));
  };
}

/** Fetches the start and the end of an object in one round trip, and serves later reads of them from memory. */
export async function prefetchEnds(
  inner: RandomAccess,
  { head, tail }: { readonly head: number; readonly tail: number },
): Promise<RandomAccess> {
  const { size } = inner;
  const fetch = async (offset: number, length: number): Promise<Extent> => ({ offset, bytes: await inner.read(offset, length) });
  const ends = await Promise.all(size <= head + tail ? [fetch(0, size)] : [fetch(0, head), fetch(size - tail, tail)]);
  return {
    size,
    async read(offset, length, signal) {
      for (const extent of ends) {
        const known = copyFrom(extent, offset, length);
        if (known !== undefined) return known;
      }
      return inner.read(offset, length, signal);
    },
  };
}

/** Returns a copy, because some readers free their buffers. Undefined if the extent lacks any of the bytes. */
function copyFrom(extent: Extent, offset: number, length: number): Buffer | undefined {
  const start = offset - extent.offset;
  const isInside = start >= 0 && length >= 0 && start + length <= extent.bytes.length;
  return isInside ? Buffer.from(extent.bytes.subarray(start, start + length)) : undefined;
}
