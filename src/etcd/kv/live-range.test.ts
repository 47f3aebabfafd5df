import { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { rangeModel } from '../../../test/support/etcd/range-model.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { type ComparisonRead, readComparisonPages } from './live-range.ts';
import { isAnyPageBounded, NUL } from './pages.ts';

const { signal } = new AbortController();

function keysOf(length: number, first = 0): string[] {
  return Array.from({ length }, (_, at) => `/app/${first + at}`).sort();
}

function pagesOf(range: ComparisonRead['range'], backup: readonly string[], allowsLargePages = false) {
  const expected = Readable.from(backup.map((key) => ({ key: Buffer.from(key) })));
  return readComparisonPages({ range, span: { key: NUL, rangeEnd: NUL }, expected, allowsLargePages }, signal);
}

/** Each turn of the event loop is one round trip. */
async function read(live: readonly string[], backup: readonly string[], allowsLargePages = false) {
  const model = rangeModel(live);
  const requestedKeys: number[][] = [];
  let response: Promise<unknown> | undefined;
  const range: ComparisonRead['range'] = async (request) => {
    if (response === undefined) requestedKeys.push([]);
    requestedKeys.at(-1)!.push(Number(request.limit));
    response ??= nextTurn().then(() => (response = undefined));
    await response;
    return model.range(request);
  };
  const pages = await Array.fromAsync(pagesOf(range, backup, allowsLargePages));
  return { requestedKeys, keys: pages.flatMap(({ records }) => records.map((record) => keyOf(record).toString())) };
}

test('every live key is read once, in at most 8 pages of 62 keys at a time, whatever the backup has', async () => {
  const keys = fc.tuple(fc.constantFrom(0, 930, 3_000, 10_000), fc.constantFrom(0, 500, 50_000));
  await fc.assert(
    fc.asyncProperty(keys, keys, async (live, backup) => {
      const found = await read(keysOf(...live), keysOf(...backup));
      expect(found.keys.join()).toBe(keysOf(...live).join());
      expect(Math.max(...found.requestedKeys.flat())).toBeLessThanOrEqual(62);
      expect(Math.max(...found.requestedKeys.map(({ length }) => length))).toBeLessThanOrEqual(8);
    }),
    { seed: 1, numRuns: 15 },
  );
});

test.each([
  ['small', 12, true],
  ['large', 48, false],
])('22 000 keys of a %s database take %i round trips', async (_, roundTrips, allowsLargePages) => {
  const all = keysOf(22_000);
  const { keys, requestedKeys } = await read(all, all, allowsLargePages);
  expect(keys.join()).toBe(all.join());
  expect(requestedKeys).toHaveLength(roundTrips);
});

test('reading ahead pauses for a slow caller, and is canceled when the caller stops', async () => {
  const all = keysOf(2_000);
  const model = rangeModel(all, Buffer.alloc(2 ** 18));
  const signals: AbortSignal[] = [];
  const pages = pagesOf((request, own) => {
    signals.push(own);
    return model.range(request);
  }, all);
  await pages.next();
  await nextTurn();
  await pages.return();
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true]);
});

test('a span that fails ends the read after all keys before it', async () => {
  const all = keysOf(3_000);
  const model = rangeModel(all);
  const range: ComparisonRead['range'] = async (request) => {
    if (Buffer.from(request.key!).toString() === all[929]) throw new Error('compacted');
    await nextTurn();
    return model.range(request);
  };
  let keys = 0;
  await expect(Array.fromAsync(pagesOf(range, all), ({ records }) => (keys += records.length))).rejects.toThrow('compacted');
  expect(keys).toBe(929);
});

test('only a current size of at most 96 MiB allows large pages', () => {
  expect(isAnyPageBounded({ dbSizeInUse: 96 * 2 ** 20, revision: 7n }, 7n)).toBe(true);
  expect(isAnyPageBounded({ dbSizeInUse: 97 * 2 ** 20, revision: 7n }, 7n)).toBe(false);
  expect(isAnyPageBounded({ dbSizeInUse: 4096, revision: 6n }, 7n)).toBe(false);
  expect(isAnyPageBounded({ dbSizeInUse: 0, revision: 7n }, 7n)).toBe(false);
});
