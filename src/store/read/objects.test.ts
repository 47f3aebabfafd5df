import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { seeded } from '../../../test/support/random.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../../test/support/stores/round-trips.ts';
import { listAwaitedStores } from '../../disk/awaited-stores.ts';
import { asError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { createCalls } from '../calls.ts';
import { isLate, withIdleTimeout, withIdleTimeouts } from '../idle-timeout.ts';
import { diagnose } from '../s3/faults.ts';
import { TUNING } from '../tuning.ts';
import { getObject, streamObject } from './objects.ts';
import type { GetRequest, GetResponse, ObjectSource } from './download.ts';

const { signal } = new AbortController();
const MIB = 1 << 20;
const RANGE_BYTES = 16 << 10;
const CONTENT = seeded(1).fill(Buffer.alloc(3 * MIB));
const SMALL = { signal, range: { offset: 0, length: 10 } };

type Respond = (request: GetRequest) => Promise<GetResponse>;

function sourceWith(respond: Respond, retries = 0): ObjectSource {
  const tuning = { ...TUNING, rangeBytes: RANGE_BYTES, initialBackoffMs: 1, maxBackoffMs: 1 };
  const calls = createCalls(
    { requestTimeoutMs: 30_000, retries, location: 's3://far', logger: silentLogger, tuning },
    { diagnose: (error) => diagnose(error), corrector: () => () => false, describeFault: () => ({}), route: () => undefined },
  );
  return {
    ...calls,
    diagnose,
    isListed: async () => true,
    request: (request, settings) => calls.call('GET', () => respond(request), settings),
  };
}

async function serve({ range }: GetRequest, changes: Partial<GetResponse> = {}): Promise<GetResponse> {
  const { offset = 0, length = CONTENT.length } = range ?? {};
  const end = offset + length;
  const body = new PassThrough();
  for (let at = offset; at < end; at += RANGE_BYTES) body.write(CONTENT.subarray(at, Math.min(end, at + RANGE_BYTES)));
  const contentRange = range && `bytes ${offset}-${end - 1}/${CONTENT.length}`;
  return { body: body.end(), etag: '"1"', contentLength: length, contentRange, ...changes };
}

function reject(name: string, httpStatusCode: number): Promise<never> {
  return Promise.reject(Object.assign(new Error(name), { name, $metadata: { httpStatusCode } }));
}

async function streamsContent(source: ObjectSource): Promise<boolean> {
  return Buffer.concat(await Array.fromAsync(streamObject(source, 'key', { signal }))).equals(CONTENT);
}

describe('a large object', () => {
  test('is read in over a hundred ranges, but few consecutive round trips', async () => {
    const trips = new RoundTrips();
    expect(await streamsContent(sourceWith((request) => trips.run(() => serve(request))))).toBe(true);
    expect(trips.requests).toBeGreaterThan(100);
    expect(trips.consecutive).toBeLessThanOrEqual(8);
  });

  test.each<[string, Respond]>([
    ['ignores ranges', (request) => serve({ ...request, range: undefined })],
    ['rejects ranges', (request) => (request.range === undefined ? serve(request) : reject('NotImplemented', 501))],
    ['matches no ETag', (request) => (request.ifMatch === undefined ? serve(request) : reject('PreconditionFailed', 412))],
  ])('is read from a store that %s', async (_, respond) => {
    expect(await streamsContent(sourceWith(respond))).toBe(true);
  });

  test.each([undefined, 'W/"1"'])('is read with one request if its ETag is %s', async (etag) => {
    const trips = new RoundTrips();
    expect(await streamsContent(sourceWith((request) => trips.run(() => serve(request, { etag }))))).toBe(true);
    expect(trips.requests).toBe(1);
  });

  test('is not mixed with its replacement, even if the store ignores If-Match', async () => {
    const source = sourceWith((request) => serve(request, (request.range?.offset ?? 0) > 2 * MIB ? { etag: '"2"' } : {}));
    await expect(streamsContent(source)).rejects.toMatchObject({ code: 'verification-failed' });
    expect(source.reads.active).toBe(0);
  });

  test('names its store as awaited if that falls silent in the middle', async () => {
    const body = new PassThrough();
    body.write(CONTENT.subarray(0, MIB));
    const reader = streamObject({ ...sourceWith((request) => serve(request, { body, etag: undefined })), name: 'silent' }, 'key', {
      signal,
    });
    await reader.next();
    expect(listAwaitedStores(0)).not.toContain('silent');
    const waiting = reader.next();
    await nextTurn();
    expect(listAwaitedStores(0)).toContain('silent');
    body.write(CONTENT.subarray(MIB, 2 * MIB));
    await waiting;
    await reader.return();
  });

  test.each(['get', 'stream'] as const)('is read by a report with %s over a link that takes 24 seconds for a block', async (method) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const body = new PassThrough();
    const source = sourceWith((request) => serve(request, { body, contentLength: MIB }));
    await withIdleTimeouts(async () => {
      const store = withIdleTimeout({
        ...memoryStore('far'),
        get: (key, options) => getObject(source, key, options),
        stream: (key, options) => streamObject(source, key, options),
      });
      const reading = method === 'get' ? store.get('key', { signal }) : Array.fromAsync(store.stream('key', { signal }));
      const failure = reading.then(() => undefined, asError);
      for (let at = 0; at < MIB; at += MIB / 8) {
        await vi.advanceTimersByTimeAsync(3_000);
        body.write(Buffer.alloc(MIB / 8));
      }
      body.end();
      expect(await failure).toBeUndefined();
      expect(isLate(store)).toBe(false);
    });
  });

  test('holds no slot while its reader pauses, and no connection after it stops', async () => {
    const body = new PassThrough();
    body.write(CONTENT.subarray(0, MIB));
    const source = sourceWith((request) => serve(request, { body }));
    const reader = streamObject(source, 'key', { signal });
    await reader.next();
    expect(source.reads.active).toBe(0);
    await reader.return();
    expect(body.destroyed).toBe(true);
  });
});

describe('a broken download with a weak ETag', () => {
  const resumingWith = (etag: string): ObjectSource =>
    sourceWith((request) => {
      if (request.ifMatch !== undefined) return reject('PreconditionFailed', 412);
      if (request.range !== undefined) return serve(request, { etag });
      return serve(request, { etag: 'W/"1"', body: new PassThrough().end(CONTENT.subarray(0, MIB)) });
    }, 1);

  test('resumes without If-Match', async () => {
    expect(await streamsContent(resumingWith('W/"1"'))).toBe(true);
  });

  test('still notices that the object was replaced', async () => {
    await expect(streamsContent(resumingWith('W/"2"'))).rejects.toMatchObject({ code: 'verification-failed' });
  });
});

describe.each([429, 503])('a gateway that responds with %i beyond a quota of requests', (status) => {
  /** Each rejection takes a second. */
  function gatewayOf(allowed: number, renewedAfterSeconds: number) {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const counts = { served: 0, seconds: 0 };
    const source = sourceWith((request) => {
      if (counts.served >= allowed && counts.seconds < renewedAfterSeconds) {
        counts.seconds += 1;
        vi.advanceTimersByTime(1_000);
        return reject('SlowDown', status);
      }
      counts.served += 1;
      return serve(request);
    });
    return { source, counts };
  }

  test('is waited for, and then serves the rest and each later object in one request', async () => {
    const { source, counts } = gatewayOf(30, 115);
    expect(await streamsContent(source)).toBe(true);
    expect(counts.served).toBe(31);
    expect(await streamsContent(source)).toBe(true);
    expect(counts.served).toBe(32);
  });

  test('is also waited for by the request after the download', async () => {
    const { source, counts } = gatewayOf(1_000, 115);
    await streamsContent(source);
    counts.served = 1_000;
    expect(await getObject(source, 'key', SMALL)).toHaveLength(10);
  });

  test('is given up after two minutes', async () => {
    const { source } = gatewayOf(30, 200);
    await expect(streamsContent(source)).rejects.toMatchObject({ code: 'store-unavailable' });
    expect(source.reads.active).toBe(0);
  });

  test('gets no additional retries if no range was read', async () => {
    await expect(streamsContent(gatewayOf(0, 1).source)).rejects.toMatchObject({ code: 'store-unavailable' });
  });
});

describe('concurrent reads', () => {
  test.each([1, 3, 20])('slow down for a store that allows %i at once, without using a retry', async (allowed) => {
    let active = 0;
    const source = sourceWith(async (request) => {
      if (active >= allowed) return reject('SlowDown', 503);
      active += 1;
      await nextTurn();
      active -= 1;
      return serve(request);
    });
    const bodies = await Promise.all(Array.from({ length: 300 }, () => getObject(source, 'key', SMALL)));
    expect(bodies.every((body) => body.equals(CONTENT.subarray(0, 10)))).toBe(true);
  });

  test('get no additional retries from a store that is down', async () => {
    const trips = new RoundTrips();
    const source = sourceWith(() => trips.run(() => reject('InternalError', 500)), 1);
    await Promise.allSettled(Array.from({ length: 20 }, () => getObject(source, 'key', SMALL)));
    expect(trips.requests).toBe(40);
  });

  test('that are aborted, in flight or in the queue, free their slots', async () => {
    const stop = new AbortController();
    const source = sourceWith((request) => serve(request, { body: new PassThrough() }));
    const reads = Promise.allSettled(Array.from({ length: 20 }, () => getObject(source, 'key', { signal: stop.signal })));
    await nextTurn();
    stop.abort();
    await reads;
    expect(source.reads.active).toBe(0);
  });

  test('do not time each other out on a link that is just fast enough for one', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const [count, seconds, bytesPerSecond] = [8, 100, 5_000];
    const bodies: PassThrough[] = [];
    const source = sourceWith((request) => {
      const body = new PassThrough();
      bodies.push(body);
      return serve(request, { body });
    });
    const range = { offset: 0, length: seconds * bytesPerSecond };
    const reads = Promise.all(Array.from({ length: count }, () => getObject(source, 'key', { signal, range })));
    await nextTurn();
    for (let second = 0; second < seconds; second += 1) {
      for (const body of bodies) body.write(Buffer.alloc(bytesPerSecond));
      await vi.advanceTimersByTimeAsync(1_000);
    }
    for (const body of bodies) body.end();
    await reads;
    expect(bodies).toHaveLength(count);
  });
});
