import { expect, test } from 'vitest';
import { type CountedChange, DeletionSearch } from './deletions.ts';

function searched(changes: readonly CountedChange[], most?: number): DeletionSearch {
  const search = new DeletionSearch(most);
  for (const change of changes) search.add(change);
  return search;
}

const made = (main: bigint, version = 1n) => ({ main, tombstone: false, version });
const gone = (main: bigint) => ({ main, tombstone: true, version: 0n });

test.each([
  ['finds no revision if nothing was deleted', [made(2n), made(3n, 2n)], undefined],
  [
    'finds the revision before a prefix was deleted, even if one key was recreated',
    [made(2n), made(2n), made(2n), made(5n, 2n), gone(9n), gone(9n), gone(9n), made(12n)],
    [8n, 3],
  ],
  ['finds the revision before the first of several deletions', [made(2n), made(3n), gone(7n), gone(8n)], [6n, 2]],
  ['finds the revision if the keys were created before the history starts', [gone(9n), gone(9n)], [8n, 2]],
  ['finds no revision if the deleted key was recreated', [made(2n), gone(5n), made(6n)], undefined],
])('%s', (_, changes, expected) => {
  const found = searched(changes.toReversed()).result();
  expect(found && [found.revision, found.deletions]).toEqual(expected);
});

test('tracks only whether keys were deleted once there are too many revisions', () => {
  const changes = [made(2n), made(3n), made(3n), gone(7n)];
  expect(searched(changes, 3).result()).toEqual({ revision: 6n, deletions: 1 });
  const over = searched(changes, 2);
  expect([over.result(), over.isUnclear]).toEqual([undefined, true]);
  expect(searched([made(2n), made(3n), made(4n)], 2).isUnclear).toBe(false);
});
