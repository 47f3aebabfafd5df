import { expect, test } from 'vitest';
import { RoundTrips } from '../../test/support/stores/round-trips.ts';
import { FRAME_LENGTH } from '../archive/zstd/frames.ts';
import { mapValues } from './values.ts';

const { signal } = new AbortController();
const FRAMES = Array.from({ length: 100 }, (_, index) => (index * 37) % 100);

async function readScattered(isRemote: boolean) {
  const trips = new RoundTrips();
  const order: number[] = [];
  const values = FRAMES.map((frame) => ({
    valueBytes: 1,
    at: frame * FRAME_LENGTH,
    isRemote,
    value() {
      order.push(frame);
      return trips.run(async () => Buffer.of(frame));
    },
  }));
  return { results: await mapValues(values, (value) => value[0], signal), order, trips };
}

test('values in a hundred frames of a bucket take few consecutive round trips', async () => {
  const { results, trips } = await readScattered(true);
  expect(results).toEqual(FRAMES);
  expect(trips.consecutive).toBeLessThanOrEqual(10);
});

test('a local file, which may reuse its buffer, is read one value at a time in file order', async () => {
  const { results, order, trips } = await readScattered(false);
  expect(results).toEqual(FRAMES);
  expect(order).toEqual([...FRAMES.keys()]);
  expect(trips.consecutive).toBe(100);
});
