import { describe, expect, test, vi } from 'vitest';
import type { Catalog } from '../../catalog/types.ts';
import { WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import type { Store } from '../../store/types.ts';
import type { ProgressEvent } from '../../context.ts';
import { publishEach, type PublishOptions, type UploadResult } from './uploads.ts';
import { Destinations, uploadToRecovered } from './destinations.ts';

const signal = new AbortController().signal;
const manifest = sampleManifest({ stores: ['a', 'b'] });
const storedObject = { key: 'k', size: manifest.stored.bytes, crc32: manifest.stored.crc32, confirmed: 'checksum' as const };

function publishOptions(stores: readonly MemoryStore[]): PublishOptions {
  return { manifest, signer: undefined, key: 'k', stores, logger: silentLogger, signal, progress: (event) => void events.push(event) };
}

const events: ProgressEvent[] = [];

function stored(store: string, changes: Partial<typeof storedObject> | { confirmed: 'size' } = {}): Promise<UploadResult> {
  return Promise.resolve({ store, outcome: 'stored', object: { ...storedObject, ...changes } });
}

describe('publishing', () => {
  test('writes the manifest only to stores that have the data', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const failed: UploadResult = { store: 'b', outcome: 'failed', error: { code: 'failed', message: 'down' } };
    const results = await publishEach([stored('a'), Promise.resolve(failed)], publishOptions([a, b]));
    expect([...a.objects.keys()]).toEqual([`prod/${manifest.id}.r41.json`]);
    expect(b.objects.size).toBe(0);
    expect(results).toEqual([{ store: 'a', outcome: 'stored' }, failed]);
  });

  test('publishes on one store while the upload to another is still running', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const slow = Promise.withResolvers<UploadResult>();
    const all = publishEach([stored('a'), slow.promise], publishOptions([a, b]));
    while (a.objects.size === 0) await new Promise((resolve) => setImmediate(resolve));
    expect(b.objects.size).toBe(0);
    slow.resolve(await stored('b'));
    await all;
    expect(b.objects.size).toBe(1);
  });

  test('abandons a hung store when other jobs are waiting, and never writes its manifest later', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const slow = Promise.withResolvers<UploadResult>();
    const yielding = new AbortController();
    const first = vi.fn<() => Promise<void>>().mockResolvedValue();
    const limits = { yieldSignal: yielding.signal, deadlineMs: Date.now() + 50 };
    const results = await publishEach([slow.promise, stored('a')], { ...publishOptions([a, b]), onFirstPublished: first, ...limits });
    expect(results).toEqual([{ store: 'a', outcome: 'stored' }]);
    expect(first).toHaveBeenCalledTimes(1);
    slow.resolve(await stored('b'));
    await new Promise((resolve) => setImmediate(resolve));
    expect(b.objects.size).toBe(0);
    const destinations = new Destinations([a, b], silentLogger);
    expect(destinations.results(results)).toMatchObject([
      { outcome: 'stored' },
      { store: 'b', outcome: 'failed', error: { code: 'store-slow' } },
    ]);
  });

  test('writes the acceptance before the manifest, store by store', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    b.fail('put', new WardenError('disk-full', 'no room'), 'note');
    const before = (store: Store): Promise<void> => store.put('note', Buffer.from('x'), { signal }).then(() => undefined);
    const results = await publishEach([stored('a'), stored('b')], { ...publishOptions([a, b]), beforeManifest: before });
    expect([...a.objects.keys()]).toEqual(['note', `prod/${manifest.id}.r41.json`]);
    expect(results).toMatchObject([{ outcome: 'stored' }, { outcome: 'failed', error: { code: 'disk-full' } }]);
    expect(b.objects.size).toBe(0);
  });

  test('reports a store that rejects the manifest as failed, and continues with the others', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    b.fail('put', new WardenError('disk-full', 'no room', { hint: 'make some' }));
    const results = await publishEach([stored('a'), stored('b')], publishOptions([a, b]));
    expect(results[0]).toEqual({ store: 'a', outcome: 'stored' });
    expect(results[1]).toMatchObject({ outcome: 'failed', error: { code: 'disk-full', message: 'no room', hint: 'make some' } });
  });

  test.each([
    ['size', { size: 4 }],
    ['checksum', { crc32: '00000000' }],
  ])('refuses stored data with a different %s', async (_what, changes) => {
    const a = memoryStore('a');
    const [result] = await publishEach([stored('a', changes)], publishOptions([a]));
    expect(result).toMatchObject({ outcome: 'failed', error: { code: 'verification-failed' } });
    expect(a.objects.size).toBe(0);
  });

  test('reads the data back from a store without checksums before it writes the manifest', async () => {
    const a = memoryStore('a');
    a.objects.set('k', { body: Buffer.from('other'), modified: new Date(0) });
    const [result] = await publishEach([stored('a', { confirmed: 'size' })], publishOptions([a]));
    expect(result).toMatchObject({ outcome: 'failed', error: { message: expect.stringContaining('SHA-256') } });
    expect(a.calls).toEqual(['stream k']);
    // The daemon treats a job without progress as stalled.
    expect(events).toContainEqual(expect.objectContaining({ step: 'read', bytes: 5, subject: 'a' }));
  });
});

describe('a store that could not accept the backup at first', () => {
  const gone = new Error('gone');

  test('gets the backup once it recovers, as long as no other store has it', async () => {
    const a = memoryStore('a');
    a.fail('check', gone);
    const over = new AbortController();
    const [result] = uploadToRecovered([{ store: a, error: gone }], ({ name }) => stored(name), {
      neededBytes: 7,
      stopSignal: over.signal,
      pauseMs: 10,
    });
    await vi.waitFor(() => expect(a.calls).toEqual(['check 7', 'check 7']), { interval: 1, timeout: 20_000 });
    a.heal();
    expect(await result).toMatchObject({ store: 'a', outcome: 'stored' });
  });

  test('keeps its error when another store was faster, and is no longer polled', async () => {
    const a = memoryStore('a');
    const over = new AbortController();
    const upload = vi.fn<() => Promise<UploadResult>>();
    const [result] = uploadToRecovered([{ store: a, error: gone }], upload, { neededBytes: 7, stopSignal: over.signal, pauseMs: 60_000 });
    over.abort();
    expect(await result).toMatchObject({ store: 'a', outcome: 'failed', error: { message: 'gone' } });
    expect([a.calls, upload.mock.calls]).toEqual([[], []]);
  });

  test('counts once in the result', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    a.fail('check', gone);
    const destinations = new Destinations([a, b], silentLogger);
    await destinations.check(1, signal);
    expect(destinations.unavailable).toEqual([{ store: a, error: gone }]);
    const results = destinations.results([
      { store: 'b', outcome: 'failed' },
      { store: 'a', outcome: 'stored' },
    ]);
    expect(results.map(({ store, outcome }) => [store, outcome])).toEqual([
      ['a', 'stored'],
      ['b', 'failed'],
    ]);
  });
});

describe('the stores of a backup', () => {
  test('continue without a store that cannot accept the backup, and keep their order', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    a.fail('check', new WardenError('disk-full', 'no room'));
    const destinations = new Destinations([a, b], silentLogger);
    await destinations.check(1, signal);
    expect(destinations.ready.map(({ name }) => name)).toEqual(['b']);
    expect(destinations.results([{ store: 'b', outcome: 'stored' }])).toMatchObject([
      { store: 'a', outcome: 'failed', error: { code: 'disk-full' } },
      { store: 'b', outcome: 'stored' },
    ]);
  });

  test('do not wait for a slow store, which is not checked again', async () => {
    const [a, b, c] = [memoryStore('a'), memoryStore('b'), memoryStore('c')];
    const destinations = new Destinations([a, b, c], silentLogger);
    const slow = new WardenError('store-slow', 'not listed');
    destinations.dropUnreachable({
      unreachable: [
        { store: 'a', error: slow },
        { store: 'b', error: new Error('gone') },
      ],
    } as unknown as Catalog);
    await destinations.check(1, signal);
    expect([a.calls, b.calls, c.calls]).toEqual([[], [], ['check 1']]);
    const names = (stores: readonly Store[]): string[] => stores.map(({ name }) => name);
    expect([names(destinations.ready), names(destinations.responsive)]).toEqual([['a', 'c'], ['c']]);
    destinations.dropSlow();
    expect(names(destinations.ready)).toEqual(['c']);
    expect(destinations.results([{ store: 'c', outcome: 'stored' }])[0]).toMatchObject({ store: 'a', error: { code: 'store-slow' } });
  });

  test('include a slow store if there is no other', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const destinations = new Destinations([a, b], silentLogger);
    const unreachable = [{ store: 'a', error: new WardenError('store-slow', 'not listed') }];
    destinations.dropUnreachable({ unreachable } as unknown as Catalog);
    b.fail('check', new WardenError('disk-full', 'no room'));
    await destinations.check(1, signal);
    destinations.dropSlow();
    expect(destinations.ready).toEqual([a]);
  });

  test('report that no store is configured, if there is none', async () => {
    await expect(new Destinations([], silentLogger).check(1, signal)).rejects.toMatchObject({
      code: 'failed',
      message: 'no store accepted the backup, because none is configured',
      hint: expect.stringContaining('--to') as string,
    });
  });

  test('report the errors of all stores and the code of the first, if none is left', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    a.fail('check', new WardenError('disk-full', 'no room'));
    b.fail('check', new Error('boom'));
    await expect(new Destinations([a, b], silentLogger).check(1, signal)).rejects.toMatchObject({
      code: 'disk-full',
      message: 'no store accepted the backup: a: no room; b: boom',
    });
  });
});

test('a manifest whose request had no clear response may still arrive, but a rejected one cannot', async () => {
  const [a, b] = [memoryStore('a'), memoryStore('b')];
  a.fail('put', new WardenError('store-unavailable', 'no response'));
  b.fail('put', new WardenError('store-denied', 'access denied'));
  const manifestSentTo = new Set<Store>();
  await publishEach([stored('a'), stored('b')], { ...publishOptions([a, b]), manifestSentTo });
  expect([...manifestSentTo]).toEqual([a]);
});
