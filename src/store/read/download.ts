/** Reads an object or a range over one connection, and resumes when it breaks. */
import { WardenError } from '../../errors.ts';
import { CallFault, truncatedResponseError } from '../calls.ts';
import type { Fault } from '../faults.ts';
import { validKey } from '../keys.ts';
import { deletedMeanwhile, missing, replaced, tooLong, tooShort } from '../object-errors.ts';
import type { GetOptions } from '../types.ts';
import { readBody } from './body.ts';
import type { Slot } from '../limiter.ts';
import type { GetResponse, ObjectSource } from './source.ts';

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
    const { signal, maxLength = Infinity } = this.#options;
    const response = await this.#request(slot);
    try {
      const end = this.#checkResponse(response);
      this.end = end;
      this.etag ??= response.etag;
      // The length is known before the body arrives, without a HEAD for every manifest.
      if (end - this.at > maxLength) throw tooLong(location, this.#key, end - this.at, maxLength);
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
