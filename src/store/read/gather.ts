/**
 * Collects a response body into blocks of 1 MiB. Over TLS it arrives in chunks of 4 to 16 KiB, and each chunk costs
 * time in every later stage: 2 CPU seconds for 400 MiB in 4 KiB chunks.
 */
import { finished, type Readable } from 'node:stream';
import { release } from '../release-buffer.ts';

const BLOCK = 1 << 20;

/** Larger chunks are used as blocks directly, without a copy. */
const LARGE_CHUNK_BYTES = 1 << 18;

/** Number of full blocks that may wait for the reader. */
const READ_AHEAD_BLOCKS = 2;

export interface Gathered {
  /** Bytes received so far. */
  readonly received: number;
  /** The next block, which belongs to the caller; undefined after the last one. */
  next(): Promise<Buffer | undefined>;
}

/** @param expected the length of the body. A longer body is still returned in full. */
export function gather(body: Readable, expected: number): Gathered {
  const ready: Buffer[] = [];
  let block: Buffer | undefined;
  let filled = 0;
  let received = 0;
  let end: { readonly error: Error | null | undefined } | undefined;
  let wake: (() => void) | undefined;

  function flushBlock(): void {
    if (block !== undefined) ready.push(filled === block.length ? block : block.subarray(0, filled));
    block = undefined;
    filled = 0;
  }

  function collect(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      block ??= Buffer.allocUnsafeSlow(Math.min(BLOCK, Math.max(expected - received, chunk.length - at)));
      const copied = chunk.copy(block, filled, at);
      at += copied;
      filled += copied;
      received += copied;
      if (filled === block.length) flushBlock();
    }
    release(chunk); // thousands of chunks would hold 100 MiB until the next garbage collection
  }

  body.on('data', (chunk: Buffer) => {
    if (chunk.length >= LARGE_CHUNK_BYTES) {
      flushBlock();
      ready.push(chunk);
      received += chunk.length;
    } else collect(chunk);
    if (ready.length >= READ_AHEAD_BLOCKS) body.pause();
    if (ready.length > 0) wake?.();
  });
  // This also handles an error after the last `next`, which would otherwise crash the process.
  finished(body, { writable: false }, (error) => {
    flushBlock();
    end = { error };
    wake?.();
  });

  return {
    get received() {
      return received;
    },
    async next() {
      if (ready.length === 0 && end === undefined) await new Promise<void>((resolve) => (wake = resolve));
      wake = undefined;
      const next = ready.shift();
      if (body.isPaused()) body.resume();
      if (next === undefined && end?.error) throw end.error;
      return next;
    },
  };
}
