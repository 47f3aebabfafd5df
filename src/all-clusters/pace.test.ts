import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { type Load, workOnEach } from './pace.ts';

const clusters = Array.from({ length: 100 }, (_, index) => index);

/** In each round, the timeout ends for all clusters in progress. */
async function countRounds(load: Load): Promise<number> {
  const waiting: (() => void)[] = [];
  const hang = (cluster: number): Promise<number> => new Promise((resolve) => waiting.push(() => resolve(cluster)));
  const results = Array.fromAsync(workOnEach(clusters, load, hang));
  let rounds = 0;
  for (await nextTurn(); waiting.length > 0; await nextTurn()) {
    rounds += 1;
    for (const timeOut of waiting.splice(0).reverse()) timeOut();
  }
  expect(await results).toEqual(clusters);
  return rounds;
}

test('100 clusters that hang take four timeouts of light work', async () => {
  expect(await countRounds('light')).toBe(4);
});

test('heavy work takes one cluster at a time', async () => {
  expect(await countRounds('heavy')).toBe(100);
});

test('results do not pile up behind a slow cluster', async () => {
  const slow = Promise.withResolvers<void>();
  let started = 0;
  const results = Array.fromAsync(workOnEach(clusters, 'light', () => (++started === 1 ? slow.promise : Promise.resolve())));
  await nextTurn();
  expect(started).toBe(25);
  slow.resolve();
  expect(await results).toHaveLength(100);
});
