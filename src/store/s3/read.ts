/** Reads objects sequentially, and resumes after a broken connection. */
import type { Readable } from 'node:stream';
import { GetObjectCommand, type GetObjectCommandOutput } from '@aws-sdk/client-s3';
import { asError, WardenError } from '../../errors.ts';
import { timeoutError } from '../../util/timeouts.ts';
import { missing, tooLong, tooShort } from '../object-errors.ts';
import type { GetOptions } from '../types.ts';
import type { Bucket } from './bucket.ts';
import { CallFault, truncatedResponseError } from '../calls.ts';
import { diagnose } from './faults.ts';
import { gather, type Gathered } from '../read/gather.ts';

/** The failure count is reset after this many bytes, so that a long read succeeds on an unreliable link. */
const RESET_FAILURES_AFTER_BYTES = 1 << 20;

interface ReadState {
  readonly key: string;
  readonly version: string | undefined;
  /** Next byte to read. */
  at: number;
  /** The exclusive end of the requested bytes. Without a range, it is undefined until the first response. */
  end: number | undefined;
  /** The ETag of the first response. All bytes must come from the same object. */
  etag: string | undefined;
}

/** @throws WardenError `object-missing`, `verification-failed`, `refused` above `maxLength` */
export async function* readObject(bucket: Bucket, key: string, options: GetOptions): AsyncGenerator<Buffer> {
  const { range, version, maxLength = Infinity } = options;
  const start = range?.offset ?? 0;
  const state: ReadState = { key, version, at: start, end: range === undefined ? undefined : start + range.length, etag: undefined };
  bucket.object(key); // rejects an invalid key even for an empty range
  for (let failures = 0, from = start; state.end === undefined || state.at < state.end;) {
    const attempt = new AbortController();
    const signal = AbortSignal.any([options.signal, attempt.signal]);
    try {
      const response = await request(bucket, state, signal);
      // The length is known before the body arrives, without a HEAD for every manifest.
      const length = (state.end ?? 0) - start;
      if (length > maxLength) throw tooLong(bucket.location, key, length, maxLength);
      yield* readBody(bucket, state, response, attempt);
    } catch (error) {
      if (options.signal.aborted) throw options.signal.reason;
      if (error instanceof WardenError) throw error;
      const diagnosis = diagnose(attempt.signal.aborted ? attempt.signal.reason : error);
      if (state.at - from >= RESET_FAILURES_AFTER_BYTES) failures = 0;
      from = state.at;
      failures++;
      if (diagnosis.fault !== 'transient' || failures > bucket.retries) throw bucket.errorOf(diagnosis, `GET of ${key}`, failures, error);
      await bucket.backOff(failures, diagnosis, options.signal);
    } finally {
      attempt.abort(); // closes the connection if the reader stops early
    }
  }
}

/** Requests the missing bytes, and checks that the response contains them. */
async function request(bucket: Bucket, state: ReadState, signal: AbortSignal): Promise<GetObjectCommandOutput> {
  const { location } = bucket;
  const { key, version, at, end, etag } = state;
  const isWhole = at === 0 && end === undefined;
  const input = {
    ...bucket.toUse(key),
    ...(version === undefined ? {} : { VersionId: version }),
    ...(isWhole ? {} : { Range: `bytes=${at}-${end === undefined ? '' : end - 1}` }),
    ...(etag === undefined ? {} : { IfMatch: etag }),
  };
  let response: GetObjectCommandOutput;
  try {
    // The deadline of the call must not abort the body, which arrives later.
    response = await bucket.call(
      `GET of ${version === undefined ? '' : 'a version of '}${key}`,
      (send) => send(new GetObjectCommand(input), signal),
      {
        signal,
        expects: ['missing', 'range', 'changed'],
        isListed: version === undefined ? (inner) => bucket.isListed(key, inner) : undefined,
      },
    );
  } catch (error) {
    if (!(error instanceof CallFault)) throw error;
    const { diagnosis, cause } = error;
    if (diagnosis.fault === 'missing') throw missing(location, key, cause);
    if (diagnosis.fault === 'range') throw tooShort(location, key, at, end ?? at);
    throw new WardenError('verification-failed', `${location}: ${key} was replaced while it was being read`, { cause });
  }
  state.etag ??= response.ETag;
  if (isWhole) {
    if (response.ContentLength === undefined)
      throw new WardenError('store-misbehaves', `${location}: the response to GET of ${key} has no length`);
    state.end = response.ContentLength;
    return response;
  }
  const [, first, last] = /^bytes (\d+)-(\d+)\/(?:\d+|\*)$/.exec(response.ContentRange ?? '') ?? [];
  if (Number(first) !== at) {
    throw new WardenError(
      'store-misbehaves',
      `${location}: GET of ${key} from byte ${at} returned ${response.ContentRange ?? 'the entire object'}`,
    );
  }
  if (end !== undefined && Number(last) + 1 < end) throw tooShort(location, key, Number(last) + 1, end);
  return response;
}

async function* readBody(
  bucket: Bucket,
  state: ReadState,
  response: GetObjectCommandOutput,
  attempt: AbortController,
): AsyncGenerator<Buffer> {
  const end = state.end ?? 0;
  const next = watchProgress(bucket, attempt, gather(response.Body as Readable, end - state.at));
  for (let block = await next(); block !== undefined; block = await next()) {
    if (block.length > end - state.at)
      throw new WardenError('store-misbehaves', `${bucket.location}: the response to GET of ${state.key} is longer than requested`);
    state.at += block.length;
    yield block;
  }
  if (state.at < end) throw truncatedResponseError(end - state.at);
}

/**
 * Returns a function that yields the next block. It aborts the attempt if the rate stays below `minRate` for a full
 * request timeout. The caller's own time between two blocks does not count.
 */
function watchProgress(bucket: Bucket, attempt: AbortController, gathered: Gathered): () => Promise<Buffer | undefined> {
  const { requestTimeoutMs } = bucket;
  const wanted = (bucket.tuning.minRate * requestTimeoutMs) / 1000;
  let waited = 0;
  /** Bytes received when `waited` was 0. */
  let before = 0;
  return async () => {
    let start = performance.now();
    let timer: NodeJS.Timeout;
    function scheduleRateCheck(ms: number): void {
      timer = setTimeout(() => {
        if (gathered.received - before < wanted) attempt.abort(timeoutError(requestTimeoutMs));
        else startWindow();
      }, ms);
    }
    function startWindow(): void {
      start = performance.now();
      waited = 0;
      before = gathered.received;
      scheduleRateCheck(requestTimeoutMs);
    }
    scheduleRateCheck(Math.max(0, requestTimeoutMs - waited));
    try {
      const block = await gathered.next();
      waited += performance.now() - start;
      if (gathered.received - before >= wanted) {
        waited = 0;
        before = gathered.received;
      }
      return block;
    } catch (error) {
      throw attempt.signal.aborted ? asError(attempt.signal.reason) : error;
    } finally {
      clearTimeout(timer!);
    }
  };
}
