import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import { manifestKey } from '../format/object-keys.ts';
import { isLate, withIdleTimeout, withIdleTimeouts } from './idle-timeout.ts';
import type { Store } from './types.ts';

const { signal } = new AbortController();
const never = (): Promise<never> => new Promise(() => {});
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const LATE = { code: 'store-unavailable', message: 'bucket was not read within 15s: no response' };

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

test('a silent store costs a report 15 seconds once, even if it ignores the signal and is opened again', async () => {
  const silent: Store = { ...memoryStore('bucket'), head: never };
  await withIdleTimeouts(async () => {
    const first = withIdleTimeout(silent)
      .head('a', { signal })
      .catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(15_000);
    expect(await first).toMatchObject(LATE);
    await expect(withIdleTimeout(silent).head('b', { signal })).rejects.toMatchObject(LATE);
  });
  expect(withIdleTimeout(silent)).toBe(silent);
});

test('a store that keeps responding is read entirely, however long it and its reader take', async () => {
  const large: Store = {
    ...memoryStore('bucket'),
    async *list() {
      for (let page = 0; page < 20; page += 1) {
        await pause(14_000);
        yield { key: String(page), size: 0, modified: new Date(0) };
      }
    },
  };
  await withIdleTimeouts(async () => {
    const store = withIdleTimeout(large);
    const listing = Array.fromAsync(store.list('', { signal }), () => pause(20_000));
    await vi.advanceTimersByTimeAsync(20 * 34_000);
    expect(await listing).toHaveLength(20);
    expect(isLate(store)).toBe(false);
  });
});

test('the backups of a store that falls silent after its listing are unknown, not damaged', async () => {
  const { cluster, id, revision } = sampleManifest();
  const store = memoryStore('bucket');
  await store.put(manifestKey(cluster, id, revision), Buffer.from('{}'), { signal });
  const reading = withIdleTimeouts(() => readCatalog([withIdleTimeout({ ...store, get: never })], cluster, { signal }));
  await vi.advanceTimersByTimeAsync(15_000);
  expect(await reading).toMatchObject({ backups: [], anomalies: [], unreachable: [{ store: 'bucket', error: LATE }] });
});
