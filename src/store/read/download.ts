/** Reads an object or a range over one connection, and resumes when it breaks. */
import { finished, type Readable } from 'node:stream';
import { awaitStore } from '../../disk/awaited-stores.ts';
import { WardenError } from '../../errors.ts';
import { MAX_TIMER_MS, timeoutError } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import { CallFault, type Calls, type CallSettings, truncatedResponseError } from '../calls.ts';
import type { Diagnosis, Fault } from '../faults.ts';
import { validKey } from '../keys.ts';
import type { Slot } from '../limiter.ts';
import { deletedMeanwhile, missing, replaced, tooLong, tooShort } from '../object-errors.ts';
import { release } from '../release-buffer.ts';
import type { GetOptions, Range } from '../types.ts';

/** The failure count is reset after this many bytes, so that a long read succeeds on an unreliable link. */
const RESET_FAILURES_AFTER_BYTES = 1 << 20;

export class Download {
  readonly #source: ObjectSource;
  readonly #key: string;
  readonly #options: GetOptions;
  /** The next byte to read. */
  at: number;
  /** The exclusive end of the requested bytes. Without a range, it is undefined until the first response. */
  end: number | undefined;
  /** All bytes must come from the object with this ETag. By default, it is that of the first response. */
  etag: string | undefined;

  /** @throws WardenError `refused` for an invalid key */
  constructor(source: ObjectSource, key: string, options: GetOptions, etag?: string) {
    const { range } = options;
    this.#source = source;
    this.#key = validKey(key);
    this.#options = options;
    this.at = range?.offset ?? 0;
    this.end = range === undefined ? undefined : range.offset + range.length;
    this.etag = etag;
  }

  /** Reads all blocks into memory. */
  collect(): Promise<Buffer[]> {
    return this.#source.reads.withSlot((slot) => Array.fromAsync(this.blocks(slot)));
  }

  /** @throws WardenError `object-missing`, `verification-failed`, `refused` above `maxLength` */
  async *blocks(slot: Slot): AsyncGenerator<Buffer, void> {
    const source = this.#source;
    const { signal } = this.#options;
    signal.throwIfAborted();
    let failures = 0;
    while (this.end === undefined || this.at < this.end) {
      const from = this.at;
      try {
        yield* this.#attempt(slot);
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof WardenError) throw error;
        const diagnosis = source.diagnose(error);
        if (this.at - from >= RESET_FAILURES_AFTER_BYTES) failures = 0;
        const isExcused = slot.fail(diagnosis);
        if (!isExcused) failures += 1;
        const mayRetry = diagnosis.fault === 'transient' && failures <= source.retries;
        if (!mayRetry) throw source.errorOf(diagnosis, `GET of ${this.#key}`, failures, error);
        await source.backOff(failures, diagnosis, signal);
      }
    }
  }

  async *#attempt(slot: Slot): AsyncGenerator<Buffer, void> {
    const { location } = this.#source;
    const { signal, maxLength = Infinity, onResponse } = this.#options;
    const response = await this.#request(slot);
    try {
      const end = this.#checkResponse(response);
      this.end = end;
      this.etag ??= response.etag;
      // The length is known before the body arrives, without a HEAD for every manifest.
      if (end - this.at > maxLength) throw tooLong(location, this.#key, end - this.at, maxLength);
      if (onResponse !== undefined) response.body.on('data', () => onResponse());
      for await (const block of readBody(this.#source, response.body, end - this.at, signal)) {
        if (block.length > end - this.at) throw this.#misbehaves(`the response to GET of ${this.#key} is longer than requested`);
        this.at += block.length;
        yield block;
      }
      if (this.at < end) throw truncatedResponseError(end - this.at);
    } finally {
      response.body.destroy(); // closes the connection unless the body is complete
    }
  }

  /** Requests the missing bytes. */
  async #request(slot: Slot): Promise<GetResponse> {
    const source = this.#source;
    const key = this.#key;
    const { at, end, etag } = this;
    const { signal, version } = this.#options;
    const range = end === undefined ? undefined : { offset: at, length: end - at };
    const isListed = version === undefined ? (inner: AbortSignal) => source.isListed(key, inner) : undefined;
    const ifMatch = isStrongEtag(etag) ? etag : undefined;
    // Without a condition of ours, a 412 comes from a policy, and says nothing about the object.
    const expects: readonly Fault[] = ifMatch === undefined ? ['missing', 'range'] : ['missing', 'range', 'changed'];
    try {
      return await source.request({ key, version, range, ifMatch }, { signal, slot, isListed, expects });
    } catch (error) {
      if (!(error instanceof CallFault)) throw error;
      const { diagnosis, cause } = error;
      const hasExisted = etag !== undefined;
      if (diagnosis.fault === 'missing' && !hasExisted) throw missing(source.location, key, cause);
      if (diagnosis.fault === 'range') throw tooShort(source.location, key, at, end ?? at);
      // Some servers also fail If-Match when the object no longer exists. A pruned backup must not look damaged.
      const isDeleted = diagnosis.fault === 'missing' || (await isListed?.(signal)) === false;
      throw isDeleted ? deletedMeanwhile(source.location, key, cause) : replaced(source.location, key, cause);
    }
  }

  /** Checks that the response contains the missing bytes. @returns their end */
  #checkResponse({ etag, contentLength, contentRange }: GetResponse): number {
    const { location } = this.#source;
    const key = this.#key;
    // Some servers ignore If-Match.
    const isOtherObject = etag !== undefined && this.etag !== undefined && opaqueTagOf(etag) !== opaqueTagOf(this.etag);
    if (isOtherObject) throw replaced(location, key);
    if (this.end === undefined) {
      if (contentLength === undefined) throw this.#misbehaves(`the response to GET of ${key} has no length`);
      return contentLength;
    }
    // A server may send the entire object if the range covers it.
    const isEntireObject = contentRange === undefined && this.at === 0 && contentLength === this.end;
    if (isEntireObject) return this.end;
    const [, first, last] = /^bytes (\d+)-(\d+)\/(?:\d+|\*)$/.exec(contentRange ?? '') ?? [];
    if (Number(first) !== this.at)
      throw this.#misbehaves(`GET of ${key} from byte ${this.at} returned ${contentRange ?? 'the entire object'}`);
    if (Number(last) + 1 < this.end) throw tooShort(location, key, Number(last) + 1, this.end);
    return this.end;
  }

  #misbehaves(how: string): WardenError {
    return new WardenError('store-misbehaves', `${this.#source.location}: ${how}`);
  }
}

/** A weak ETag never satisfies If-Match (RFC 9110, 13.1.1). It can only be compared with that of the response. */
export function isStrongEtag(etag: string | undefined): boolean {
  return etag !== undefined && etag !== '' && !etag.startsWith('W/');
}

/** A proxy may mark an ETag as weak, or quote it, in some responses only. */
function opaqueTagOf(etag: string): string {
  return etag.replaceAll(/^W\/|"/g, '');
}

type Link = Pick<Calls, 'name' | 'reads' | 'requestTimeoutMs' | 'tuning'>;

/**
 * Yields blocks that belong to the caller, who also destroys the body.
 * @param length the expected length
 */
async function* readBody(link: Link, body: Readable, length: number, signal: AbortSignal): AsyncGenerator<Buffer> {
  // This listener comes first, because `gather` frees the chunks.
  body.on('data', (chunk: Buffer) => (link.reads.receivedBytes += chunk.length));
  let isStalled = false;
  const waitForBlock = watchProgress(link, gather(body, length), signal, () => {
    isStalled = true;
    body.destroy(); // the bytes so far are still delivered, so that the next attempt starts after them
  });
  const next = (): Promise<Buffer | undefined> => awaitStore(link.name, waitForBlock());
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

// Collects a response body into blocks of 1 MiB. Over TLS it arrives in chunks of 4 to 16 KiB, and each chunk costs
// time in every later stage: 2 CPU seconds for 400 MiB in 4 KiB chunks.

const BLOCK = 1 << 20;

/** Larger chunks are used as blocks directly, without a copy. */
const LARGE_CHUNK_BYTES = 1 << 18;

/** Number of full blocks that may wait for the reader. */
const READ_AHEAD_BLOCKS = 2;

interface Gathered {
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

export interface GetRequest {
  readonly key: string;
  readonly version: string | undefined;
  /** Undefined for the entire object. */
  readonly range: Range | undefined;
  readonly ifMatch: string | undefined;
}

export interface GetResponse {
  readonly body: Readable;
  readonly etag: string | undefined;
  readonly contentLength: number | undefined;
  readonly contentRange: string | undefined;
}

export interface ObjectSource extends Omit<Calls, 'call'> {
  /** Calls the store. The signal and the deadline apply until the headers have arrived. */
  request(request: GetRequest, settings: CallSettings): Promise<GetResponse>;
  isListed(key: string, signal: AbortSignal): Promise<boolean>;
  /** Classifies an error of a body. */
  diagnose(error: unknown): Diagnosis;
}
