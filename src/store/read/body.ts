/** Reads a response body, and gives up when it stalls. */
import type { Readable } from 'node:stream';
import { MAX_TIMER_MS, timeoutError } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import type { Calls } from '../calls.ts';
import { gather, type Gathered } from './gather.ts';

type Link = Pick<Calls, 'reads' | 'requestTimeoutMs' | 'tuning'>;

/**
 * Yields blocks that belong to the caller, who also destroys the body.
 * @param length the expected length
 */
export async function* readBody(link: Link, body: Readable, length: number, signal: AbortSignal): AsyncGenerator<Buffer> {
  // This listener comes first, because `gather` frees the chunks.
  body.on('data', (chunk: Buffer) => (link.reads.receivedBytes += chunk.length));
  let isStalled = false;
  const next = watchProgress(link, gather(body, length), signal, () => {
    isStalled = true;
    body.destroy(); // the bytes so far are still delivered, so that the next attempt starts after them
  });
  try {
    for (let block = await next(); block !== undefined; block = await next()) yield block;
  } catch (error) {
    throw isStalled ? timeoutError(link.requestTimeoutMs) : error;
  }
}

/**
 * Returns a function that waits for the next block. The body has stalled if, for a full request timeout, it gets nothing
 * or all reads together stay below `minRate`: concurrent reads share the link. The caller's own time between two blocks
 * does not count.
 */
function watchProgress(link: Link, gathered: Gathered, signal: AbortSignal, onStall: () => void): () => Promise<Buffer | undefined> {
  const { reads, requestTimeoutMs, tuning } = link;
  const wantedBytes = (tuning.minRate * requestTimeoutMs) / 1000;
  const startWindow = () => ({ ownBytes: gathered.received, allBytes: reads.receivedBytes, waitedMs: 0 });
  let window = startWindow();
  const hasProgressed = (): boolean => gathered.received > window.ownBytes && reads.receivedBytes - window.allBytes >= wantedBytes;

  return async () => {
    const next = gathered.next();
    for (;;) {
      const startMs = performance.now();
      const windowEnd = Promise.withResolvers<'window-ended'>();
      const leftMs = Math.max(0, requestTimeoutMs - window.waitedMs);
      const timer = setTimeout(() => windowEnd.resolve('window-ended'), Math.min(leftMs, MAX_TIMER_MS));
      const outcome = await orAbort(Promise.race([next, windowEnd.promise]), signal).finally(() => clearTimeout(timer));
      window.waitedMs += performance.now() - startMs;
      if (hasProgressed()) window = startWindow();
      else if (outcome === 'window-ended') break;
      if (outcome !== 'window-ended') return outcome;
    }
    onStall();
    return orAbort(next, signal);
  };
}
