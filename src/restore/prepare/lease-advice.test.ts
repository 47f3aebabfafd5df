import { expect, test } from 'vitest';
import { adviceWithoutSearch, FoundKeys, type LeaseAdvice, type LeaseRequest, waitingKeysOf } from './lease-advice.ts';

const BACKUP: LeaseRequest = { keepsLeaderKeys: false, isMemberData: false, hasHistory: false };

async function adviceFor(
  keys: readonly string[],
  { without = [], request = BACKUP, values = {} }: { without?: string[]; request?: LeaseRequest; values?: Record<string, string> } = {},
): Promise<LeaseAdvice> {
  const found = new FoundKeys((key) => !without.includes(String(key)));
  for (const key of [...keys, ...Object.keys(values)].toSorted()) {
    const read = () => Promise.resolve(Buffer.from(values[key] ?? '7301234567890123456'));
    await found.add(Buffer.from(key), { isLeased: !/(initialize|sync|failover|config|history)$/.test(key), read });
  }
  return found.advice(request);
}

const scopeOf = (scope: string, ...names: string[]): string[] => ['initialize', ...names].map((name) => `/service/${scope}/${name}`);
const PATRONI = ['a', 'b'].flatMap((scope) => scopeOf(scope, 'leader', 'members/pg1'));

test('the note names each leader key that the prefixes do not leave out', async () => {
  expect(await adviceFor(PATRONI)).toMatchObject({
    leaderKeys: 'omit',
    notes: [
      expect.stringMatching(/^omitting the leader keys \/service\/a\/leader, \/service\/b\/leader, /),
      expect.stringMatching(/^Patroni will not wait/),
    ],
    warnings: [],
  });
  const without = ['/service/a/leader', '/service/b/leader'];
  expect((await adviceFor([...PATRONI, '/service/b/failover'], { without })).notes[0]).toMatch(
    /^omitting the leader key \/service\/b\/failover,/,
  );
  expect(await adviceFor(PATRONI, { without })).toEqual({ notes: [], warnings: [] });
});

test('a scope of several nodes waits even without leader keys, and the note has the price and the command', async () => {
  const advice = await adviceFor(scopeOf('a', 'members/pg1', 'members/pg2', 'status'));
  expect(advice).toMatchObject({
    leaderKeys: 'omit',
    notes: [expect.stringMatching(/READ-ONLY.*failsafe_mode.*patronictl list.*: etcdctl del \/service\/a\/status$/)],
    warnings: [],
  });
  expect(waitingKeysOf(advice)).toEqual(['/service/a/status']);
});

test.each(['1', '1799533200000'])('another application whose key initialize is %s keeps its key status', async (value) => {
  const advice = await adviceFor([], { values: { '/app/initialize': value, '/app/status': 'ready' } });
  expect(advice.leaderKeys).toBeUndefined();
});

test.each([false, true])('kept keys still wait if the data has the marker of an earlier restore (a member: %s)', async (isMemberData) => {
  const request = { ...BACKUP, keepsLeaderKeys: true, isMemberData };
  const values = { '/service/a/status': '{"optime":9007199254740991}', '/service/b/status': '{"optime":5}' };
  const keys = [...scopeOf('a'), ...scopeOf('b')];
  expect(waitingKeysOf(await adviceFor(keys, { request, values }))).toEqual(['/service/a/status']);
  expect(waitingKeysOf(await adviceFor(keys, { request, values, without: ['/service/a/status'] }))).toEqual([]);
});

test('the keys that precede initialize decide about the wait too', async () => {
  const values = { '/service/a/config': '{"standby_cluster":{"port":5432}}', '/service/b/history': '[[1,1,"","","pg2"]]' };
  expect(waitingKeysOf(await adviceFor([...PATRONI, '/service/a/members/pg2'], { values }))).toEqual(['/service/b/status']);
});

test('the lock of another application stays, whatever its name', async () => {
  expect(await adviceFor(['/jobs/failover', '/jobs/leader', '/jobs/sync'])).toEqual({
    notes: [],
    warnings: [expect.stringContaining('1 key with a lease: /jobs/leader')],
  });
});

test('the note counts the leader keys that do not fit on a screen', async () => {
  const many = Array.from({ length: 22 }, (_, index) => [`/service/${index}/initialize`, `/service/${index}/leader`]).flat();
  expect((await adviceFor(many)).notes[0]).toContain('/leader and 2 more');
});

test('without a bump, the note says that the omission ends the history', async () => {
  expect((await adviceFor(PATRONI)).notes.join()).not.toContain('older revisions');
  expect((await adviceFor(PATRONI, { request: { ...BACKUP, hasHistory: true } })).notes.join()).toContain('drops the older revisions');
});

test('other keys with a lease are counted, without a word about Patroni', async () => {
  expect(await adviceFor(['/lock/1', '/lock/2', '/lock/3', '/lock/4', '/lock/5'], { without: ['/lock/1'] })).toEqual({
    notes: [],
    warnings: [
      'the data has 4 keys with a lease: /lock/2, /lock/3, /lock/4 and 1 more. Leases restart, so a former holder can regain a lock. To prevent that, end its lease with etcdctl lease revoke before clients return',
    ],
  });
});

test('the data of a member gets no advice to delete a live lock, but it may be an old copy', async () => {
  expect(await adviceFor([...PATRONI, '/lock/1'], { request: { ...BACKUP, keepsLeaderKeys: true, isMemberData: true } })).toEqual({
    leaderKeys: 'keep',
    notes: [expect.stringMatching(/^keeping the leader keys .*older than a change of the primary.*lacks committed transactions/)],
    warnings: [expect.not.stringContaining('etcdctl')],
  });
});

test('if the search fails, the build still omits the leader keys of a backup', () => {
  expect(adviceWithoutSearch(BACKUP).leaderKeys).toBe('omit');
  expect(waitingKeysOf(adviceWithoutSearch(BACKUP))).toBeUndefined();
  expect(adviceWithoutSearch({ ...BACKUP, keepsLeaderKeys: true }).leaderKeys).toBe('keep');
});
