import { expect, test } from 'vitest';
import { adviceWithoutSearch, FoundKeys, type LeaseAdvice, type LeaseRequest } from './lease-advice.ts';

const BACKUP: LeaseRequest = { keepsLeaderKeys: false, isMemberData: false, hasHistory: false };

function adviceFor(keys: readonly string[], { without = [] as string[], request = BACKUP } = {}): LeaseAdvice {
  const found = new FoundKeys((key) => !without.includes(String(key)));
  for (const key of keys.toSorted()) {
    found.addInitialize(Buffer.from(key), Buffer.from('7301234567890123456'));
    found.add(Buffer.from(key), { isLeased: !/(initialize|sync|failover)$/.test(key) });
  }
  return found.advice(request);
}

const PATRONI = ['a', 'b'].flatMap((scope) => ['initialize', 'leader', 'members/pg1'].map((name) => `/service/${scope}/${name}`));

test('the note names each leader key that the prefixes do not leave out', () => {
  expect(adviceFor(PATRONI)).toEqual({
    leaderKeys: 'omit',
    notes: [expect.stringMatching(/^omitting the leader keys \/service\/a\/leader, \/service\/b\/leader, .*last primary is down/)],
    warnings: [],
  });
  expect(adviceFor([...PATRONI, '/service/b/failover'], { without: ['/service/a/leader', '/service/b/leader'] }).notes).toEqual([
    expect.stringMatching(/^omitting the leader key \/service\/b\/failover,/),
  ]);
  expect(adviceFor(PATRONI, { without: ['/service/a/leader', '/service/b/leader'] })).toEqual({ notes: [], warnings: [] });
});

test('the lock of another application stays, whatever its name', () => {
  expect(adviceFor(['/jobs/failover', '/jobs/leader', '/jobs/sync'])).toEqual({
    notes: [],
    warnings: [expect.stringContaining('1 key with a lease: /jobs/leader')],
  });
});

test('the note counts the leader keys that do not fit on a screen', () => {
  const many = Array.from({ length: 22 }, (_, index) => [`/service/${index}/initialize`, `/service/${index}/leader`]).flat();
  expect(adviceFor(many).notes).toEqual([expect.stringContaining('/leader and 2 more')]);
});

test('without a bump, the note says that the omission ends the history', () => {
  expect(adviceFor(PATRONI).notes[0]).not.toContain('older revisions');
  expect(adviceFor(PATRONI, { request: { ...BACKUP, hasHistory: true } }).notes[0]).toContain('drops the older revisions');
});

test('other keys with a lease are counted, without a word about Patroni', () => {
  expect(adviceFor(['/lock/1', '/lock/2', '/lock/3', '/lock/4', '/lock/5'], { without: ['/lock/1'] })).toEqual({
    notes: [],
    warnings: [
      'the data has 4 keys with a lease: /lock/2, /lock/3, /lock/4 and 1 more. Leases restart, so a former holder can regain a lock. To prevent that, end its lease with etcdctl lease revoke before clients return',
    ],
  });
});

test('the data of a member gets no advice to delete a live lock, but it may be an old copy', () => {
  expect(adviceFor([...PATRONI, '/lock/1'], { request: { ...BACKUP, keepsLeaderKeys: true, isMemberData: true } })).toEqual({
    leaderKeys: 'keep',
    notes: [expect.stringMatching(/^keeping the leader keys .*older than a change of the primary.*lacks committed transactions/)],
    warnings: [expect.not.stringContaining('etcdctl')],
  });
});

test('if the search fails, the build still omits the leader keys of a backup', () => {
  expect(adviceWithoutSearch(BACKUP).leaderKeys).toBe('omit');
  expect(adviceWithoutSearch({ ...BACKUP, keepsLeaderKeys: true }).leaderKeys).toBe('keep');
});
