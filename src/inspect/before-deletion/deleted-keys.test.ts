import { describe, expect, test } from 'vitest';
import type { KeyRevision } from '../types.ts';
import { DeletedKeys, type DeletionFilter } from './deleted-keys.ts';
import { groupDeletions } from './deletion-groups.ts';
import { lossOf } from './newer-values.ts';

const NEWEST: DeletionFilter = { from: undefined, includesLeased: false };

/** A negative number is a deletion at that revision. A key that starts with `lock` has a lease. */
type Changes = Readonly<Record<string, readonly number[]>>;

function changeOf(key: string, revision: number): KeyRevision {
  const lease = key.startsWith('lock') && revision > 0 ? 7n : 0n;
  return { main: BigInt(Math.abs(revision)), sub: 0n, tombstone: revision < 0, createRevision: 1n, version: 1n, lease, valueBytes: 1 };
}

function addSnapshot(deleted: DeletedKeys, [first, last]: readonly [number, number], changes: Changes): DeletedKeys {
  deleted.continueAt(BigInt(last));
  for (const [key, revisions] of Object.entries(changes))
    deleted.addEntry({ key: Buffer.from(key), revisions: revisions.map((each) => changeOf(key, each)) }, BigInt(first), { kind: 'etcd' });
  deleted.finishSnapshot(BigInt(first));
  return deleted;
}

function inEtcd(first: number, changes: Changes, last?: bigint, maxKept?: number): DeletedKeys {
  return addSnapshot(new DeletedKeys(100n, last, maxKept), [first, 100], changes);
}

/** Returns each chosen key with the revision of its value. A question mark means that it may be stale. */
function chosen(deleted: DeletedKeys, filter: Partial<DeletionFilter> = {}): string[] {
  const { keys } = deleted.choose({ ...NEWEST, ...filter });
  return keys.map(({ key, put, isExact }) => `${key.toString()}@${put.main}${isExact ? '' : '?'}`).toSorted();
}

describe('the chosen deletion', () => {
  const QUEUE = { done: [2, -3], a: [4, 5, -9], b: [6, -9], lock: [7, -9], lock2: [10, -11], back: [12, -13, 14] };

  test('is the newest one of keys without a lease that are still missing, with the leased keys of that revision', () => {
    expect(chosen(inEtcd(1, QUEUE))).toEqual(['a@5', 'b@6', 'lock@7']);
  });

  test('stays the same if a flag allows keys with a lease, unless there are no others', () => {
    expect(chosen(inEtcd(1, QUEUE), { includesLeased: true })).toEqual(['a@5', 'b@6', 'lock@7']);
    expect(chosen(inEtcd(1, { lock: [7, -9] }))).toEqual([]);
    expect(chosen(inEtcd(1, { lock: [7, -9] }), { includesLeased: true })).toEqual(['lock@7']);
  });

  test('includes all from a revision on, or those of a range', () => {
    expect(chosen(inEtcd(1, QUEUE), { from: 3n })).toEqual(['a@5', 'b@6', 'done@2', 'lock@7']);
    expect(chosen(inEtcd(1, QUEUE, 8n), { from: 3n })).toEqual(['done@2']);
  });

  test('of a key that was deleted twice is the second one', () => {
    expect(chosen(inEtcd(1, { a: [2, -3, 50, -51] }))).toEqual(['a@50']);
  });

  test('is found although more earlier ones exist than are kept', () => {
    const jobs = Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`job${index}`, [2, -10 - index]]));
    expect(chosen(inEtcd(1, { a: [3, -90], ...jobs }, undefined, 3))).toEqual(['a@3']);
  });
});

describe('after a compaction at revision 50', () => {
  test('older sources are needed only if they can have the newest deletion', () => {
    expect(inEtcd(50, { a: [40, -51] }).isSettled(NEWEST)).toBe(true);
    expect(inEtcd(50, { a: [40, -51] }).isSettled({ ...NEWEST, from: 50n })).toBe(false);
    expect(inEtcd(50, { lock: [40, -51] }).isSettled(NEWEST)).toBe(false);
  });

  test.each([
    [49, ['a@10']],
    [48, ['a@10?']],
  ])('a backup that ends at %i gives %j, whether or not etcd has kept the tombstone', (last, expected) => {
    for (const left of [{ a: [-50] }, {}] as Changes[])
      expect(chosen(addSnapshot(inEtcd(50, { ...left, kept: [20] }), [1, last], { a: [10], kept: [20] }))).toEqual(expected);
  });

  test('what an unfinished compaction has left of a deletion is not taken for all of it', () => {
    const deleted = inEtcd(50, { b: [30, -45] });
    expect(deleted.choose(NEWEST)).toMatchObject({ keys: [], valueless: 1 });
    expect(chosen(addSnapshot(deleted, [1, 60], { a: [29, -45], b: [30, -45] }))).toEqual(['a@29', 'b@30']);
  });

  test('a deletion whose values are lost is not replaced by an older one', () => {
    const deleted = addSnapshot(inEtcd(50, { a: [-50] }), [1, 30], { done: [10, -11] });
    expect(deleted.choose(NEWEST)).toMatchObject({ keys: [], valueless: 1, earlier: [{ by: 11n }] });
    expect(chosen(deleted, { from: 11n })).toEqual(['done@10']);
  });

  test('a value from before a gap may be stale, even if a newer source has the exact deletion', () => {
    const deleted = inEtcd(50, {});
    deleted.addChange(Buffer.from('a'), changeOf('a', -45), { kind: 'etcd' });
    deleted.until = 40n;
    expect(chosen(addSnapshot(deleted, [1, 30], { a: [10] }))).toEqual(['a@10?']);
    expect(deleted.gaps).toEqual([{ first: 31n, last: 40n }]);
  });
});

describe('the loss that `get latest --put-prefix` would repair', () => {
  /** Each key has the revisions of its creation and its deletion. The backup has those that start with `old`. */
  function loss(lives: Readonly<Record<string, readonly [number, number]>>): string {
    const changes = Object.fromEntries(Object.entries(lives).map(([key, [created, deleted]]) => [key, [created, -deleted]]));
    const { keys } = inEtcd(1, changes).choose({ ...NEWEST, from: 1n });
    const created = keys.map((each) => ({ ...each, put: { ...each.put, createRevision: each.put.main } }));
    const found = lossOf(created, ({ key }) => key.toString().startsWith('old'))!;
    return `${found.keys.map(({ key }) => key.toString()).join(' ')} from ${found.from}`;
  }

  test('lacks the jobs that finished before it, and those that came after it', () => {
    expect(loss({ before: [10, 11], old: [2, 20], after: [21, 22] })).toBe('old from 20');
  });

  test('has the newer keys that a script deleted one by one', () => {
    expect(loss({ old1: [2, 20], between: [10, 21], old2: [3, 22], last: [11, 23] })).toBe('last old2 between old1 from 20');
  });

  test('is undone from the deletion of a range, although a job of the backup finished earlier', () => {
    expect(loss({ oldJob: [2, 12], old: [3, 20], added: [10, 20] })).toBe('old added oldJob from 20');
  });
});

describe('earlier deletions', () => {
  const groupsOf = (...revisions: number[]): string[] =>
    groupDeletions(revisions.map((by) => ({ key: Buffer.from('k'), by: BigInt(by), intactUntil: BigInt(by - 1) }))).map(
      ({ first, last, keys }) => `${keys} in ${first}-${last}`,
    );

  test('are listed one by one if they are few', () => {
    expect(groupsOf(9, 8, 8)).toEqual(['1 in 9-9', '2 in 8-8']);
  });

  test('keep a script together, apart from a large deletion and from what came before a pause', () => {
    expect(groupsOf(90, 89, 88, 87, 86, 86, 86, 86, 85, 84, 40, 39)).toEqual(['4 in 87-90', '4 in 86-86', '2 in 84-85', '2 in 39-40']);
  });
});
