import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { awaitStore } from '../../disk/awaited-stores.ts';
import { type StoreWait, StoreWaitWatcher } from './store-wait.ts';

let reported: (StoreWait | undefined)[];
let watcher: StoreWaitWatcher;
let respond: () => Promise<void>;

beforeEach(() => {
  vi.useFakeTimers();
  reported = [];
  watcher = new StoreWaitWatcher((wait) => void reported.push(wait));
  const response = Promise.withResolvers<void>();
  const call = awaitStore('bucket', response.promise);
  respond = () => {
    response.resolve();
    return call;
  };
});
afterEach(async () => {
  await respond();
  watcher.stop();
  vi.useRealTimers();
});

test('a job reports once that it waits for a store, once that it has stalled, and once that it goes on', async () => {
  vi.advanceTimersByTime(4_000);
  expect(reported).toEqual([]);
  vi.advanceTimersByTime(60_000);
  await respond();
  vi.advanceTimersByTime(5_000);
  expect(reported).toEqual([{ stores: ['bucket'], isStalled: false }, { stores: ['bucket'], isStalled: true }, undefined]);
});

test('a backup that reads a member does not wait, and a long upload has not stalled', () => {
  watcher.onStep('stream');
  watcher.onStep('upload');
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([]);
  watcher.onStep('publish');
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([{ stores: ['bucket'], isStalled: false }]);
});
