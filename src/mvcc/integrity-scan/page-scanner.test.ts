import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { memoryScratch } from '../../../test/support/database/history.ts';
import { BranchCache } from './branch-cache.ts';

const PAGES = Array.from({ length: 100 }, (_, page) => page);
/** Four of them fill a slab. */
const branchOf = (page: number): Buffer => Buffer.alloc(60_000 + page, `branch ${page}`);

/** @returns for each page whether the cache returns its bytes; undefined if it does not have the page */
async function fillAndRead(cache: BranchCache): Promise<(boolean | undefined)[]> {
  for (const page of PAGES) {
    cache.add(page, branchOf(page));
    await setImmediate();
  }
  return Promise.all(PAGES.map(async (page) => (await cache.read(page))?.equals(branchOf(page))));
}

test('returns the branches that do not fit in memory from a scratch file', async () => {
  const scratch = memoryScratch();
  const cache = new BranchCache(scratch, 2);
  expect(await fillAndRead(cache)).toEqual(PAGES.map(() => true));
  expect(await cache.read(100)).toBeUndefined();
  await cache.close();
  expect([scratch.made(), scratch.open()]).toEqual([1, 0]);
});

test('keeps a bounded number of branches if the scratch disk fails', async () => {
  const cache = new BranchCache({ create: () => Promise.reject(new Error('no space left')) }, 2);
  // Two held slabs, sixteen unwritten ones, and the current one.
  expect(await fillAndRead(cache)).toEqual(PAGES.map((page) => (page < 4 * 19 ? true : undefined)));
  await cache.close();
});
