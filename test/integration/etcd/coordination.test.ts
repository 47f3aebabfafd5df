// @programs etcd etcd-3.6
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test, type TestContext } from 'vitest';
import { type Coordination, type Lock, type LockResult, openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import type { Campaign } from '../../../src/etcd/coordination/leader-election.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run, startProcess, until } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const PREFIX = '/etcd-warden';
/** The lease is renewed after a third of its TTL. An etcdctl call and brief CPU starvation must fit into the rest. */
const TTL = 6;

function open(access: ClusterAccess, keyPrefix = PREFIX, seconds = TTL): Coordination {
  return openCoordination(access, { keyPrefix, lockTtlSeconds: seconds, leaderTtlSeconds: seconds, rolloutMs: 0 });
}

describe('two daemons on one cluster', () => {
  let cluster: Cluster;
  let a: Coordination;
  let b: Coordination;

  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3 });
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    a = open(cluster.access());
    b = open(cluster.access());
    return async () => {
      await a.close();
      await b.close();
    };
  });

  test('in each of a hundred races for the lock, exactly one daemon wins and the other learns the holder', async () => {
    for (let round = 0; round < 100; round++) {
      const results = await Promise.all([a.lock(`a ${round}`), b.lock(`b ${round}`)]);
      const winners = results.filter((result) => result.outcome === 'held');
      const losers = results.filter((result) => result.outcome === 'held-by-other');
      expect([winners.length, losers.length]).toEqual([1, 1]);
      expect(losers[0]).toMatchObject({
        holder: expect.stringMatching(new RegExp(`pid ${process.pid} .*\\([ab] ${round}\\) since 20`)) as string,
      });
      await lockOf(winners[0]!).release();
    }
  });

  test('a lost lock is reported with its new holder', async () => {
    const lock = lockOf(await a.lock('ours'));
    const reported: (string | undefined)[] = [];
    lock.onLost((holder) => reported.push(holder));
    // Revoking the lease has the same effect as its expiry: the key is deleted with it.
    const [lease] = /^[0-9a-f]{8,}$/m.exec(await cluster.etcdctl(['lease', 'list']))!;
    await cluster.etcdctl(['lease', 'revoke', lease]);
    const other = lockOf(await b.lock('theirs'));
    expect(await lock.fetchOtherHolder()).toContain('(theirs)');
    await until(() => reported.some((holder) => holder?.includes('(theirs)')), 'the loss was not reported');
    await other.release();
  });

  test('slots are served once, and the record only moves forward', async () => {
    const now = Date.now();
    const slot = (minutes: number): string => new Date(now + minutes * 60_000).toISOString();
    expect(await a.isSlotServed(slot(-60))).toBe(false);
    await a.recordSlot(slot(-60), 'first');
    expect(await b.isSlotServed(slot(-60))).toBe(true);
    expect(await b.isSlotServed(slot(-120))).toBe(true);
    expect(await b.isSlotServed(slot(0))).toBe(false);
    await Promise.all([a.recordSlot(slot(0), 'newer'), b.recordSlot(slot(-30), 'older')]);
    expect(await a.isSlotServed(slot(0))).toBe(true);
    expect(JSON.parse(await cluster.etcdctl(['get', '--print-value-only', `${PREFIX}/slots/test`]))).toMatchObject({ id: 'newer' });
  });

  test('a record from a clock that is far ahead does not block backups', async () => {
    await a.recordSlot(new Date(Date.now() + 365 * 86_400_000).toISOString(), 'from the future');
    expect(await b.isSlotServed(new Date().toISOString())).toBe(false);
    await b.recordSlot(new Date().toISOString(), 'now');
    expect(JSON.parse(await cluster.etcdctl(['get', '--print-value-only', `${PREFIX}/slots/test`]))).toMatchObject({ id: 'now' });
  });

  test('a foreign value in our keys is reported, not trusted', async () => {
    await cluster.etcdctl(['put', `${PREFIX}/lock`, 'hands off']);
    await cluster.etcdctl(['put', `${PREFIX}/slots/test`, '{"slot":7}']);
    expect(await a.lock('x')).toMatchObject({ outcome: 'stuck', reason: expect.stringMatching(/has no lease.*hands off/) as string });
    expect(await a.isSlotServed(new Date().toISOString())).toBe(false);
    await cluster.etcdctl(['del', `${PREFIX}/lock`]);
  });

  test('a backup does not wait for a lock with a lease of a year', async () => {
    const lease = (await cluster.etcdctl(['lease', 'grant', '31536000'])).split(' ')[1]!;
    await cluster.etcdctl(['put', `${PREFIX}/lock`, 'hands off', '--lease', lease]);
    expect(await a.lock('x', undefined, { outlive: true })).toMatchObject({ outcome: 'stuck' });
    await cluster.etcdctl(['lease', 'revoke', lease]);
  });

  test('a leader key without a lease names no active daemon, and exactly one daemon replaces it', async () => {
    await cluster.etcdctl(['put', `${PREFIX}/leader/test`, '{"holder":"h pid 1","purpose":"daemon"}']);
    expect(await a.readActiveDaemon()).toBeUndefined();
    const campaigns = [a.campaign('a'), b.campaign('b')];
    await Promise.all(campaigns.map(({ settled }) => settled));
    expect(campaigns.map(({ leadership }) => leadership.role).sort()).toEqual(['leader', 'standby']);
  });

  test('a slot that was served in another cluster, and mirrored, is not served here', async () => {
    const slot = new Date().toISOString();
    await cluster.etcdctl(['put', `${PREFIX}/slots/test`, JSON.stringify({ slot, id: 'theirs', cluster: 'aa' })]);
    expect(await a.isSlotServed(slot)).toBe(false);
    await a.recordSlot(slot, 'ours');
    expect(await b.isSlotServed(slot)).toBe(true);
  });

  test('a lock whose key was deleted is lost although its lease is alive, and is reacquired', async () => {
    const lock = lockOf(await a.lock('ours'));
    const reported: (string | undefined)[] = [];
    lock.onLost((holder) => reported.push(holder));
    await cluster.etcdctl(['del', `${PREFIX}/lock`]);
    // The loss is detected at the next renewal, which succeeds because the lease is alive.
    await until(() => reported.length > 0, 'the loss was not reported');
    await until(() => lock.held, 'the lock was not reacquired');
    expect(reported).toEqual([undefined]);
    await cluster.etcdctl(['del', `${PREFIX}/lock`]);
    expect(await lock.fetchOtherHolder()).toBeUndefined();
    expect(lock.held).toBe(false);
    await lock.release();
  });

  test('the lock of a killed process expires with its lease', async () => {
    const holder = startProcess(process.execPath, [
      new URL('lock-holder.ts', import.meta.url).pathname,
      cluster.endpoints[0]!,
      String(TTL),
    ]);
    await until(
      () => holder.output().includes('held'),
      () => `the other process did not acquire the lock: ${holder.output()}`,
    );
    expect(await a.lock('ours')).toMatchObject({ outcome: 'held-by-other', holder: expect.stringContaining('(holding on)') as string });
    holder.kill('SIGKILL');
    await holder.exited;
    let result: LockResult | undefined;
    await until(async () => (result = await a.lock('ours')).outcome === 'held', 'the lock did not expire', { everyMs: 100 });
    await lockOf(result!).release();
  });
});

// Each test waits for its own lease. They run concurrently, so the leases can be long enough for a busy host.
describe.concurrent('across lease renewals', () => {
  const SECONDS = 4;
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3 });
  });
  afterAll(() => cluster?.stop());

  function pair({ onTestFinished }: TestContext, prefix: string): [Coordination, Coordination] {
    const both: [Coordination, Coordination] = [open(cluster.access(), prefix, SECONDS), open(cluster.access(), prefix, SECONDS)];
    onTestFinished(async () => {
      for (const each of both) await each.close();
    });
    return both;
  }

  test('of two concurrent candidates one becomes active, and the standby takes over within its poll interval', async (context) => {
    const [a, b] = pair(context, '/campaign');
    const campaigns = [a.campaign('daemon'), b.campaign('daemon')];
    await Promise.all(campaigns.map((campaign) => campaign.settled));
    expect(campaigns.map((campaign) => campaign.leadership.role).sort()).toEqual(['leader', 'standby']);
    const leader = campaigns.find((campaign) => campaign.leadership.role === 'leader')!;
    const standby = campaigns.find((campaign) => campaign !== leader)!;
    const roles: string[] = [];
    standby.onChange((leadership) => roles.push(leadership.role));
    await delay(SECONDS * 1500);
    expect(standby.leadership.role).toBe('standby');
    await leader.resign();
    await until(() => standby.leadership.role === 'leader', 'the standby did not take over');
    expect(roles).toEqual(['standby', 'leader']);
  });

  test('a daemon that yields becomes the standby of its successor', async (context) => {
    const [a, b] = pair(context, '/yields');
    const first = a.campaign('daemon');
    await first.settled;
    const second = b.campaign('daemon');
    await second.settled;
    first.yieldToStandby();
    await until(() => first.leadership.role === 'standby' && second.leadership.role === 'leader', 'the roles were not swapped');
  });

  async function expectTakeoverOnlyAfterResignation(leader: Campaign, standby: Campaign): Promise<void> {
    const roles: string[] = [];
    leader.onChange(({ role }) => roles.push(role));
    leader.yieldToStandby();
    await until(() => roles.length === 3, 'the lease stayed vacant');
    expect(roles).toEqual(['leader', 'unknown', 'leader']);
    await leader.resign();
    await until(() => standby.leadership.role === 'leader', 'the standby did not take over');
  }

  test('a standby that holds back leaves the lease to a daemon that yields, but succeeds one that has gone', async (context) => {
    const [a, b] = pair(context, '/holds-back');
    const first = a.campaign('daemon');
    await first.settled;
    const second = b.campaign('daemon', (signal) => delay(600_000, undefined, { signal }).catch(() => undefined));
    await second.settled;
    await expectTakeoverOnlyAfterResignation(first, second);
  });

  test('a standby without a backup schedule leaves the lease to a daemon that yields, but succeeds one that has gone', async (context) => {
    const [a, b] = pair(context, '/no-backups');
    const settings = { timeZone: 'UTC', file: undefined, digest: undefined };
    const first = a.campaign('daemon');
    first.publish({ ...settings, cron: '0 * * * *' });
    await first.settled;
    const second = b.campaign('daemon');
    second.publish({ ...settings, cron: undefined });
    await second.settled;
    await expectTakeoverOnlyAfterResignation(first, second);
  });

  test('a standby with a backup schedule learns whether the active daemon has one, and does not displace it', async (context) => {
    const [a, b] = pair(context, '/idle-leader');
    const settings = { timeZone: 'UTC', file: undefined, digest: undefined };
    const first = a.campaign('daemon');
    first.publish({ ...settings, cron: undefined });
    await first.settled;
    const second = b.campaign('daemon');
    second.publish({ ...settings, cron: '0 * * * *' });
    const changes: boolean[] = [];
    second.onChange((state) => changes.push('stopsBackups' in state));
    await until(() => changes.at(-1) === true, 'the standby did not see that backups have stopped');
    first.publish({ ...settings, cron: '0 2 * * *' });
    await until(() => changes.at(-1) === false, 'the standby did not see the new schedule');
    expect([first.leadership.role, second.leadership.role]).toEqual(['leader', 'standby']);
  });

  test('a standby with other retention rules reports them, and shows them to every host until they agree', async (context) => {
    const [a, b] = pair(context, '/retention');
    const settings = { cron: '0 * * * *', timeZone: 'UTC', file: undefined, digest: undefined };
    const first = a.campaign('daemon');
    first.publish({ ...settings, retention: { s3: 'keepDaily 2' } });
    await first.settled;
    const second = b.campaign('daemon');
    second.publish({ ...settings, retention: { s3: 'keepDaily 30' } });
    const readRules = async (): Promise<string | undefined> => (await a.readHolders()).standby?.settings?.retention?.['s3'];
    await until(async () => (await readRules()) === 'keepDaily 30', 'the standby did not publish its rules');
    expect(second.leadership).toMatchObject({
      otherRetention: expect.stringContaining('by "keepDaily 2", not by "keepDaily 30"') as string,
    });
    first.publish({ ...settings, retention: { s3: 'keepDaily 30' } });
    await until(async () => (await readRules()) === undefined, 'the standby did not remove its key');
    expect(second.leadership).not.toHaveProperty('otherRetention');
  });

  test('a standby without a backup schedule waits anew if a restarted daemon yields', async (context) => {
    const [a, b] = pair(context, '/restarted');
    const campaign = async (coordination: Coordination, cron: string | undefined): Promise<Campaign> => {
      const started = coordination.campaign('daemon');
      started.publish({ cron, timeZone: 'UTC', file: undefined, digest: undefined });
      await started.settled;
      return started;
    };
    const first = await campaign(a, '0 * * * *');
    await campaign(b, undefined);
    await first.resign();
    // The standby polls three times per TTL, so it sees the vacancy, and then the restarted daemon.
    await delay(SECONDS * 500);
    const restarted = await campaign(a, '0 * * * *');
    await delay(SECONDS * 1000);
    const roles: string[] = [];
    restarted.onChange(({ role }) => roles.push(role));
    restarted.yieldToStandby();
    await until(() => roles.length === 3, 'the lease stayed vacant');
    expect(roles).toEqual(['leader', 'unknown', 'leader']);
  });

  test('a lock outlives its TTL while the holder is alive', async (context) => {
    const [a, b] = pair(context, '/outlives');
    const lock = lockOf(await a.lock('a long backup'));
    await delay(SECONDS * 2500);
    expect(lock.held).toBe(true);
    expect(await lock.fetchOtherHolder()).toBeUndefined();
    expect(await b.lock('another')).toMatchObject({ outcome: 'held-by-other' });
    await lock.release();
    lockOf(await b.lock('another'));
  });

  test('a dead endpoint and a hung endpoint cost time, but not the lock', async () => {
    const hung = (await cluster.followers())[0]!;
    const proxy = await startTcpProxy(hung.endpoint);
    proxy.pause();
    const healthy = cluster.members.find((member) => member !== hung)!.endpoint;
    const c = open(
      cluster.access({ endpoints: ['http://127.0.0.1:1', proxy.endpoint, healthy], requestTimeoutMs: 3_000 }),
      '/dead',
      SECONDS,
    );
    const lock = lockOf(await c.lock('around the dead'));
    await delay(SECONDS * 1500);
    expect(lock.held).toBe(true);
    await c.close();
    await proxy.close();
  });

  test('lock and election survive when the member that serves the renewals hangs, even with a long request timeout', async () => {
    const proxy = await startTcpProxy((await cluster.followers())[0]!.endpoint);
    const healthy = (await cluster.leader()).endpoint;
    const c = open(cluster.access({ endpoints: [proxy.endpoint, healthy], requestTimeoutMs: 10_000 }), '/freezes', SECONDS);
    const lock = lockOf(await c.lock('through a member that hangs'));
    const lost: unknown[] = [];
    lock.onLost((holder) => lost.push(holder));
    const campaign = c.campaign('the same');
    const roles: string[] = [];
    campaign.onChange(({ role }) => roles.push(role));
    await until(() => campaign.leadership.role === 'leader', 'the candidate was not elected');
    expect(proxy.received).toBeGreaterThan(0);
    proxy.pause();
    await delay(SECONDS * 3_000);
    expect(lost).toEqual([]);
    expect(lock.held).toBe(true);
    expect(roles).toEqual(['leader']);
    expect(await cluster.etcdctl(['get', '/freezes/lock'])).toContain('through a member that hangs');
    proxy.resume();
    await c.close();
    await proxy.close();
  });

  test('when the lease is lost and no other process takes the lock, the lock is reacquired', async () => {
    const proxy = await startTcpProxy(cluster.endpoints[0]!);
    const c = open(cluster.access({ endpoints: [proxy.endpoint], requestTimeoutMs: 3_000, dialTimeoutMs: 3_000 }), '/cut-off', SECONDS);
    const lock = lockOf(await c.lock('cut off'));
    const reported: (string | undefined)[] = [];
    lock.onLost((holder) => reported.push(holder));
    proxy.blackhole();
    await until(() => reported.length > 0, 'the loss was not reported');
    expect(lock.held).toBe(false);
    proxy.heal();
    await until(() => lock.held, 'the lock was not reacquired');
    expect(reported).toEqual([undefined]);
    await c.close();
    await proxy.close();
  });
});

test('a lock that a restore brought back blocks no process, although its lease restarts', async () => {
  const directory = temporaryDirectory('restored-lock');
  const [snapshot, dataDir] = [join(directory, 'snapshot.db'), join(directory, 'data')];
  {
    await using cluster = await startCluster({ minor: '3.6' });
    const before = open(cluster.access());
    lockOf(await before.lock('backup', undefined, { ttlSeconds: 600 }));
    await cluster.etcdctl(['snapshot', 'save', snapshot]);
    await before.close();
  }
  await run(program('etcdutl', '3.6'), ['snapshot', 'restore', snapshot, '--data-dir', dataDir, '--initial-cluster-token', 'new']);
  await using restored = await startCluster({ minor: '3.6', dataDir });
  expect(await restored.etcdctl(['get', `${PREFIX}/lock`, '--print-value-only'])).toContain('"purpose":"backup"');
  const after = open(restored.access());
  expect(await after.lock('defrag')).toMatchObject({ outcome: 'held' });
  await after.close();
  removeDirectory(directory);
});

describe.each(minorsUnderTest())('while NOSPACE is active on etcd %s', { concurrent: true }, (minor) => {
  test('no lock can be acquired, the reason names the current holders, and existing leases stay alive', async ({ expect }) => {
    await using cluster = await startCluster({ minor, quotaBackendBytes: 8 * 1024 * 1024, auth: minor === '3.7' });
    const a = open(cluster.access());
    const b = open(cluster.access());
    const campaign = a.campaign('the daemon');
    await campaign.settled;
    const lock = lockOf(await a.lock('before'));
    await cluster.exhaustQuota();
    await delay(TTL * 1000 + 1500);
    expect(lock.held).toBe(true);
    expect(campaign.leadership.role).toBe('leader');
    expect(await b.lock('in the way')).toMatchObject({ outcome: 'held-by-other', holder: expect.stringContaining('(before)') as string });
    await lock.release();
    expect(await b.lock('in need')).toMatchObject({
      outcome: 'unavailable',
      code: 'no-space',
      reason: expect.stringMatching(/NOSPACE is active.*no process holds the lock, active daemon: .*\(the daemon\)/) as string,
    });
    await expect(b.recordSlot(new Date().toISOString(), 'x')).rejects.toMatchObject({ code: 'no-space' });
    const standby = b.campaign('another daemon');
    await standby.settled;
    expect(standby.leadership.role).toBe('standby');
    await campaign.resign();
    await until(() => standby.leadership.role === 'unknown', 'the standby did not notice');
    await a.close();
    await b.close();
  });
});

describe.each(minorsUnderTest())('while CORRUPT is active on etcd %s', { concurrent: true }, (minor) => {
  test('a live holder keeps its keys, and the keys of a dead holder block no process although etcd cannot revoke them', async (context) => {
    await using cluster = await startCluster({ minor });
    const a = open(cluster.access());
    const campaign = a.campaign('a daemon');
    await campaign.settled;
    const lock = lockOf(await a.lock('a backup'));
    const [lease] = /[0-9a-f]{8,}/.exec(await cluster.etcdctl(['lease', 'grant', String(TTL)]))!;
    const dead = JSON.stringify({ holder: 'dead pid 7', purpose: 'a daemon', since: '' });
    await cluster.etcdctl(['put', `--lease=${lease}`, `${PREFIX}/leader/other`, dead]);
    await cluster.raiseAlarm('CORRUPT', cluster.members[0]!);

    const b = open(cluster.access());
    const restarted = open(cluster.access({ name: 'other' })).campaign('its successor');
    expect(await b.lock('in the way')).toMatchObject({ outcome: 'held-by-other', holder: expect.stringContaining('(a backup)') as string });
    expect(await b.readActiveDaemon()).toContain('(a daemon)');
    const corrupt = { role: 'unknown', reason: expect.stringContaining('corrupt cluster') as string };
    await context.expect
      .poll(() => restarted.leadership, { timeout: 30_000, message: 'the dead predecessor still blocks the campaign' })
      .toMatchObject(corrupt);
    expect(await cluster.etcdctl(['get', `${PREFIX}/leader/other`])).toContain('dead pid 7');
    expect(lock.held).toBe(true);
    expect(campaign.leadership.role).toBe('leader');

    // Neither key can be released now. Both expire with their leases, like those of a killed process.
    await expect(lock.release()).rejects.toMatchObject({ code: 'corrupt' });
    await campaign.resign().catch(() => undefined);
    let result: LockResult | undefined;
    await until(async () => (result = await b.lock('in need')).outcome !== 'held-by-other', 'the lock of the dead holder still blocks', {
      everyMs: 200,
    });
    expect(result).toMatchObject({
      outcome: 'unavailable',
      code: 'corrupt',
      reason: expect.stringMatching(/^CORRUPT is active/) as string,
    });

    await cluster.disarmAlarms();
    await until(() => restarted.leadership.role === 'leader', 'the successor did not take over');
    lockOf(await b.lock('free again'));
    await restarted.resign();
    await a.close();
    await b.close();
  });
});

test("without quorum the lock is unavailable within one deadline, and the active daemon's role becomes unknown", async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const coordination = open(cluster.access({ requestTimeoutMs: 1_000 }));
  const campaign = coordination.campaign('daemon');
  await campaign.settled;
  expect(campaign.leadership.role).toBe('leader');
  await cluster.members[1]!.kill();
  await cluster.members[2]!.kill();
  expect(await coordination.lock('alone')).toMatchObject({
    outcome: 'unavailable',
    code: expect.stringMatching(/timeout|no-quorum|unreachable/) as string,
  });
  await until(() => campaign.leadership.role === 'unknown', 'the daemon still considers itself active');
  await coordination.close();
});

function lockOf(result: LockResult): Lock {
  if (result.outcome !== 'held') throw new Error(`not held: ${JSON.stringify(result)}`);
  return result.lock;
}
