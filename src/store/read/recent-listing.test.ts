import { expect, onTestFinished, test, vi } from 'vitest';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../../test/support/stores/round-trips.ts';
import { withRecentListing } from './recent-listing.ts';

const { signal } = new AbortController();

function bucketWith(keys = ['prod/a', 'prod/changes/b', 'test/c']) {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const memory = memoryStore('far');
  for (const key of keys) memory.objects.set(key, { body: Buffer.alloc(0), modified: memory.now });
  const trips = new RoundTrips();
  const store = withRecentListing(trips.through(memory));
  const list = (prefix: string, options = {}) => Array.fromAsync(store.list(prefix, { signal, ...options }), ({ key }) => key);
  return { store, trips, list };
}

test('a store, its cluster and its change log are listed in one round trip', async () => {
  const { trips, list } = bucketWith();
  await list('');
  expect(await list('prod/')).toEqual(['prod/a', 'prod/changes/b']);
  expect(await list('prod/changes/')).toEqual(['prod/changes/b']);
  expect(trips.requests).toBe(1);
});

test('the same prefix, another prefix and a later listing reach the store', async () => {
  const { trips, list } = bucketWith();
  for (const prefix of ['test/', 'test/', 'prod/']) await list(prefix);
  vi.advanceTimersByTime(2_001);
  await list('prod/changes/');
  expect(trips.requests).toBe(4);
});

test('a listing that ended early or started late hides nothing from the next one', async () => {
  const { store, list } = bucketWith();
  for await (const { key } of store.list('', { signal })) if (key === 'prod/a') break;
  await list('', { startAfter: 'prod0' });
  expect(await list('prod/')).toEqual(['prod/a', 'prod/changes/b']);
});

test('a listing that is too long to keep hides nothing either', async () => {
  const { list } = bucketWith([...Array.from({ length: 20_002 }, (_, index) => `prod/${index}`), 'test/c']);
  await list('');
  expect(await list('test/')).toEqual(['test/c']);
});
