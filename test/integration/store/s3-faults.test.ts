// @programs versitygw
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  AbortMultipartUploadCommand,
  CreateMultipartUploadCommand,
  ListMultipartUploadsCommand,
  PutObjectCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { S3StoreConfig } from '../../../src/config/types.ts';
import { openS3Store } from '../../../src/store/s3/store.ts';
import type { Tuning } from '../../../src/store/tuning.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { variants } from '../../../tools/programs.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { seeded } from '../../support/random.ts';
import { startS3FaultProxy, type FaultAction, type S3FaultProxy, type S3Operation } from '../../support/stores/s3-fault-proxy.ts';
import { createSpool, completeSpool } from './test-spool.ts';

const BUCKET = 'faults';
const PART = 5 * 1024 * 1024;
/** An upload of this size takes two parts. */
const LARGE = PART + 1_000_000;
const { signal } = new AbortController();
const content = seeded(7).fill(Buffer.alloc(LARGE));
const small = seeded(8).fill(Buffer.alloc(100_000));

/** For calls that get no response. No other test waits for a timeout. A busy host may stall for a second, so there are more retries. */
const SHORT_TIMEOUT = { requestTimeoutMs: 1_000, retries: 9 };

let gateway: Gateway;
let proxy: S3FaultProxy;
let scratch: string;
let store: Store;
let count = 0;

function open(changes: Partial<S3StoreConfig> = {}, tuning: Partial<Tuning> = {}, { url } = proxy): Store {
  const config = gateway.storeConfig(BUCKET, 'backups', { endpoint: url, retries: 3, requestTimeoutMs: 10_000, ...changes });
  return openS3Store(config, {
    logger: silentLogger,
    tuning: { partBytes: PART, initialBackoffMs: 1, maxBackoffMs: 5, minRate: 1 << 20, cleanupTimeoutMs: 2_000, ...tuning },
  });
}

const spool = (bytes: Buffer = content): ReturnType<typeof completeSpool> => completeSpool(join(scratch, `spool-${count++}`), bytes);
const upload = (key: string): Promise<unknown> => store.upload(key, spool(), { signal });
const newKey = (): string => `prod/${count++}`;

async function collect(key: string, from = store): Promise<Buffer> {
  const blocks: Buffer[] = [];
  for await (const block of from.stream(key, { signal })) blocks.push(block);
  return Buffer.concat(blocks);
}

async function names(prefix: string, from = store): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of from.list(prefix, { signal })) keys.push(key);
  return keys;
}

async function unfinished(): Promise<number> {
  const { Uploads } = await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
  return Uploads?.length ?? 0;
}

beforeAll(async () => {
  gateway = await startGateway();
  await gateway.createBucket(BUCKET);
  proxy = await startS3FaultProxy(gateway.endpoint);
  scratch = mkdtempSync(join(tmpdir(), 'spools-'));
  store = open();
  await store.upload('fixed/large', spool(), { signal });
});
afterAll(async () => {
  await store?.close();
  await proxy?.close();
  await gateway?.stop();
  rmSync(scratch, { recursive: true, force: true });
});
beforeEach(() => proxy.clear());

/** For each S3 operation, a function that triggers it and checks the result. */
const OPERATIONS: Partial<Record<S3Operation, (store: Store) => Promise<void>>> = {
  async PutObject(store) {
    const key = newKey();
    expect(await store.put(key, small, { signal })).toMatchObject({ confirmed: 'checksum' });
    expect((await collect(key, store)).equals(small)).toBe(true);
  },
  Create: large,
  UploadPart: large,
  Complete: large,
  async Get(store) {
    expect((await collect('fixed/large', store)).equals(content)).toBe(true);
  },
  async Head(store) {
    expect(await store.head('fixed/large', { signal })).toMatchObject({ size: LARGE });
  },
  async List(store) {
    expect(await names('fixed/', store)).toEqual(['fixed/large']);
  },
  async Delete(store) {
    const key = newKey();
    await store.put(key, small, { signal });
    expect(await store.delete(key, { signal })).toEqual({ outcome: 'deleted' });
    expect(await store.head(key, { signal })).toBeUndefined();
  },
};

async function large(to = store): Promise<void> {
  const key = newKey();
  expect(await to.upload(key, spool(), { signal })).toMatchObject({ size: LARGE, confirmed: 'checksum' });
  expect((await collect(key, to)).equals(content)).toBe(true);
}

const TRANSIENT_ERRORS: readonly { status: number; code: string }[] = [
  { status: 500, code: 'InternalError' },
  { status: 502, code: 'BadGateway' },
  { status: 503, code: 'SlowDown' },
  { status: 429, code: 'TooManyRequests' },
  { status: 408, code: 'RequestTimeout' },
  { status: 409, code: 'OperationAborted' },
  { status: 499, code: 'ClientClosedRequest' },
];

describe.each(Object.keys(OPERATIONS) as S3Operation[])('%s', (verb) => {
  const inFlight = verb === 'UploadPart' ? 2 : 1;

  // One function classifies the responses of all operations.
  const responses = ['Create', 'UploadPart', 'Complete', 'Get'].includes(verb)
    ? variants(TRANSIENT_ERRORS.slice(0, 2), TRANSIENT_ERRORS.slice(2))
    : TRANSIENT_ERRORS;

  test.each(responses)('$status $code is retried, and the result is correct', async (action) => {
    const [before, after] = [proxy.fail({ verb, action }), proxy.fail({ verb, action: { ...action, after: true } })];
    await OPERATIONS[verb]!(store);
    expect([before.hits, after.hits]).toEqual([1, 1]);
  });

  test.each(['reset-before', 'reset-after'] as const)('%s is retried, and the result is correct', async (action) => {
    const rule = proxy.fail({ verb, action });
    await OPERATIONS[verb]!(store);
    expect(rule.hits).toBe(1);
  });

  test('403 is reported as denied and not retried', async () => {
    const rule = proxy.fail({ verb, times: 99, action: { status: 403, code: 'AllAccessDisabled' } });
    await expect(OPERATIONS[verb]!(store)).rejects.toMatchObject({ code: 'store-denied' });
    expect(rule.hits).toBeLessThanOrEqual(inFlight);
  });

  test('a permanent outage causes an error that reports the number of attempts', async () => {
    const rule = proxy.fail({ verb, times: 99, action: { status: 503, code: 'SlowDown', message: 'Please reduce your request rate.' } });
    await expect(OPERATIONS[verb]!(store)).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(/failed 4 times, last with .*503/),
    });
    expect(rule.hits).toBeGreaterThanOrEqual(4);
    expect(rule.hits).toBeLessThanOrEqual(4 * inFlight);
    proxy.clear();
    expect(await unfinished()).toBe(0);
  });
});

describe('a timeout', () => {
  // A busy server may create an upload after the client has given up on the request. Later tests count the uploads.
  afterAll(async () => {
    const { Uploads = [] } = await gateway.client.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
    await Promise.all(
      Uploads.map(({ Key, UploadId }) => gateway.client.send(new AbortMultipartUploadCommand({ Bucket: BUCKET, Key, UploadId }))),
    );
  });

  test.concurrent.each(['PutObject', 'UploadPart'] as const)('a stalled %s is sent again early, without using a retry', async (verb) => {
    await using own = await startS3FaultProxy(gateway.endpoint);
    const patient = open({ requestTimeoutMs: 10_000, retries: 0 }, { minRate: 100 }, own);
    const rule = own.fail({ verb, action: 'stall' });
    await OPERATIONS[verb]!(patient);
    await patient.close();
    expect(rule.hits).toBe(1);
  });

  // These tests wait for timeouts, so they run concurrently, each with its own proxy.
  describe.concurrent.each(Object.keys(OPERATIONS) as S3Operation[])('%s without a response', (verb) => {
    test.each(['stall', 'stall-after'] as const)('%s is retried, and the result is correct', async (action) => {
      const own = await startS3FaultProxy(gateway.endpoint);
      const shortTimeoutStore = open({ ...SHORT_TIMEOUT, requestTimeoutMs: 3_000 }, {}, own);
      try {
        const rule = own.fail({ verb, action });
        await OPERATIONS[verb]!(shortTimeoutStore);
        expect(rule.hits).toBe(1);
      } finally {
        await shortTimeoutStore.close();
        await own.close();
      }
    });
  });
});

describe('completing an upload', () => {
  test('a 200 response with an error body is a failure, and is retried', async () => {
    const rule = proxy.fail({ verb: 'Complete', times: 2, action: { errorBody200: 'InternalError' } });
    await large();
    expect(rule.hits).toBe(2);
    expect(await unfinished()).toBe(0);
  });

  test('if every response has an error body, nothing is visible and nothing remains', async () => {
    proxy.fail({ verb: 'Complete', times: 99, action: { errorBody200: 'InternalError' } });
    const key = newKey();
    await expect(upload(key)).rejects.toMatchObject({ code: 'store-unavailable' });
    expect(await store.head(key, { signal })).toBeUndefined();
    expect(await unfinished()).toBe(0);
  });

  test.each(['reset-after', 'stall-after'] as const)(
    'a lost response (%s) is resolved by checking the object, without a retry',
    async (action) => {
      proxy.fail({ verb: 'Complete', action });
      // The timeout is long enough for the server to complete the upload.
      store = open({ ...SHORT_TIMEOUT, requestTimeoutMs: 3_000 });
      const before = proxy.count('Complete');
      await large();
      expect(proxy.count('Complete')).toBe(before + 1);
      store = open();
    },
  );

  describe('a 412 from a policy', () => {
    const action = { status: 412, code: 'PreconditionFailed', message: 'Requested encryption type is restricted' };
    const put = (key: string): Promise<unknown> => store.put(key, small, { signal });

    test.each([
      ['PutObject', put],
      ['Complete', upload],
    ] as const)('to %s is a rejection with the reason of the store, because the object does not exist', async (verb, write) => {
      proxy.fail({ verb, times: 99, action });
      await expect(write(newKey())).rejects.toMatchObject({ code: 'store-denied', message: expect.stringContaining(action.message) });
    });

    test('does not count as an existing object while that cannot be checked', async () => {
      proxy.fail({ verb: 'PutObject', action });
      proxy.fail({ verb: 'Head', times: 99, action: { status: 503, code: 'ServiceUnavailable' } });
      await expect(put(newKey())).rejects.toMatchObject({ code: 'store-unavailable' });
    });

    test('does not make an object that is read look damaged', async () => {
      const key = newKey();
      await put(key);
      proxy.fail({ verb: 'Get', times: 99, action });
      await expect(collect(key)).rejects.toMatchObject({ code: 'failed', message: expect.stringContaining(action.message) });
    });
  });

  test('an object that was written first is not replaced', async () => {
    const key = newKey();
    const accepted = Promise.withResolvers<void>();
    const done = store.upload(key, spool(), { signal, accepted: accepted.promise });
    done.catch(() => {});
    await store.put(key, small, { signal });
    accepted.resolve();
    await expect(done).rejects.toMatchObject({ code: 'object-exists' });
    expect((await collect(key)).equals(small)).toBe(true);
    expect(await unfinished()).toBe(0);
  });
});

describe('data in transit', () => {
  test.each(['UploadPart', 'PutObject'] as const)(
    'a byte flipped during an upload (%s) is detected by the server, and the data is resent',
    async (verb) => {
      const rule = proxy.fail({ verb, action: 'flip-byte' });
      await OPERATIONS[verb]!(store);
      expect(rule.hits).toBe(1);
    },
  );

  test.each([0.01, 0.5, 0.99])('a download that is cut off at %d resumes from there', async (share) => {
    store = open(SHORT_TIMEOUT);
    for (const action of [{ shortRead: Math.floor(LARGE * share) }, { stallAt: Math.floor(LARGE * share) }] as FaultAction[]) {
      const rule = proxy.fail({ verb: 'Get', action });
      // oxlint-disable-next-line no-await-in-loop -- one after the other
      expect((await collect('fixed/large')).equals(content)).toBe(true);
      expect(rule.hits).toBe(1);
      proxy.clear();
    }
    const from = proxy.requests.findLast(({ verb }) => verb === 'Get')?.headers.range;
    expect(Number(/^bytes=(\d+)-/.exec(from ?? '')?.[1])).toBeGreaterThan(0);
    store = open();
  });

  test.each<FaultAction>([{ shortRead: 50_000 }, 'reset-before', { status: 503, code: 'SlowDown' }])(
    'a download in ranges names one ETag in all of them, and survives %j',
    async (action) => {
      const before = proxy.requests.length;
      const rule = proxy.fail({ verb: 'Get', nth: 8, times: 3, action });
      expect((await collect('fixed/large', open({}, { rangeBytes: 200_000 }))).equals(content)).toBe(true);
      expect(rule.hits).toBe(3);
      const etags = proxy.requests.slice(before + 1).map(({ headers }) => headers['if-match']);
      expect([...new Set(etags)]).toEqual([expect.any(String)]);
    },
  );

  test('a download whose ranges are throttled beyond the retries reads the rest with one request', async () => {
    proxy.fail({ verb: 'Get', nth: 15, times: 40, action: { status: 429, code: 'TooManyRequests' } });
    expect((await collect('fixed/large', open({ retries: 0 }, { rangeBytes: 100_000 }))).equals(content)).toBe(true);
    const [, first, last] = /(\d+)-(\d+)/.exec(proxy.requests.at(-1)!.headers.range!)!;
    expect(Number(first)).toBeLessThan(LARGE - 1_000_000);
    expect(Number(last)).toBe(LARGE - 1);
  });

  test('a download that is always cut off at the same offset fails with an error', async () => {
    proxy.fail({ verb: 'Get', times: 99, action: { shortRead: 0 } });
    await expect(collect('fixed/large')).rejects.toMatchObject({ code: 'store-unavailable' });
  });

  test('a download at a few bytes per second times out instead of waiting indefinitely', async () => {
    store = open({ requestTimeoutMs: 1_000 });
    proxy.fail({ verb: 'Get', times: 99, action: { drip: 1 } });
    await expect(collect('fixed/large')).rejects.toMatchObject({ code: 'timeout' });
    store = open();
  });

  test('an upload at a few bytes per second times out, and leaves nothing', async () => {
    store = open({ retries: 1, requestTimeoutMs: 1_000 }, { minRate: 8 << 20 });
    proxy.fail({ verb: 'UploadPart', times: 99, action: { drip: 1 } });
    const key = newKey();
    await expect(upload(key)).rejects.toMatchObject({ code: 'timeout' });
    proxy.clear();
    store = open();
    expect(await store.head(key, { signal })).toBeUndefined();
    expect(await unfinished()).toBe(0);
  });

  test('a slow reader is not mistaken for a slow store', async () => {
    store = open(SHORT_TIMEOUT);
    const blocks: Buffer[] = [];
    for await (const block of store.stream('fixed/large', { signal })) {
      if (blocks.length === 1) await new Promise((resolve) => setTimeout(resolve, 1_500));
      blocks.push(block);
    }
    expect(Buffer.concat(blocks).equals(content)).toBe(true);
    store = open();
  });

  test('an object that was truncated, replaced during the read, or deleted is reported as such', async () => {
    const key = newKey();
    await store.upload(key, spool(), { signal });
    const raw = (Body: Buffer): Promise<unknown> =>
      gateway.client.send(new PutObjectCommand({ Bucket: BUCKET, Key: `backups/${key}`, Body }));
    const range = { offset: LARGE - 10, length: 10 };
    await raw(content.subarray(0, LARGE - 1));
    await expect(store.get(key, { signal, range })).rejects.toMatchObject({ code: 'verification-failed' });
    expect(await store.head(key, { signal })).toMatchObject({ size: LARGE - 1 });
    proxy.fail({ verb: 'Get', action: { shortRead: 1_000_000 } });
    const reader = store.stream(key, { signal })[Symbol.asyncIterator]();
    await reader.next();
    await raw(seeded(9).fill(Buffer.alloc(LARGE - 1)));
    const rest = (async (): Promise<void> => {
      while ((await reader.next()).done !== true);
    })();
    await expect(rest).rejects.toMatchObject({ code: 'verification-failed', message: expect.stringContaining('replaced') });
    await store.delete(key, { signal });
    await expect(store.get(key, { signal })).rejects.toMatchObject({ code: 'object-missing' });
  });
});

describe('an interrupted upload', () => {
  test.each([0, 1, 2])('is aborted on the server when a signal stops it after %i parts', async (parts) => {
    const stop = new AbortController();
    const key = newKey();
    let sent = 0;
    const growing = createSpool(join(scratch, `spool-${count++}`), 10 * PART);
    const done = store.upload(key, growing.source, {
      signal: stop.signal,
      onProgress: () => ++sent === parts && stop.abort(new Error('SIGTERM')),
    });
    growing.write(Buffer.alloc(3 * PART));
    if (parts === 0) stop.abort(new Error('SIGTERM'));
    await expect(done).rejects.toThrow('SIGTERM');
    growing.fail(new Error('stopped'));
    expect(await unfinished()).toBe(0);
    expect(await store.head(key, { signal })).toBeUndefined();
  });

  test('is aborted although the store does not list uploads', async () => {
    const denied = { times: 99, action: { status: 403, code: 'AccessDenied' } };
    proxy.fail({ verb: 'UploadPart', ...denied });
    proxy.fail({ verb: 'ListUploads', ...denied });
    await expect(upload(newKey())).rejects.toMatchObject({ code: 'store-denied' });
    expect(await unfinished()).toBe(0);
  });

  test('gives up within a time bound if the store does not respond to the abort either', async () => {
    store = open({ requestTimeoutMs: 3_600_000 }, { cleanupTimeoutMs: 300 });
    proxy.fail({ verb: 'UploadPart', times: 99, action: { status: 403, code: 'AccessDenied' } });
    proxy.fail({ verb: 'Abort', times: 99, action: 'stall' });
    await expect(upload('prod/20261122T100000123Z-k3f9qa.db.zst')).rejects.toMatchObject({ code: 'store-denied' });
    proxy.clear();
    store = open();
    expect(await unfinished()).toBe(1);
    await store.sweep({ signal, olderThanMs: -60_000, now: new Date() });
    expect(await unfinished()).toBe(0);
  });

  test('is aborted by the sweep after a crash, unless it is recent, foreign or outside our prefix', async () => {
    const id = '20261122T100000123Z-k3f9qa';
    const keys = [`backups/prod/${id}.db.zst`, 'backups/prod/video.mp4', `backups2/prod/${id}.db.zst`, `${id}.db.zst`];
    const uploads = await Promise.all(
      keys.map(async (Key) => {
        const { UploadId } = await gateway.client.send(new CreateMultipartUploadCommand({ Bucket: BUCKET, Key }));
        await gateway.client.send(new UploadPartCommand({ Bucket: BUCKET, Key, UploadId, PartNumber: 1, Body: Buffer.alloc(10) }));
        return { Key, UploadId };
      }),
    );
    expect(await store.sweep({ signal, olderThanMs: 60_000, now: new Date() })).toEqual({ removed: [] });
    const later = new Date(Date.now() + 120_000);
    expect(await store.sweep({ signal, olderThanMs: 60_000, now: later })).toEqual({
      removed: [{ what: 'multipart-upload', name: `prod/${id}.db.zst` }],
    });
    expect(await unfinished()).toBe(3);
    for (const { Key, UploadId } of uploads.slice(1)) {
      // oxlint-disable-next-line no-await-in-loop -- three
      await gateway.client.send(new AbortMultipartUploadCommand({ Bucket: BUCKET, Key, UploadId }));
    }
  });
});

describe('time and credentials', () => {
  test('after a long outage, the first call that can succeed does', async () => {
    for (let i = 0; i < 60; i++) {
      proxy.fail({ verb: 'Head', times: 99, action: { status: 503, code: 'SlowDown' } });
      // oxlint-disable-next-line no-await-in-loop -- an outage is a sequence
      await expect(store.head('fixed/large', { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
      proxy.clear();
    }
    // Two more faults show that earlier failures have not used up the retries.
    proxy.fail({ verb: 'Head', times: 2, action: { status: 503, code: 'SlowDown' } });
    expect(await store.head('fixed/large', { signal })).toMatchObject({ size: LARGE });
    await large();
  });

  test('a token that expires during an upload is re-read', async () => {
    let reads = 0;
    const secret = gateway.secretKey;
    store = open({ secretAccessKey: { origin: 'test', read: () => (reads++, secret) } });
    proxy.fail({ verb: 'UploadPart', nth: 2, action: { status: 400, code: 'ExpiredToken' } });
    await large();
    expect(reads).toBe(2);
    const rule = proxy.fail({ verb: 'Head', times: 99, action: { status: 400, code: 'ExpiredToken' } });
    const list = proxy.fail({ verb: 'List', times: 99, action: { status: 400, code: 'ExpiredToken' } });
    await expect(names('')).rejects.toMatchObject({ code: 'store-denied' });
    expect(list.hits).toBe(3);
    expect(rule.hits).toBe(0);
    store = open();
  });

  test('clock skew is reported as such, even if the response has no body', async () => {
    proxy.fail({ verb: 'List', times: 9, action: { status: 403, code: 'RequestTimeTooSkewed' } });
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-denied', message: expect.stringContaining('clock') });
    proxy.fail({ verb: 'Head', times: 9, action: { status: 403, code: 'x', headers: { date: 'Thu, 01 Jan 2026 00:00:00 GMT' } } });
    await expect(store.head('x', { signal })).rejects.toMatchObject({ message: expect.stringContaining('clock') });
  });

  test('a missing bucket and wrong credentials are reported as such', async () => {
    const config = gateway.storeConfig('no-such-bucket', '', { retries: 3 });
    const absent = openS3Store(config, { logger: silentLogger });
    await expect(absent.check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('the bucket does not exist'),
    });
    store = open({ secretAccessKey: { origin: 'test', read: () => 'wrong' } });
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-denied' });
    store = open();
  });
});

describe('listing', () => {
  const keys = Array.from({ length: 1_050 }, (_, i) => `listed/${String(i).padStart(5, '0')}`);
  beforeAll(async () => {
    for (let i = 0; i < keys.length; i += 50) {
      // oxlint-disable-next-line no-await-in-loop -- fifty at a time
      await Promise.all(keys.slice(i, i + 50).map((key) => store.put(key, Buffer.alloc(1), { signal })));
    }
  });

  test('a duplicate page is requested again, so every object is listed once', async () => {
    proxy.fail({ verb: 'List', nth: 2, times: 1, action: 'repeat-page' });
    expect(await names('listed/')).toEqual(keys);
  });

  test('an unsorted page is sorted', async () => {
    proxy.fail({ verb: 'List', times: 2, action: 'unsorted-page' });
    expect(await names('listed/')).toEqual(keys);
  });
});

describe('older servers', () => {
  test.each([
    ['an ETag that is the MD5', 'checksum', {}],
    ['an opaque ETag', 'size', { etag: '"0123"' }],
  ])('without a CRC32, %s confirms the %s', async (_, confirmed, headers) => {
    const action = { responseHeaders: { 'x-amz-checksum-crc32': undefined, ...headers } };
    for (const verb of ['PutObject', 'Head'] as const) proxy.fail({ verb, times: Infinity, action });
    expect(await store.put(newKey(), small, { signal })).toMatchObject({ confirmed });
  });

  test('without a CRC32, the ETags of the parts confirm a large object, so it needs no download', async () => {
    const action = { responseHeaders: { 'x-amz-checksum-crc32': undefined } };
    for (const verb of ['UploadPart', 'Head'] as const) proxy.fail({ verb, times: Infinity, action });
    expect(await upload(newKey())).toMatchObject({ confirmed: 'checksum' });
  });

  test('a server that rejects checksums causes a hint with the option that helps', async () => {
    proxy.fail({ verb: 'PutObject', times: 9, action: { status: 501, code: 'NotImplemented' } });
    await expect(store.put(newKey(), small, { signal })).rejects.toMatchObject({ hint: expect.stringContaining('checksum: none') });
  });

  test('with checksum none, no checksum header is sent, and the size is still confirmed', async () => {
    store = open({ checksum: 'none' });
    const seen = proxy.requests.length;
    const key = newKey();
    expect(await upload(key)).toMatchObject({ confirmed: 'size' });
    expect((await collect(key)).equals(content)).toBe(true);
    const again = newKey();
    expect(await store.put(again, small, { signal })).toMatchObject({ confirmed: 'size' });
    for (const { headers } of proxy.requests.slice(seen)) {
      expect(Object.keys(headers).filter((name) => /checksum|sdk-checksum|trailer|if-none-match/.test(name))).toEqual([]);
      expect(headers['content-encoding']).toBeUndefined();
    }
    await expect(store.put(again, small, { signal })).rejects.toMatchObject({ code: 'object-exists' });
    await expect(upload(key)).rejects.toMatchObject({ code: 'object-exists' });
    proxy.fail({ verb: 'Complete', action: 'reset-after' });
    await upload(newKey());
    store = open();
  });
});

test('without shared buffers, an upload has at most two parts in flight', async () => {
  await using fresh = await startS3FaultProxy(gateway.endpoint);
  store = open({ endpoint: fresh.url }, { sharedBufferBytes: 0 });
  await upload(newKey());
  expect(fresh.concurrent('UploadPart')).toBeLessThanOrEqual(2);
  await store.close();
});
