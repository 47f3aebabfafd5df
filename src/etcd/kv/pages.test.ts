import fc from 'fast-check';
import { expect, test } from 'vitest';
import { rangeModel } from '../../../test/support/etcd/range-model.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { NUL, readPages, type Span } from './pages.ts';

async function read(sorted: readonly string[], span: Span) {
  const { range, cost } = rangeModel(sorted);
  const pages = await Array.fromAsync(readPages(range, span));
  const keys = pages.flatMap(({ records }) => records.map((record) => keyOf(record).toString('latin1')));
  return { ...cost, keys, spans: pages.map((page) => page.span) };
}

test('pages have every key of the range once, and their spans leave no gap', async () => {
  const text = fc.string({ unit: fc.constantFrom('\0', '/', 'a', '\xfe', '\xff'), minLength: 1, maxLength: 5 });
  const directories = fc.array(fc.tuple(text, fc.constantFrom(1, 70, 4_500), fc.constantFrom(2, 36)), { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.asyncProperty(directories, fc.option(text), async (given, end) => {
      const keysOf = ([prefix, length, radix]: (typeof given)[number]) => Array.from({ length }, (_, at) => prefix + at.toString(radix));
      const all = [...new Set(given.flatMap(keysOf))].sort();
      const span = { key: NUL, rangeEnd: Buffer.from(end ?? '\0', 'latin1') };
      const { keys, spans } = await read(all, span);
      expect(keys.join()).toBe(all.filter((key) => span.rangeEnd.equals(NUL) || key < end!).join());
      expect([...spans.map(({ key }) => key), span.rangeEnd]).toEqual([span.key, ...spans.map(({ rangeEnd }) => rangeEnd)]);
    }),
    { seed: 108, numRuns: 12 },
  );
});

test.each([
  ['numbers', (at: number) => `/meta/${String(at).padStart(7, '0')}`],
  [
    'objects',
    (at: number) => `/registry/${['events', 'pods', 'secrets'][at % 3]}/team-${at % 40}/web-${(at * 2_654_435_761).toString(36)}`,
  ],
])('etcd counts fewer keys than for pages of 500 that end with the range: %s', async (_, keyAt) => {
  const length = 40_000;
  const { requests, countedKeys } = await read(Array.from({ length }, (__, at) => keyAt(at)).sort(), { key: NUL, rangeEnd: NUL });
  expect(countedKeys).toBeLessThan((length / 500) * (length / 2));
  expect(requests).toBeLessThan(length / 45);
});
