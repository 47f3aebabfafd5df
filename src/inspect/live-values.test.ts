import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { LiveValues } from './live-values.ts';

const { signal } = new AbortController();
const KEYS: Buffer[] = Array.from({ length: 1000 }, (_, at) => Buffer.from(`/app/${String(at).padStart(4, '0')}`));

/**
 * Reads every `step`th value of the first `keys` keys. Only those were written after the backup.
 * @returns for each round trip, the number of keys in each request
 */
async function read({ keys = KEYS.length, step = 1, padding = 0, linkCapacity = Infinity, replyCapacity = Infinity } = {}) {
  const roundTrips: number[][] = [];
  const pending: number[] = [];
  let response: Promise<unknown> | undefined;
  const values = new LiveValues({
    async getAll(first, last) {
      const found = KEYS.slice(KEYS.indexOf(first), KEYS.indexOf(last) + 1);
      pending.push(found.length);
      response ??= nextTurn().then(() => {
        roundTrips.push(pending.splice(0));
        response = undefined;
      });
      await response;
      if (sum(roundTrips.at(-1)!) > linkCapacity) throw new WardenError('timeout', 'no response');
      if (found.length > replyCapacity) throw new WardenError('etcd-failed', 'too large', { cause: TOO_LARGE });
      const record = { createRevision: 2n, modRevision: 2n, version: 1n, lease: 0n, unknown: [] };
      return found.map((key) => ({ ...record, key, value: Buffer.concat([Buffer.alloc(padding), key]) }));
    },
  });
  const listing = { records: KEYS.map((key, at) => ({ key, modRevision: at % step === 0 ? 9n : 2n })), writtenAfter: 5n };
  for (let at = 0; at < keys; at += step) expect((await values.read(listing, at, signal)).subarray(padding)).toEqual(KEYS[at]);
  return roundTrips;
}

const TOO_LARGE = new Error('grpc: received message larger than max (5242880 vs. 4194304)');
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

test('1 000 adjacent values take 22 requests, and none loads more than a page', async () => {
  const requests = (await read()).flat();
  expect(requests).toHaveLength(22);
  expect(Math.max(...requests)).toBe(62);
});

test('values between which a few keys are unchanged share a request', async () => {
  const requests = (await read({ step: 3 })).flat();
  expect(requests.length).toBeLessThan(25);
  expect(Math.max(...requests)).toBeLessThanOrEqual(62);
});

test('values that lie far apart share a round trip, and no other value is loaded', async () => {
  const roundTrips = await read({ step: 10 });
  expect(roundTrips.map(sum)).toEqual([1, 2, 4, 8, 16, 32, 37]);
  expect(roundTrips.flat()).toHaveLength(100);
});

test('large values are read a few at a time', async () => {
  expect(await read({ keys: 9, padding: 2 ** 20 })).toEqual([[1], [2], [3], [3]]);
});

test('a response that is too large makes the next requests smaller', async () => {
  expect((await read({ keys: 6, replyCapacity: 2 })).flat()).toEqual([1, 2, 4, 1, 2]);
});

test('values are read one by one after a timeout, and a second timeout is an error', async () => {
  expect((await read({ keys: 6, linkCapacity: 2 })).flat()).toEqual([1, 2, 4, 1, 1, 1]);
  await expect(read({ linkCapacity: 0 })).rejects.toThrow('no response');
});
