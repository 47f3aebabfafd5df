// @programs etcd etcd-3.6
/** Tests the requests that maintenance sends to real clusters, on every supported release. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { openMaintenanceClient, type MaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { isCompactionRunning } from '../../../src/maintenance/observe/member-probe.ts';
import { openMetrics } from '../../../src/maintenance/observe/metrics.ts';
import { until } from '../../support/processes.ts';

const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';
const MIB = 1024 * 1024;

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let cluster: Cluster;
  let maintenanceClient: MaintenanceClient;
  let client: MemberClient;

  beforeAll(async () => {
    cluster = await startCluster({ minor, proxies: true });
    maintenanceClient = openMaintenanceClient(cluster.access());
    client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
  });
  afterAll(async () => {
    maintenanceClient?.close();
    client?.close();
    await cluster?.stop();
  });

  test('the compact revision is reported before and after a compaction, and compacting to an older revision is a no-op', async () => {
    await cluster.fill({ keys: 400, valueBytes: 20_000, prefix: '/a/' });
    await cluster.etcdctl(['del', '/a/', '--prefix']);
    // History is never compacted to the latest revision, because the last revisions free little space.
    for (const value of ['1', '2', '3']) await maintenanceClient.writeKey('/b', value);
    expect(await maintenanceClient.compactRevision()).toBe(0n);
    const { revision } = await client.status();
    expect(await maintenanceClient.compact(revision - 3n, { timeoutMs: 30_000 })).toBe('compacted');
    expect(await maintenanceClient.compactRevision()).toBe(revision - 3n);
    expect(await maintenanceClient.compact(revision - 4n, { timeoutMs: 30_000 })).toBe('already');
    await expect(maintenanceClient.compact(revision + 100n, { timeoutMs: 30_000 })).rejects.toMatchObject({ code: 'revision-future' });
  });

  test('compacted space counts as free after three more compactions without writes, and one Defragment request reclaims it', async () => {
    const { revision } = await client.status();
    for (const left of [2n, 1n, 0n]) await maintenanceClient.compact(revision - left, { timeoutMs: 30_000 });
    const before = await client.status();
    expect(before.dbSize - before.dbSizeInUse).toBeGreaterThan(4 * MIB);
    await client.defragment();
    const after = await client.status();
    expect(after.dbSize).toBeLessThan(before.dbSize - 4 * MIB);
    expect(cluster.proxyOf(cluster.members[0]!).calls(DEFRAGMENT)).toBe(1);
  });

  test('Defragment is not sent to a member with an unexpected ID', async () => {
    const { memberId } = await client.status();
    const proxy = cluster.proxyOf(cluster.members[0]!);
    const before = proxy.calls(DEFRAGMENT);
    await expect(client.defragment({ memberId: memberId + 1n })).rejects.toMatchObject({ code: 'refused' });
    expect(proxy.calls(DEFRAGMENT)).toBe(before);
    await client.defragment({ memberId });
    expect(proxy.calls(DEFRAGMENT)).toBe(before + 1);
  });

  test('Defragment is not retried when its response is lost', async () => {
    const proxy = cluster.proxyOf(cluster.members[0]!);
    const before = proxy.calls(DEFRAGMENT);
    proxy.intercept(DEFRAGMENT, { cut: true });
    await expect(client.defragment()).rejects.toMatchObject({ code: 'unreachable' });
    proxy.heal();
    // This takes longer than the reconnect delay.
    await client.linearizableRead();
    expect(proxy.calls(DEFRAGMENT)).toBe(before + 1);
  });

  test('an aborted Defragment returns immediately and is not retried', async () => {
    const proxy = cluster.proxyOf(cluster.members[0]!);
    const before = proxy.calls(DEFRAGMENT);
    const held = proxy.hold(DEFRAGMENT);
    const stop = new AbortController();
    const waiting = client.defragment({ signal: stop.signal });
    await held.responded;
    stop.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'interrupted' });
    held.release();
    expect(proxy.calls(DEFRAGMENT)).toBe(before + 1);
  });

  test('NOSPACE is disarmed by member ID, CORRUPT stays active, and ID 0 is refused', async () => {
    const member = cluster.members[0]!;
    const { memberId } = await member.status();
    await cluster.raiseAlarm('NOSPACE', member);
    await expect(maintenanceClient.writeKey('/etcd-warden/test', 'x')).rejects.toMatchObject({ code: 'no-space' });
    await expect(maintenanceClient.provePut('/etcd-warden/probe')).rejects.toMatchObject({ code: 'no-space' });
    await expect(client.disarmNoSpace(0n)).rejects.toMatchObject({ code: 'refused' });
    // Raise CORRUPT only now: since 3.6, etcd reports no other error while it is active.
    await cluster.raiseAlarm('CORRUPT', member);
    await client.disarmNoSpace(memberId + 1n);
    expect(await client.alarms()).toHaveLength(2);
    await client.disarmNoSpace(memberId);
    expect(await client.alarms()).toEqual([{ type: 'CORRUPT', memberId }]);
    await cluster.disarmAlarms();
  });

  test('our own keys can be written, read and found, and a test write leaves no key behind', async () => {
    await maintenanceClient.writeKey('/etcd-warden/test', 'x');
    expect(await maintenanceClient.readKey('/etcd-warden/test')).toBe('x');
    expect(await maintenanceClient.readModRevision('/etcd-warden/test')).toBeGreaterThan(0n);
    await maintenanceClient.provePut('/etcd-warden/probe');
    expect(await maintenanceClient.readModRevision('/etcd-warden/probe')).toBeUndefined();
    expect(await maintenanceClient.readKey('/etcd-warden/probe')).toBeUndefined();
  });
});

describe.each(minorsUnderTest())('authentication on etcd %s', (minor) => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ minor, auth: true });
    await cluster.fill({ keys: 300, valueBytes: 10_000 });
    // This user may access only our own keys.
    await cluster.etcdctl(['user', 'add', 'warden:secret']);
    await cluster.etcdctl(['role', 'add', 'warden']);
    await cluster.etcdctl(['role', 'grant-permission', 'warden', 'readwrite', '/etcd-warden/', '--prefix']);
    await cluster.etcdctl(['user', 'grant-role', 'warden', 'warden']);
  });
  afterAll(() => cluster?.stop());

  test('a user with the root role may do everything, even after the member has lost the token', async () => {
    const access = cluster.access();
    await withClients(access, async (client, maintenanceClient) => {
      const { revision, memberId } = await client.status();
      await cluster.members[0]!.restart();
      // Defragment is never retried, not even with a new token, so it must be sent with a valid one.
      await client.defragment();
      expect(await maintenanceClient.compact(revision, { timeoutMs: 30_000 })).toBe('compacted');
      expect(await maintenanceClient.compactRevision()).toBe(revision);
      await client.disarmNoSpace(memberId);
      await maintenanceClient.provePut('/etcd-warden/probe');
    });
  });

  test('a user without the root role reads the compact revision and writes our keys', async () => {
    await withClients(cluster.access({ user: 'warden', password: () => 'secret' }), async (_, maintenanceClient) => {
      expect(await maintenanceClient.compactRevision()).toBeGreaterThan(0n);
      await maintenanceClient.provePut('/etcd-warden/probe');
      await expect(maintenanceClient.readModRevision('compact_rev_key')).rejects.toMatchObject({
        code: 'permission-denied',
        message: 'user warden may not read compact_rev_key',
        hint: 'etcdctl role grant-permission ROLE read compact_rev_key',
      });
      await expect(maintenanceClient.provePut('/other')).rejects.toMatchObject({
        code: 'permission-denied',
        message: 'user warden may not write /other',
      });
    });
    // The user may not read keys under a different prefix, so the compact revision is unknown there.
    const otherPrefix = openMaintenanceClient(cluster.access({ user: 'warden', password: () => 'secret' }), { keyPrefix: '/elsewhere' });
    expect(await otherPrefix.compactRevision()).toBeUndefined();
    otherPrefix.close();
  });

  test('requests that need the root role report that it is missing', async () => {
    const lacks = (method: string): object => ({
      code: 'permission-denied',
      message: `user warden lacks the root role, which ${method} needs`,
      hint: 'etcdctl user grant-role warden root',
    });
    await withClients(cluster.access({ user: 'warden', password: () => 'secret' }), async (client, maintenanceClient) => {
      const { memberId, revision } = await client.status();
      await expect(client.defragment()).rejects.toMatchObject(lacks('Defragment'));
      // etcd 3.4 requires the role for the other requests only since 3.4.42 (CVE-2026-33413).
      if (minor === '3.4') return;
      await expect(client.moveLeader(memberId)).rejects.toMatchObject(lacks('MoveLeader'));
      await expect(client.disarmNoSpace(memberId)).rejects.toMatchObject(lacks('Alarm'));
      await expect(maintenanceClient.compact(revision, { timeoutMs: 10_000 })).rejects.toMatchObject(lacks('Compact'));
    });
  });

  async function withClients(
    access: ClusterAccess,
    work: (client: MemberClient, maintenanceClient: MaintenanceClient) => Promise<void>,
  ): Promise<void> {
    const client = new MemberClient(access, cluster.endpoints[0]!);
    const maintenanceClient = openMaintenanceClient(access);
    try {
      await work(client, maintenanceClient);
    } finally {
      client.close();
      maintenanceClient.close();
    }
  }
});

test.each(minorsUnderTest())('a stuck leadership transfer on etcd %s times out after about one election', async (minor) => {
  await using cluster = await startCluster({ minor, members: 3 });
  const leader = await cluster.leader();
  const [hung] = await cluster.followers();
  const [{ memberId }, { memberId: leaderId }] = await Promise.all([hung!.status(), leader.status()]);
  hung!.pause();
  const client = new MemberClient(cluster.access({ requestTimeoutMs: 60_000 }), leader.endpoint);
  await expect(client.moveLeader(memberId)).rejects.toMatchObject({
    code: 'timeout',
    message: expect.stringContaining(`reports ${leaderId.toString(16)} as the leader`) as string,
  });
  client.close();
  hung!.resume();
});

describe('three members and a learner', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, learner: true });
  });
  afterAll(() => cluster?.stop());

  test('the leader transfers leadership to the given voter, and no other member can', async () => {
    const leader = await cluster.leader();
    const [target, bystander] = await cluster.followers();
    const { memberId } = await target!.status();
    await withClient(bystander!.endpoint, (client) =>
      expect(client.moveLeader(memberId)).rejects.toMatchObject({
        code: 'refused',
        message: expect.stringContaining('is not the leader') as string,
      }),
    );
    await withClient(leader.endpoint, (client) => client.moveLeader(memberId));
    await until(async () => (await cluster.leader()) === target, 'leadership was not transferred');
  });

  test('a learner rejects defragmentation and cannot become the leader', async () => {
    const learner = cluster.members[3]!;
    await withClient(learner.endpoint, (client) => expect(client.defragment()).rejects.toMatchObject({ code: 'learner' }));
    const { memberId } = await learner.status();
    await withClient((await cluster.leader()).endpoint, (client) =>
      expect(client.moveLeader(memberId)).rejects.toThrow(/bad leader transferee/),
    );
  });

  test('requests go to any responding voter, past a dead endpoint and a learner', async () => {
    await cluster.fill({ keys: 100, valueBytes: 10_000 });
    const [voter] = await cluster.followers();
    const endpoints = ['http://127.0.0.1:1', cluster.members[3]!.endpoint, voter!.endpoint];
    const maintenanceClient = openMaintenanceClient(cluster.access({ endpoints }));
    const revision = await cluster.revision();
    expect(await maintenanceClient.compact(revision, { timeoutMs: 30_000 })).toBe('compacted');
    expect(await maintenanceClient.compactRevision()).toBe(revision);
    await maintenanceClient.provePut('/etcd-warden/probe');
    maintenanceClient.close();
  });

  test('a repeated Compact on another member returns only when that member has finished compacting too', async () => {
    await cluster.fill({ keys: 25_000, valueBytes: 10, prefix: '/small/' });
    // Overwrite the same keys repeatedly, to get many revisions of few keys.
    const metrics = openMetrics(cluster.access(), { url: undefined, caFile: undefined, certFile: undefined, keyFile: undefined });
    let observed = false;
    // On a busy host the follower may finish before the first poll.
    for (let round = 0; round < 10 && !observed; round++) {
      for (let seed = 2; seed < 12; seed++) await cluster.fill({ keys: 2_500, valueBytes: 10, prefix: '/small/', seed: 10 * round + seed });
      const [leader, follower] = [await cluster.leader(), (await cluster.followers())[0]!];
      const { revision } = await leader.status();
      const runs = async (): Promise<boolean | undefined> => isCompactionRunning(await metrics.read(follower.endpoint));
      const compaction = { over: false };
      const first = withClient(leader.endpoint, (client) => client.compact(revision, { timeoutMs: 60_000 })).finally(
        () => (compaction.over = true),
      );
      while (!compaction.over && !observed) observed = (await runs()) === true;
      if (observed) {
        expect(await withClient(follower.endpoint, (client) => client.compact(revision, { timeoutMs: 60_000 }))).toBe('already');
        expect(await runs()).toBe(false);
      }
      expect(await first).toBe('compacted');
    }
    expect(observed).toBe(true);
  });

  test('without quorum a compaction does not wait for its own timeout, and the compact revision is unknown', async () => {
    const [victim, survivor, other] = [await cluster.leader(), ...(await cluster.followers())];
    await Promise.all([victim.kill(), other!.kill()]);
    const maintenanceClient = openMaintenanceClient(cluster.access({ requestTimeoutMs: 1_000, dialTimeoutMs: 2_000 }));
    await expect(maintenanceClient.compact(1n, { timeoutMs: 3_600_000 })).rejects.toMatchObject({
      code: expect.stringMatching(/^(timeout|no-quorum)$/) as string,
    });
    expect(await maintenanceClient.compactRevision()).toBeUndefined();
    maintenanceClient.close();
    await withClient(survivor!.endpoint, async (client) => expect((await client.status()).alarms).toEqual([]));
  });

  async function withClient<T>(endpoint: string, work: (client: MemberClient) => Promise<T>): Promise<T> {
    const client = new MemberClient(cluster.access(), endpoint);
    try {
      return await work(client);
    } finally {
      client.close();
    }
  }
});
