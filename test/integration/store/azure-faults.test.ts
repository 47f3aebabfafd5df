/** Tests faults of the network and of Azure. The proxy rules use S3 operation names, so Azure requests are distinguished by path. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ContainerClient } from '@azure/storage-blob';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { AzureStoreConfig } from '../../../src/config/types.ts';
import { openAzureStore } from '../../../src/store/azure/store.ts';
import type { Tuning } from '../../../src/store/tuning.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { seeded } from '../../support/random.ts';
import { startS3FaultProxy, type FaultAction, type FaultRule, type S3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { createSpool, completeSpool } from './test-spool.ts';
import { outlastsTimer } from '../../support/manual-clock.ts';

const CONTAINER = 'faults';
const BLOCK = 256 * 1024;
/** An upload of this size takes two blocks. */
const LARGE = BLOCK + 100_000;
const { signal } = new AbortController();
const content = seeded(7).fill(Buffer.alloc(LARGE));
const small = seeded(8).fill(Buffer.alloc(10_000));

/** For calls that get no response. No other test waits for a timeout, and a busy host may stall for a second. */
const SHORT_TIMEOUT = { requestTimeoutMs: 1_000, retries: 9 };

let azurite: Azurite;
let container: ContainerClient;
let proxy: S3FaultProxy;
let scratch: string;
let store: Store;
let count = 0;

function open(changes: Partial<AzureStoreConfig> = {}, tuning: Partial<Tuning> = {}): Store {
  const endpoint = `${proxy.url}/${azurite.account}`;
  return openAzureStore(azurite.storeConfig(CONTAINER, 'backups', { endpoint, retries: 3, ...changes }), {
    logger: silentLogger,
    tuning: { partBytes: BLOCK, initialBackoffMs: 1, maxBackoffMs: 5, minRate: 1 << 20, ...tuning },
  });
}

const spool = (bytes: Buffer = content): ReturnType<typeof completeSpool> => completeSpool(join(scratch, `spool-${count++}`), bytes);
const upload = (key: string): Promise<unknown> => store.upload(key, spool(), { signal });
const newKey = (kind = 'prod'): string => `${kind}/${count++}`;

async function read(key: string): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(store.stream(key, { signal })));
}

/** Builds an error as Azure sends it. The response to a HEAD request has only headers. */
function azureError(status: number, code: string, headers: Record<string, string> = {}): Extract<FaultAction, { status: number }> {
  return { status, code, headers: { 'x-ms-error-code': code, ...headers } };
}

beforeAll(async () => {
  azurite = await startAzurite();
  container = await azurite.createContainer(CONTAINER);
  proxy = await startS3FaultProxy(azurite.endpoint);
  scratch = mkdtempSync(join(tmpdir(), 'spools-'));
  store = open();
  await store.upload('fixed/large', spool(), { signal });
});
afterAll(async () => {
  await store?.close();
  await proxy?.close();
  await azurite?.stop();
  rmSync(scratch, { recursive: true, force: true });
});
beforeEach(() => proxy.clear());

interface Operation {
  readonly only: Pick<FaultRule, 'verb' | 'path'>;
  /** Makes the request, and checks its result. */
  run(): Promise<void>;
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  'Put Blob': {
    only: { verb: 'PutObject', path: '/single/' },
    async run() {
      const key = newKey('single');
      expect(await store.put(key, small, { signal })).toMatchObject({ confirmed: 'checksum' });
      expect((await read(key)).equals(small)).toBe(true);
    },
  },
  'Put Block': { only: { verb: 'PutObject', path: 'comp=block&' }, run: large },
  'Put Block List': { only: { verb: 'PutObject', path: 'comp=blocklist' }, run: large },
  'Get Blob': {
    only: { verb: 'Get', path: 'fixed/large' },
    async run() {
      expect((await read('fixed/large')).equals(content)).toBe(true);
    },
  },
  'Get Blob Properties': {
    only: { verb: 'Head' },
    async run() {
      expect(await store.head('fixed/large', { signal })).toMatchObject({ size: LARGE });
    },
  },
  'List Blobs': {
    only: { verb: 'Get', path: 'comp=list' },
    async run() {
      expect((await Array.fromAsync(store.list('fixed/', { signal }))).map(({ key }) => key)).toEqual(['fixed/large']);
    },
  },
  'Delete Blob': {
    only: { verb: 'Delete' },
    async run() {
      const key = newKey();
      await store.put(key, small, { signal });
      expect(await store.delete(key, { signal })).toEqual({ outcome: 'deleted' });
      expect(await store.head(key, { signal })).toBeUndefined();
    },
  },
};

async function large(): Promise<void> {
  const key = newKey();
  expect(await upload(key)).toMatchObject({ size: LARGE, confirmed: 'checksum' });
  expect((await read(key)).equals(content)).toBe(true);
}

const TRANSIENT_ERRORS: readonly [number, string][] = [
  [500, 'InternalError'],
  [500, 'OperationTimedOut'],
  [502, 'BadGateway'],
  [503, 'ServerBusy'],
  [429, 'TooManyRequests'],
  [408, 'RequestTimeout'],
  [409, 'ContainerBeingDeleted'],
  [499, 'ClientClosedRequest'],
];

describe.each(Object.entries(OPERATIONS))('%s', (name, { only, run }) => {
  const inFlight = name === 'Put Block' ? 2 : 1;

  test.each(TRANSIENT_ERRORS)('%i %s is retried, and the result is correct', async (status, code) => {
    const action = azureError(status, code);
    const [before, after] = [proxy.fail({ ...only, action }), proxy.fail({ ...only, action: { ...action, after: true } })];
    await run();
    expect([before.hits, after.hits]).toEqual([1, 1]);
  });

  test.each(['reset-before', 'reset-after', 'stall', 'stall-after'] as const)(
    '%s is retried, and the result is correct',
    async (action) => {
      store = open(action.startsWith('stall') ? SHORT_TIMEOUT : {});
      const rule = proxy.fail({ ...only, action });
      await run();
      expect(rule.hits).toBe(1);
      store = open();
    },
  );

  test('403 is not retried, and the hint names the missing role', async () => {
    const rule = proxy.fail({ ...only, times: 99, action: azureError(403, 'AuthorizationPermissionMismatch') });
    await expect(run()).rejects.toMatchObject({ code: 'store-denied', hint: expect.stringContaining('Storage Blob Data Contributor') });
    // A denied read looks for the blob in a listing, which this rule matches too.
    const listings = name === 'Get Blob' ? 1 : 0;
    expect(rule.hits).toBeLessThanOrEqual(inFlight + listings);
  });

  test('a permanent outage causes an error that reports the number of attempts', async () => {
    const rule = proxy.fail({ ...only, times: 99, action: azureError(503, 'ServerBusy') });
    await expect(run()).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringMatching(/failed 4 times, last with ServerBusy \(503\)/),
    });
    expect(rule.hits).toBeGreaterThanOrEqual(4);
    expect(rule.hits).toBeLessThanOrEqual(4 * inFlight);
  });
});

describe('a blob becomes visible', () => {
  test('only on commit, so a commit that never succeeds leaves nothing', async () => {
    proxy.fail({ ...OPERATIONS['Put Block List']!.only, times: 99, action: azureError(500, 'InternalError') });
    const key = newKey();
    await expect(upload(key)).rejects.toMatchObject({ code: 'store-unavailable' });
    expect(await store.head(key, { signal })).toBeUndefined();
    expect(await Array.fromAsync(store.list(key, { signal }))).toEqual([]);
  });

  test.each(['Put Blob', 'Put Block List'])('and counts as stored when every response to %s was lost', async (name) => {
    proxy.fail({ ...OPERATIONS[name]!.only, times: 4, action: 'reset-after' });
    await OPERATIONS[name]!.run();
  });

  test.each(['Put Blob', 'Put Block List'])('and a 412 to %s is a rejection if there is no such blob', async (name) => {
    proxy.fail({ ...OPERATIONS[name]!.only, times: 99, action: azureError(412, 'ConditionNotMet') });
    await expect(OPERATIONS[name]!.run()).rejects.toMatchObject({ code: 'store-denied', message: expect.stringContaining('(412)') });
  });

  test('but never replaces a blob that was written first', async () => {
    const key = newKey();
    const accepted = Promise.withResolvers<void>();
    const done = store.upload(key, spool(), { signal, accepted: accepted.promise });
    done.catch(() => {});
    await store.put(key, small, { signal });
    accepted.resolve();
    await expect(done).rejects.toMatchObject({ code: 'object-exists' });
    expect((await read(key)).equals(small)).toBe(true);
  });

  test('not at all when its blocks have disappeared', async () => {
    proxy.fail({ ...OPERATIONS['Put Block List']!.only, action: azureError(400, 'InvalidBlockList') });
    await expect(upload(newKey())).rejects.toMatchObject({ code: 'store-misbehaves', message: expect.stringContaining('disappeared') });
  });
});

describe('data in transit', () => {
  test.each(['Put Block', 'Put Blob'])(
    'a byte flipped during an upload (%s) is detected by the server, and the data is resent',
    async (name) => {
      const rule = proxy.fail({ ...OPERATIONS[name]!.only, action: 'flip-byte' });
      await OPERATIONS[name]!.run();
      expect(rule.hits).toBe(1);
    },
  );

  test.each([0.01, 0.5, 0.99])('a download that is cut off or stalls at %d is retried', async (share) => {
    store = open(SHORT_TIMEOUT);
    for (const action of [{ shortRead: Math.floor(LARGE * share) }, { stallAt: Math.floor(LARGE * share) }] as FaultAction[]) {
      const rule = proxy.fail({ ...OPERATIONS['Get Blob']!.only, action });
      // oxlint-disable-next-line no-await-in-loop -- one after the other
      await OPERATIONS['Get Blob']!.run();
      expect(rule.hits).toBe(1);
      proxy.clear();
    }
    store = open();
  });

  test('a download in ranges resumes those that are cut off', async () => {
    const key = newKey();
    const bytes = seeded(9).fill(Buffer.alloc(2 << 20));
    await store.put(key, bytes, { signal });
    store = open({}, { rangeBytes: 100_000 });
    const rule = proxy.fail({ verb: 'Get', path: key, nth: 3, times: 2, action: { shortRead: 5_000 } });
    expect((await read(key)).equals(bytes)).toBe(true);
    expect(rule.hits).toBe(2);
    store = open();
  });

  test('a download that is always cut off fails with an error', async () => {
    proxy.fail({ ...OPERATIONS['Get Blob']!.only, times: 99, action: { shortRead: 0 } });
    await expect(read('fixed/large')).rejects.toMatchObject({ code: 'store-unavailable' });
  });

  test.each(['Get Blob', 'Put Block'])('%s at a few bytes per second times out instead of waiting indefinitely', async (name) => {
    store = open({ retries: 1, requestTimeoutMs: 500 }, { minRate: 8 << 20 });
    proxy.fail({ ...OPERATIONS[name]!.only, times: 99, action: { drip: 1 } });
    await expect(OPERATIONS[name]!.run()).rejects.toMatchObject({ code: 'timeout' });
    store = open();
  });

  test.each(['Put Blob', 'Put Block'])('a stalled %s is sent again long before its deadline', async (name) => {
    store = open(SHORT_TIMEOUT, { minRate: 10 });
    const rule = proxy.fail({ ...OPERATIONS[name]!.only, action: 'stall' });
    await OPERATIONS[name]!.run();
    expect(rule.hits).toBe(1);
    store = open();
  });

  test('a slow reader is not mistaken for a slow store', async () => {
    store = open(SHORT_TIMEOUT);
    const blocks: Buffer[] = [];
    for await (const block of store.stream('fixed/large', { signal })) {
      await new Promise((resolve) => setTimeout(resolve, 1_200));
      blocks.push(block);
    }
    expect(Buffer.concat(blocks).equals(content)).toBe(true);
    store = open();
  });

  test('a blob that was truncated, replaced during the read, or deleted is reported as such', async () => {
    const key = newKey();
    const length = 2 << 20;
    const raw = container.getBlockBlobClient(`backups/${key}`);
    await raw.upload(Buffer.alloc(length), length);
    await expect(store.get(key, { signal, range: { offset: length - 5, length: 10 } })).rejects.toMatchObject({
      code: 'verification-failed',
    });
    proxy.fail({ verb: 'Get', path: key, action: { shortRead: 500_000 } });
    const reader = store.stream(key, { signal })[Symbol.asyncIterator]();
    await reader.next();
    await raw.upload(Buffer.alloc(length, 1), length);
    await expect(Array.fromAsync({ [Symbol.asyncIterator]: () => reader })).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining('replaced'),
    });
    await store.delete(key, { signal });
    await expect(store.get(key, { signal })).rejects.toMatchObject({ code: 'object-missing' });
  });

  test('a blob that is deleted between two of its ranges is reported as missing, not as damaged', async () => {
    const key = newKey();
    const length = 4 << 20;
    const raw = container.getBlockBlobClient(`backups/${key}`);
    await raw.upload(Buffer.alloc(length), length);
    const ranged = open({}, { rangeBytes: 64 << 10 });
    onTestFinished(() => ranged.close());
    const reader = ranged.stream(key, { signal })[Symbol.asyncIterator]();
    await reader.next();
    await reader.next(); // the first range
    await raw.delete();
    await expect(Array.fromAsync({ [Symbol.asyncIterator]: () => reader })).rejects.toMatchObject({
      code: 'object-missing',
      message: expect.stringContaining('was deleted while it was being read'),
    });
  });

  test.each([0, 1, 2])('an upload that is stopped by a signal after %i blocks leaves nothing', async (blocks) => {
    const stop = new AbortController();
    const key = newKey();
    let sent = 0;
    const growing = createSpool(join(scratch, `spool-${count++}`), 10 * BLOCK);
    const done = store.upload(key, growing.source, {
      signal: stop.signal,
      onProgress: () => ++sent === blocks && stop.abort(new Error('SIGTERM')),
    });
    growing.write(Buffer.alloc(3 * BLOCK));
    if (blocks === 0) stop.abort(new Error('SIGTERM'));
    await expect(done).rejects.toThrow('SIGTERM');
    growing.fail(new Error('stopped'));
    expect(await store.head(key, { signal })).toBeUndefined();
  });
});

describe('a delete', () => {
  test('keeps a blob with a lease until the lease ends', async () => {
    const key = newKey();
    await store.put(key, small, { signal });
    const lease = container.getBlobClient(`backups/${key}`).getBlobLeaseClient();
    await lease.acquireLease(-1);
    expect(await store.delete(key, { signal })).toEqual({ outcome: 'kept', until: undefined, reason: expect.stringContaining('lease') });
    await expect(store.put(key, small, { signal })).rejects.toMatchObject({ code: 'object-exists' });
    expect((await read(key)).equals(small)).toBe(true);
    await lease.breakLease(0);
    expect(await store.delete(key, { signal })).toEqual({ outcome: 'deleted' });
  });

  test('keeps a blob with snapshots that another tool created', async () => {
    const key = newKey();
    await store.put(key, small, { signal });
    await container.getBlobClient(`backups/${key}`).createSnapshot();
    expect(await store.delete(key, { signal })).toMatchObject({ outcome: 'kept', reason: expect.stringContaining('snapshots') });
    expect((await read(key)).equals(small)).toBe(true);
  });

  test.each([
    ['BlobImmutableDueToPolicy', /rejects the deletion/],
    ['BlobImmutableDueToLegalHold', /legal hold/],
  ])('keeps a blob that the policy of its container protects: %s', async (code, reason) => {
    const key = newKey();
    await store.put(key, small, { signal });
    proxy.fail({ verb: 'Delete', action: azureError(409, code) });
    expect(await store.delete(key, { signal })).toEqual({ outcome: 'kept', until: undefined, reason: expect.stringMatching(reason) });
  });

  test('keeps a blob with its own policy until that expires, without sending a delete request', async () => {
    const until = new Date(Math.floor(Date.now() / 1000 + 3600) * 1000);
    const policy = { 'x-ms-immutability-policy-until-date': until.toUTCString(), 'x-ms-immutability-policy-mode': 'locked' };
    proxy.fail({ verb: 'Head', action: { status: 200, code: '', headers: policy } });
    const before = proxy.count('Delete');
    expect(await store.delete('fixed/large', { signal })).toEqual({ outcome: 'kept', until, reason: 'immutability policy (locked)' });
    expect(proxy.count('Delete')).toBe(before);
  });

  test('frees the name, even if the account retains deleted blobs for some days', async () => {
    await azurite.client.setProperties({ deleteRetentionPolicy: { enabled: true, days: 7 } });
    const key = newKey();
    for (const body of [small, content]) {
      // oxlint-disable-next-line no-await-in-loop -- one after the other
      await store.upload(key, spool(body), { signal });
      // oxlint-disable-next-line no-await-in-loop -- one after the other
      expect((await read(key)).equals(body)).toBe(true);
      // oxlint-disable-next-line no-await-in-loop -- one after the other
      expect(await store.delete(key, { signal })).toEqual({ outcome: 'deleted' });
    }
    expect(await Array.fromAsync(store.list(key, { signal }))).toEqual([]);
  });
});

describe('the service', () => {
  test('is given the time that it requests with Retry-After', async () => {
    proxy.fail({ verb: 'Head', action: azureError(503, 'ServerBusy', { 'retry-after': '1' }) });
    expect(await outlastsTimer(1_000, () => store.head('fixed/large', { signal }))).toBe(true);
  });

  test('works again immediately after a long outage', async () => {
    for (let i = 0; i < 20; i++) {
      proxy.fail({ verb: 'Head', times: 99, action: azureError(503, 'ServerBusy') });
      // oxlint-disable-next-line no-await-in-loop -- an outage is a sequence
      await expect(store.head('fixed/large', { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
      proxy.clear();
    }
    proxy.fail({ verb: 'Head', times: 3, action: azureError(503, 'ServerBusy') });
    expect(await store.head('fixed/large', { signal })).toMatchObject({ size: LARGE });
  });

  test('that reports a different time causes an error about clock skew', async () => {
    const date = 'Thu, 01 Jan 2026 00:00:00 GMT';
    proxy.fail({ verb: 'Head', times: 9, action: azureError(403, 'AuthenticationFailed', { date }) });
    await expect(store.head('x', { signal })).rejects.toMatchObject({ code: 'store-denied', message: expect.stringContaining('clock') });
  });

  test('reports a container that is being deleted, and one that does not exist', async () => {
    proxy.fail({ verb: 'Get', times: 99, action: azureError(409, 'ContainerBeingDeleted') });
    await expect(store.check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('the container is being deleted'),
      hint: expect.stringContaining('restore the container'),
    });
    proxy.clear();
    const absent = open({ container: 'no-such-container' });
    await expect(absent.check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('the container does not exist'),
    });
    await expect(absent.put('x', small, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: expect.stringContaining('the container does not exist'),
    });
    await absent.close();
  });

  test('reports that an archived blob must first move to a different tier', async () => {
    const key = newKey();
    const cold = open({ accessTier: 'Archive' });
    await cold.upload(key, spool(), { signal });
    await cold.close();
    expect(await container.getBlobClient(`backups/${key}`).getProperties()).toMatchObject({ accessTier: 'Archive' });
    proxy.fail({ verb: 'Get', path: key, action: azureError(409, 'BlobArchived') });
    await expect(store.get(key, { signal })).rejects.toMatchObject({ code: 'object-frozen', hint: expect.stringContaining('set-tier') });
  });
});

test('without shared buffers, an upload has two blocks in flight', async () => {
  await using fresh = await startS3FaultProxy(azurite.endpoint);
  const other = open({ endpoint: `${fresh.url}/${azurite.account}` }, { sharedBufferBytes: 0 });
  await other.upload(newKey(), spool(Buffer.alloc(6 * BLOCK)), { signal });
  expect(fresh.concurrent('PutObject')).toBe(2);
  await other.close();
});
