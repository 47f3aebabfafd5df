import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { LiveValues } from './live.ts';

const { signal } = new AbortController();
const KEYS = Array.from({ length: 1000 }, (_, at) => Buffer.from(`/app/${at}`));

/** @returns the number of requests in each round trip */
async function read(wanted: readonly Buffer[], { padding = 0, linkCapacity = Infinity } = {}): Promise<number[]> {
  const roundTrips: number[] = [];
  let pending = 0;
  let response: Promise<unknown> | undefined;
  const values = new LiveValues({
    async get(key) {
      pending += 1;
      response ??= nextTurn().then(() => {
        roundTrips.push(pending);
        pending = 0;
        response = undefined;
      });
      await response;
      if (roundTrips.at(-1)! > linkCapacity) throw new WardenError('timeout', 'no response');
      const value = Buffer.concat([Buffer.alloc(padding), key]);
      return { key, value, createRevision: 2n, modRevision: 2n, version: 1n, lease: 0n, unknown: [] };
    },
  });
  for (const key of wanted) expect((await values.read(key, KEYS, signal)).subarray(padding)).toEqual(key);
  return roundTrips;
}

test('1 000 values take 22 round trips, and none loads more than a page', async () => {
  const roundTrips = await read(KEYS);
  expect(roundTrips).toHaveLength(22);
  expect(Math.max(...roundTrips)).toBe(62);
});

test('the first value and an unexpected one are read alone', async () => {
  expect(await read([KEYS[5]!, Buffer.from('/other')])).toEqual([1, 1]);
});

test('large values are read a few at a time', async () => {
  expect(await read(KEYS.slice(0, 9), { padding: 2 ** 20 })).toEqual([1, 2, 3, 3]);
});

test('values are read one by one after a timeout, and a second timeout is an error', async () => {
  expect(await read(KEYS.slice(0, 6), { linkCapacity: 2 })).toEqual([1, 2, 4, 1, 1, 1]);
  await expect(read(KEYS, { linkCapacity: 0 })).rejects.toThrow('no response');
});
