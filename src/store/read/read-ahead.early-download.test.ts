import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { orAbort } from '../../util/waiting.ts';
import type { Store } from '../types.ts';
import { startEarlyDownload } from './read-ahead.ts';

const { signal } = new AbortController();

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

/** Starts the download of the blocks a to d. The fault affects only that download, before the given block. */
async function started(fault?: { readonly before: string; readonly run: () => Promise<never> }) {
  const seen = { downloads: 0, open: 0, blocks: '' };
  const store: Store = {
    ...memoryStore('far'),
    async *stream(_key, options) {
      const isFirst = seen.downloads === 0;
      seen.downloads += 1;
      seen.open += 1;
      try {
        for (const block of 'abcd') {
          if (isFirst && block === fault?.before) await orAbort(fault.run(), options.signal);
          seen.blocks += block;
          yield Buffer.from(block);
        }
      } finally {
        seen.open -= 1;
      }
    },
  };
  const early = startEarlyDownload(store, 'key', signal);
  await vi.advanceTimersByTimeAsync(0);
  const read = async (key = 'key', reading = signal) => (await Array.fromAsync(early.store.stream(key, { signal: reading }))).join('');
  return { ...early, seen, read };
}

const fail = () => Promise.reject(new Error('reset'));
const hang = () => new Promise<never>(() => {});

test('the first reader of the object continues the download, and other readers get their own', async () => {
  const { seen, read } = await started();
  expect(seen.blocks).toBe('ab');
  await read('other');
  expect(seen).toMatchObject({ downloads: 2, open: 1 });
  expect(await read()).toBe('abcd');
  expect(seen).toMatchObject({ downloads: 2, open: 0 });
  expect(await read()).toBe('abcd');
  expect(seen.downloads).toBe(3);
});

test.each([
  { what: 'fails', fault: { before: 'b', run: fail }, afterMs: 0 },
  { what: 'is slow', fault: { before: 'b', run: hang }, afterMs: 1_500 },
  { what: 'stays unused', fault: undefined, afterMs: 10_000 },
])('a download that $what frees the link, and the reader starts anew', async ({ fault, afterMs }) => {
  const { seen, read } = await started(fault);
  await vi.advanceTimersByTimeAsync(afterMs);
  expect(seen.open).toBe(0);
  expect(await read()).toBe('abcd');
});

test('an error after the first blocks reaches the reader', async () => {
  const { read } = await started({ before: 'c', run: fail });
  await expect(read()).rejects.toThrow('reset');
});

test('a continued download has no time limit of its own, and stops with the signal of its reader', async () => {
  const { seen, read } = await started({ before: 'c', run: hang });
  const stop = new AbortController();
  const reading = read('key', stop.signal);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(seen.open).toBe(1);
  stop.abort(new Error('interrupted'));
  await expect(reading).rejects.toThrow('interrupted');
  expect(seen.open).toBe(0);
});

test('cancelling closes a download that has not responded', async () => {
  const { seen, cancel } = await started({ before: 'a', run: hang });
  await cancel();
  expect(seen.open).toBe(0);
});

test.each([
  { what: 'a small companion is read from memory', size: 1000, fails: false, requests: 0 },
  { what: 'a large companion is read from the store', size: 3 << 20, fails: false, requests: 3 },
  { what: 'a companion that could not be fetched is read from the store', size: 1000, fails: true, requests: 3 },
])('$what, and each reader gets its own bytes', async ({ size, fails, requests }) => {
  const store = memoryStore('far');
  await store.put('key', Buffer.from('data'), { signal });
  await store.put('index', Buffer.alloc(size, 'abcdef'), { signal });
  if (fails) vi.spyOn(store, 'get').mockImplementationOnce(fail);
  const early = startEarlyDownload(store, 'key', signal, 'index');
  await vi.advanceTimersByTimeAsync(0);
  store.calls.length = 0;
  const read = () => early.store.get('index', { signal, range: { offset: 2, length: 3 } });
  expect(await early.store.head('index', { signal })).toMatchObject({ size });
  (await read()).fill(0);
  expect(String(await read())).toBe('cde');
  expect(store.calls).toHaveLength(requests);
  await early.cancel();
});
