import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { RoundTrips } from '../../../test/support/stores/round-trips.ts';
import { wait } from '../../util/waiting.ts';
import { readAhead } from './read-ahead.ts';

const { signal } = new AbortController();
const ITEMS = Array.from({ length: 200 }, (_, index) => index);
const OPTIONS = { signal, bytesOf: () => 1, budget: { requests: 64, bytes: 100 } };

describe('reading ahead', () => {
  test('yields 200 results in order, after a few consecutive round trips', async () => {
    const trips = new RoundTrips();
    expect(await Array.fromAsync(readAhead(ITEMS, (item) => trips.run(async () => item), OPTIONS))).toEqual(ITEMS);
    expect(trips.consecutive).toBeLessThanOrEqual(8);
  });

  test.each([
    { bytes: 1, most: 64 },
    { bytes: 30, most: 3 },
    { bytes: 500, most: 1 },
  ])('holds at most $most items of $bytes bytes', async ({ bytes, most }) => {
    let held = 0;
    let peak = 0;
    function read(): Promise<void> {
      held += 1;
      peak = Math.max(peak, held);
      return nextTurn();
    }
    for await (const _ of readAhead(ITEMS, read, { ...OPTIONS, bytesOf: () => bytes })) held -= 1;
    expect(peak).toBe(most);
  });

  test('yields the results before a failed item, although it failed first', async () => {
    const reader = readAhead(ITEMS, (item) => (item === 1 ? Promise.reject(new Error('damaged')) : nextTurn(item)), OPTIONS);
    expect(await reader.next()).toMatchObject({ value: 0 });
    await expect(reader.next()).rejects.toThrow('damaged');
  });

  test('has ended its reads when the caller stops early', async () => {
    const ended: number[] = [];
    const read = (item: number, reading: AbortSignal): Promise<void> => wait(item * 3_600_000, reading).finally(() => ended.push(item));
    const reader = readAhead(ITEMS, read, OPTIONS);
    await reader.next();
    await reader.return();
    expect(ended).toEqual(ITEMS.slice(0, 8));
  });
});
