import { expect, test } from 'vitest';
import { type LeaseAdvice, LeasedKeys } from './lease-warning.ts';

function adviceFor(leasedKeys: readonly string[], { without = [] as string[], others = [] as string[] } = {}): LeaseAdvice {
  const leased = new LeasedKeys();
  for (const key of [...leasedKeys, ...others].toSorted())
    leased.add(Buffer.from(key), { isLeased: leasedKeys.includes(key), isRestored: !without.includes(key) });
  return leased.advice();
}

const PATRONI = ['/service/a/leader', '/service/a/members/pg1', '/service/b/leader', '/service/b/members/pg1'];

test('the warning names each leader key that the restore does not leave out', () => {
  expect(adviceFor(PATRONI).warnings).toEqual([expect.stringContaining('`--without /service/a/leader --without /service/b/leader`')]);
  expect(adviceFor(PATRONI, { without: ['/service/a/leader'] }).warnings).toEqual([
    expect.stringMatching(/^the leader key \/service\/b\/leader returns/),
  ]);
  expect(adviceFor(PATRONI, { without: ['/service/a/leader', '/service/b/leader'] }).warnings).toEqual([]);
});

test('a leader key is deleted instead if another restored key starts with it', () => {
  const others = ['/service/a/leaderboard'];
  expect(adviceFor(PATRONI, { others })).toEqual({
    warnings: [expect.stringContaining('`--without /service/b/leader`')],
    keysToDelete: ['/service/a/leader'],
  });
  expect(adviceFor(PATRONI, { others, without: others }).keysToDelete).toEqual([]);
});

test('the warning counts the leader keys that get no command', () => {
  const many = Array.from({ length: 22 }, (_, index) => `/service/${index}/leader`);
  expect(adviceFor(['/\0/leader', ...many]).warnings).toEqual([expect.stringContaining('No command is printed for 4 of them')]);
});

test('other keys with a lease are counted, without a word about Patroni', () => {
  expect(adviceFor(['/lock/1', '/lock/2', '/lock/3', '/lock/4', '/lock/5'], { without: ['/lock/1'] }).warnings).toEqual([
    'the data has 4 keys with a lease: /lock/2, /lock/3, /lock/4 and 1 more. Leases restart, so a former holder can regain a lock. To prevent that, delete the key with etcdctl del before clients return',
  ]);
});

test('the leader key of a running member gets no command, because its holder renews it', () => {
  const leased = new LeasedKeys();
  expect(leased.adviceForLiveData().warnings).toEqual([]);
  leased.add(Buffer.from('/service/a/leader'), { isLeased: true, isRestored: true });
  expect(leased.adviceForLiveData()).toEqual({ warnings: [expect.stringContaining('/service/a/leader. Do not delete')], keysToDelete: [] });
});

test('the data of a member may be an old copy, so its warning still names the risk of a former primary', () => {
  const leased = new LeasedKeys();
  leased.add(Buffer.from('/service/a/leader'), { isLeased: true, isRestored: true });
  expect(leased.adviceForLiveData().warnings).toEqual([expect.stringMatching(/an old copy.*can lose committed transactions/)]);
});
