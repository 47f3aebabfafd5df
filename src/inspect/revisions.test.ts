import { expect, test } from 'vitest';
import { type CountedChange, DeletionSearch } from './revisions.ts';

function searched(changes: readonly CountedChange[], maxRevisions?: number): DeletionSearch {
  const search = new DeletionSearch(maxRevisions);
  for (const change of changes) search.add(change);
  return search;
}

const put = (main: bigint, version = 1n) => ({ main, tombstone: false, version });
const deletion = (main: bigint) => ({ main, tombstone: true, version: 0n });

test.each([
  ['finds no revision if nothing was deleted', [put(2n), put(3n, 2n)], undefined],
  [
    'finds the revision before a prefix was deleted, even if one key was recreated',
    [put(2n), put(2n), put(2n), put(5n, 2n), deletion(9n), deletion(9n), deletion(9n), put(12n)],
    [8n, 3],
  ],
  ['finds the revision before the first of several deletions', [put(2n), put(3n), deletion(7n), deletion(8n)], [6n, 2]],
  ['finds the revision if the keys were created before the history starts', [deletion(9n), deletion(9n)], [8n, 2]],
  ['finds no revision if the deleted key was recreated', [put(2n), deletion(5n), put(6n)], undefined],
])('%s', (_, changes, expected) => {
  const found = searched(changes.toReversed()).result();
  expect(found && [found.revision, found.deletions]).toEqual(expected);
});

test('tracks only whether keys were deleted once there are too many revisions', () => {
  const changes = [put(2n), put(3n), put(3n), deletion(7n)];
  expect(searched(changes, 3).result()).toEqual({ revision: 6n, deletions: 1 });
  const over = searched(changes, 2);
  expect([over.result(), over.isUnclear]).toEqual([undefined, true]);
  expect(searched([put(2n), put(3n), put(4n)], 2).isUnclear).toBe(false);
});
