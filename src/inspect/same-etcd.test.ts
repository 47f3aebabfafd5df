import { describe, expect, test } from 'vitest';
import { memoryDirectory, memoryKeys } from '../../test/support/etcd/memory-keys.ts';
import { checkSameEtcd } from './same-etcd.ts';

const identity = Buffer.from('/etcd-warden/identity');
const { signal } = new AbortController();
const directory = memoryDirectory([
  { key: 'a', main: 2, value: 'one' },
  { key: 'b', main: 3, value: 'two' },
  { key: String(identity), main: 4, value: '0f' },
]);
const check = (live: ReturnType<typeof memoryKeys>, backup = directory) =>
  checkSameEtcd({ directory: backup, revision: 4n, live, identity, signal });

/** Creates a fake etcd and puts the keys in the given order. */
function etcdWith(...keys: readonly (readonly [string, string])[]): ReturnType<typeof memoryKeys> {
  const etcd = memoryKeys();
  for (const [key, value] of keys) etcd.set(key, value);
  return etcd;
}

describe('the etcd that a backup belongs to', () => {
  test('has the same value for every key that has not changed since the backup', async () => {
    const etcd = etcdWith(['a', 'one'], ['b', 'two'], [String(identity), '0f'], ['b', 'changed later']);
    expect(await check(etcd)).toEqual({ kind: 'same' });
  });

  test('is distinguished by the random identity key from a cluster with the same keys', async () => {
    expect(await check(etcdWith(['a', 'one'], ['b', 'two'], [String(identity), 'aa']))).toEqual({
      kind: 'other',
      reason: '/etcd-warden/identity has not been written since the backup, but differs',
    });
  });

  test('is distinguished from a different cluster even without the identity key', async () => {
    expect(await check(etcdWith(['b', 'two']))).toEqual({ kind: 'other', reason: 'b has not been written since the backup, but differs' });
    expect(await check(etcdWith(['a', 'one'], ['b', 'two'], ['c', '']))).toEqual({
      kind: 'other',
      reason: '/etcd-warden/identity is missing',
    });
    expect(await check(etcdWith(['a', 'ONE']))).toEqual({ kind: 'other', reason: 'a has not been written since the backup, but differs' });
  });

  test('is unknown if all keys have changed since the backup', async () => {
    expect(await check(etcdWith(['x', ''], ['y', ''], ['z', ''], ['a', 'one']))).toMatchObject({ kind: 'unknown', cause: 'no-overlap' });
    expect(await check(etcdWith())).toMatchObject({ kind: 'unknown', cause: 'no-overlap' });
  });
});
