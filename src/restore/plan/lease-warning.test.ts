import { expect, test } from 'vitest';
import { LeasedKeys } from './lease-warning.ts';

function warningsFor(keys: readonly string[], without: readonly string[] = []): string[] {
  const leased = new LeasedKeys();
  for (const key of keys.toSorted()) leased.add(Buffer.from(key), !without.includes(key));
  return leased.warnings();
}

const PATRONI = ['/service/a/leader', '/service/a/members/pg1', '/service/b/leader', '/service/b/members/pg1'];

test('the warning names each leader key that the restore does not leave out', () => {
  expect(warningsFor(PATRONI)).toEqual([expect.stringContaining('`--without /service/a/leader --without /service/b/leader`')]);
  expect(warningsFor(PATRONI, ['/service/a/leader'])).toEqual([expect.stringMatching(/^the leader key \/service\/b\/leader returns/)]);
  expect(warningsFor(PATRONI, ['/service/a/leader', '/service/b/leader'])).toEqual([]);
});

test('other keys with a lease are counted, without a word about Patroni', () => {
  expect(warningsFor(['/lock/1', '/lock/2', '/lock/3', '/lock/4', '/lock/5'], ['/lock/1'])).toEqual([
    'the data has 4 keys with a lease: /lock/2, /lock/3, /lock/4 and 1 more. Leases restart, so a former holder can regain a lock. --without PREFIX leaves keys out',
  ]);
});
