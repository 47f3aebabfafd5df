/** Implements `get` and `stream` for S3, Google and Azure. */
import { asError } from '../../errors.ts';
import type { GetOptions, Range, StoreReadOptions } from '../types.ts';
import { Download, isStrongEtag, type ObjectSource } from './download.ts';
import { Slot } from '../limiter.ts';
import { readAhead } from './read-ahead.ts';

/** Fewer ranges do not make up for their new connections. */
const MIN_RANGES = 3;
/** Below this many bytes per second, the link is the limit. Ranges would share it, and show no progress for minutes. */
const MIN_RATE_FOR_RANGES = 128 << 10;

export async function getObject(source: ObjectSource, key: string, options: GetOptions): Promise<Buffer> {
  const blocks = await new Download(source, key, options).collect();
  return blocks.length === 1 ? blocks[0]! : Buffer.concat(blocks);
}

/**
 * Starts with one plain GET, which shows the size and the ETag, and reads the rest of a large object in concurrent
 * ranges. That GET stays open until the first range has arrived, and continues if the store does not serve ranges.
 * If the store throttles them, one more GET reads the rest.
 */
export async function* streamObject(source: ObjectSource, key: string, options: StoreReadOptions): AsyncGenerator<Buffer, void> {
  const { signal, range, version, onResponse } = options;
  const { quota } = source;
  const download = new Download(source, key, { signal, range, version, onResponse });
  const plain = streamPlain(source, download);
  try {
    const ranges = yield* readUntilRangesPay(plain, download, source.tuning.rangeBytes);
    if (ranges.length === 0) return;
    const downloadOf = (part: Range, reading: AbortSignal): Download =>
      new Download(source, key, { signal: reading, range: part, version, onResponse }, download.etag);
    const readRange = (part: Range, reading: AbortSignal): Promise<Buffer[]> => {
      quota.recordRange();
      return downloadOf(part, reading).collect();
    };
    const untilThrottled = AbortSignal.any([signal, quota.exhausted]);
    let delivered = 0;
    try {
      for await (const blocks of readAhead(ranges, readRange, { signal: untilThrottled, bytesOf: ({ length }) => length })) {
        if (delivered === 0) await plain.return();
        delivered += 1;
        yield* blocks;
      }
    } catch (error) {
      signal.throwIfAborted();
      const isPlainOpen = delivered === 0;
      if (!isPlainOpen && !quota.exhausted.aborted) throw error;
      source.logger.debug({ key, error: asError(error) }, 'cannot read ranges; continuing over one connection');
      yield* isPlainOpen ? plain : streamPlain(source, downloadOf(joinedRangeOf(ranges.slice(delivered)), signal));
    }
  } finally {
    await plain.return();
  }
}

/** Gives up its slot with the first block, because the caller may wait for another read before it takes the next one. */
async function* streamPlain(source: ObjectSource, download: Download): AsyncGenerator<Buffer, void> {
  const slot = new Slot(source.reads);
  try {
    for await (const block of download.blocks(slot)) {
      slot.succeed();
      yield block;
    }
  } finally {
    slot.release();
  }
}

/** Leaves `plain` open. @returns the ranges that remain to be read, or none at the end of the object */
async function* readUntilRangesPay(
  plain: AsyncIterator<Buffer, void>,
  download: Download,
  rangeBytes: number,
): AsyncGenerator<Buffer, Range[]> {
  const start = download.at;
  const startMs = performance.now();
  for (let next = await plain.next(); next.done !== true; next = await plain.next()) {
    const rate = ((download.at - start) * 1000) / (performance.now() - startMs);
    yield next.value;
    const { at, end = at, etag } = download;
    // Only a strong ETag can tie several requests to one version of the object.
    const hasStrongEtag = isStrongEtag(etag);
    const isLarge = end - at >= MIN_RANGES * rangeBytes;
    if (hasStrongEtag && isLarge && rate >= MIN_RATE_FOR_RANGES) return rangesOf(at, end, rangeBytes);
  }
  return [];
}

function rangesOf(start: number, end: number, rangeBytes: number): Range[] {
  const ranges: Range[] = [];
  for (let offset = start; offset < end; offset += rangeBytes) ranges.push({ offset, length: Math.min(rangeBytes, end - offset) });
  return ranges;
}

function joinedRangeOf(adjacent: readonly Range[]): Range {
  return { offset: adjacent[0]?.offset ?? 0, length: adjacent.reduce((sum, { length }) => sum + length, 0) };
}
