// @programs etcd etcd-3.5 etcd-3.6
/** Tests what one probe of a real cluster reports to the planner, on every supported release. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { MaintenanceConfig } from '../../../src/config/types.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { openMaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import type { MemberState } from '../../../src/maintenance/planner/types.ts';
import { openMetrics } from '../../../src/maintenance/observe/metrics.ts';
import { openObserver } from '../../../src/maintenance/observe/observer.ts';
import type { Observation } from '../../../src/maintenance/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { writeCertificates, type TestCertificates } from '../../support/network/certificates.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { clusterConfig, maintenanceConfig } from '../../support/daemon-fakes.ts';
import { type FakeMember, startFakeMember } from '../../support/etcd/fake-member.ts';
import { stalledSnapshot } from '../../support/maintenance/maintenance.ts';
import { EMPTY_PAST } from '../../support/maintenance/plans.ts';
import { until } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const MIB = 1024 * 1024;
const QUOTA = 96 * MIB;

interface ProbeOptions {
  readonly access?: Partial<ClusterAccess>;
  readonly maintenance?: Partial<MaintenanceConfig>;
  readonly signal?: AbortSignal;
  readonly marks?: Observation['state']['marks'];
}

async function probe(
  cluster: Pick<Cluster, 'access'>,
  { access: changes, maintenance, signal, marks = [] }: ProbeOptions = {},
): Promise<Observation> {
  const access = cluster.access(changes);
  const maintenanceClient = openMaintenanceClient(access);
  const observer = openObserver({
    cluster: clusterConfig({
      endpoints: access.endpoints,
      tls: {
        caFile: access.tls?.caFile,
        certFile: access.tls?.certFile,
        keyFile: access.tls?.keyFile,
        serverName: undefined,
        insecureSkipVerify: false,
      },
      maintenance: maintenanceConfig(maintenance),
    }),
    access,
    maintenanceClient,
    past: () => EMPTY_PAST,
    marks: () => marks,
    disagreement: () => undefined,
    lock: () => ({ state: 'unasked', detail: undefined, elected: false }),
    now: () => new Date(),
    logger: silentLogger,
  });
  try {
    return await observer.probe(signal ?? AbortSignal.timeout(30_000));
  } finally {
    observer.close();
    maintenanceClient.close();
  }
}

async function probeOnlyMember(cluster: Cluster, options?: ProbeOptions): Promise<MemberState> {
  return (await probe(cluster, options)).state.members[0]!;
}

describe.each(minorsUnderTest())('one member of etcd %s', (minor) => {
  let cluster: Cluster;
  const quotaSource = minor < '3.6' ? 'metrics' : 'status';

  beforeAll(async () => {
    cluster = await startCluster({ minor, quotaBackendBytes: QUOTA, proxies: true });
    await cluster.fill({ keys: 10_000, valueBytes: 1_000 });
  });
  afterAll(() => cluster?.stop());

  test('everything that the planner needs is reported', async () => {
    const [member] = cluster.members;
    const known = await member!.status();
    const { state, notes } = await probe(cluster);
    expect(notes).toEqual([]);
    expect(state).toMatchObject({
      clusterId: known.clusterId.toString(16),
      alarms: [],
      revision: known.revision,
      compactRevision: 0n,
      kubernetes: false,
      window: { configured: false, open: false, nextMs: undefined },
    });
    const id = known.memberId.toString(16);
    expect(state.members).toMatchObject([
      {
        id,
        name: 'm1',
        endpoint: member!.endpoint,
        voter: true,
        reachable: true,
        error: undefined,
        version: known.version,
        quota: { bytes: QUOTA, source: quotaSource },
        leader: id,
        raftTerm: known.raftTerm,
        revision: known.revision,
        compacting: false,
        gauges: { snapshotStreams: 0, defragInflight: false, raftSnapshotInflight: false },
        gaugesError: undefined,
        rate: { learned: false },
      },
    ]);
    const { dbSize, dbSizeInUse, readMs, gauges, raftIndex, raftAppliedIndex } = state.members[0]!;
    // The last writes may not have been committed when the status was read.
    expect(dbSize).toBeGreaterThanOrEqual(known.dbSize);
    expect(dbSizeInUse).toBeGreaterThan(8 * MIB);
    expect(readMs).toBeGreaterThan(0);
    expect(raftIndex).toBeGreaterThan(0n);
    expect(raftAppliedIndex).toBeGreaterThan(0n);
    // The gauge is in seconds since the epoch.
    expect(Math.abs(gauges!.startedMs! - Date.now())).toBeLessThan(24 * 3_600_000);
  });

  test('a snapshot stream is detected without any writes, and disappears when it ends', async () => {
    const stream = await stalledSnapshot(cluster.members[0]!);
    expect((await probeOnlyMember(cluster)).gauges?.snapshotStreams).toBe(1);
    stream.close();
    await until(async () => (await probeOnlyMember(cluster)).gauges?.snapshotStreams === 0, 'the stream is still reported');
  });

  test('HashKV calls from other clients are detected, and disappear when they stop', async () => {
    const [member] = cluster.members;
    const call = (method: string): Promise<unknown> =>
      member!.rpc.call(`etcdserverpb.Maintenance/${method}`, encode(), { timeoutMs: 120_000 });
    const metrics = openMetrics(cluster.access(), maintenanceConfig().metrics);
    const untilShown = (field: 'defragmentCalls' | 'hashCalls'): Promise<void> =>
      until(async () => (await metrics.read(member!.endpoint))[field] === 1, `${field} did not become 1`);
    // A short call can end while etcd collects its metrics. This one waits for a defragmentation, which waits for the stream.
    const stream = await stalledSnapshot(member!);
    const calls = [call('Defragment')];
    try {
      await untilShown('defragmentCalls');
      // The defragmentation now holds its locks.
      await expect(probe(cluster)).rejects.toMatchObject({ code: 'timeout' });
      calls.push(call('HashKV'));
      await untilShown('hashCalls');
    } finally {
      stream.close();
      await Promise.all(calls);
    }
    await until(async () => (await probeOnlyMember(cluster)).gauges?.hashCalls === 0, 'HashKV calls are still reported');
  });

  test('clients that write and read ten thousand keys per request are not mistaken for a snapshot stream', async () => {
    const load = { on: true };
    const { rpc } = cluster.members[0]!;
    const busy = [1, 2].map(async () => {
      while (load.on) {
        await rpc.call('etcdserverpb.KV/Range', encode([1, Buffer.alloc(1)], [2, Buffer.alloc(1)]));
        await rpc.call('etcdserverpb.KV/Put', encode([1, '/busy'], [2, 'x']));
      }
    });
    for (let round = 0; round < 5; round++) expect((await probeOnlyMember(cluster)).gauges?.snapshotStreams).toBe(0);
    load.on = false;
    await Promise.all(busy);
  });

  test('Kubernetes is detected by its key, and the compact revision is reported', async () => {
    await cluster.etcdctl(['put', 'compact_rev_key', '1']);
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', '--physical', String(revision)]);
    expect((await probe(cluster)).state).toMatchObject({ kubernetes: true, compactRevision: revision });
  });

  test('the key of Kubernetes does not count after a day without a change, until it changes again', async () => {
    await cluster.etcdctl(['put', 'compact_rev_key', '1']);
    const revision = await cluster.revision();
    const isDetected = async (hoursAgo: number): Promise<boolean | undefined> =>
      (await probe(cluster, { marks: [{ revision, timeMs: Date.now() - hoursAgo * 3_600_000 }] })).state.kubernetes;
    expect([await isDetected(23), await isDetected(25)]).toEqual([true, false]);
    await cluster.etcdctl(['put', 'compact_rev_key', '2']);
    expect(await isDetected(25)).toBe(true);
  });

  test('alarms are reported with their member', async () => {
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    const { state } = await probe(cluster);
    expect(state.alarms).toEqual([{ type: 'NOSPACE', memberId: state.members[0]!.id }]);
    await cluster.disarmAlarms();
  });

  test('with unreadable metrics the configured quota is used, and the reason is reported', async () => {
    const proxy = cluster.proxyOf(cluster.members[0]!);
    proxy.closeMetrics();
    const { state, notes } = await probe(cluster, { maintenance: { quota: 70 * MIB } });
    const expected = minor < '3.6' ? { bytes: 70 * MIB, source: 'configured' } : { bytes: QUOTA, source: 'status' };
    expect(state.members[0]).toMatchObject({ quota: expected, gauges: undefined, compacting: false });
    expect(state.members[0]!.gaugesError).toMatch(/^GET \/metrics at http.*ECONNRESET/);
    expect(notes).toEqual([expect.stringMatching(/^cannot read the metrics of m1: GET \/metrics at /)]);
    if (minor < '3.6') expect((await probeOnlyMember(cluster)).quota).toEqual({ bytes: 2 * 1024 * MIB, source: 'default' });
    proxy.heal();
  });

  test('metrics at a separate address are found through the URL template', async () => {
    const { port } = new URL(cluster.members[0]!.metrics);
    cluster.proxyOf(cluster.members[0]!).closeMetrics();
    const metrics = { url: `http://{host}:${port}/metrics`, caFile: undefined, certFile: undefined, keyFile: undefined };
    const member = await probeOnlyMember(cluster, { maintenance: { metrics } });
    expect(member).toMatchObject({ quota: { bytes: QUOTA, source: quotaSource }, gauges: { defragInflight: false } });
    cluster.proxyOf(cluster.members[0]!).heal();
  });

  test("a quota of zero means etcd's default, and a negative quota means no quota", async () => {
    const [member] = cluster.members;
    await member!.restart({ flags: ['--quota-backend-bytes=0'] });
    expect((await probeOnlyMember(cluster)).quota).toEqual({ bytes: 2 * 1024 * MIB, source: quotaSource });
    await member!.restart({ flags: ['--quota-backend-bytes=-1'] });
    expect((await probeOnlyMember(cluster)).quota).toEqual({ bytes: undefined, source: quotaSource });
  });
});

describe('three members', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
    await cluster.fill({ keys: 1_000, valueBytes: 1_000 });
  });
  afterAll(() => cluster?.stop());

  async function eventually<T>(get: () => Promise<T>, good: (value: T) => boolean): Promise<T> {
    let value = await get();
    await until(async () => good(value) || good((value = await get())), 'the expected state was not reached');
    return value;
  }

  const membersByName = ({ state }: Observation): Record<string, MemberState> =>
    Object.fromEntries(state.members.map((member) => [member.name, member]));

  test('metrics of a different member are ignored', async () => {
    const { port } = new URL(cluster.members[0]!.metrics);
    const metrics = { url: `http://{host}:${port}/metrics`, caFile: undefined, certFile: undefined, keyFile: undefined };
    const { m1, m2 } = membersByName(await probe(cluster, { maintenance: { metrics } }));
    expect(m1!.gauges).toBeDefined();
    expect(m2).toMatchObject({ gauges: undefined, gaugesError: `this address serves the metrics of a different member, ${m1!.id}` });
  });

  test('an unfinished compaction on a member is detected', async () => {
    let revision = 0n;
    let detected = false;
    // On a busy host the probe may miss a compaction.
    for (let round = 0; round < 10 && !detected; round++) {
      for (let seed = 1; seed < 11; seed++) await cluster.fill({ keys: 2_500, valueBytes: 10, prefix: '/small/', seed: 10 * round + seed });
      revision = await cluster.revision();
      const compaction = { runs: true };
      const done = cluster.etcdctl(['compact', '--physical', String(revision)]).finally(() => (compaction.runs = false));
      while (compaction.runs && !detected) detected = (await probe(cluster)).state.members.some(({ compacting }) => compacting);
      await done;
    }
    expect(detected).toBe(true);
    await until(async () => (await probe(cluster)).state.members.every(({ compacting }) => !compacting), 'the compaction did not finish');
    expect((await probe(cluster)).state.compactRevision).toBe(revision);
  });

  test('a hung member is detected, and the other members are reported as usual', async () => {
    const [blocked, other] = await cluster.followers();
    blocked!.pause();
    const observed = membersByName(await probe(cluster));
    expect(observed[blocked!.name]).toMatchObject({ reachable: false, readMs: undefined, voter: true });
    expect(observed[blocked!.name]!.error).toMatch(/did not respond within \d+ ms|no connection/);
    expect(observed[other!.name]).toMatchObject({ reachable: true, error: undefined });
    expect(observed[other!.name]!.readMs).toBeGreaterThan(0);
    blocked!.resume();
    await blocked!.waitHealthy();
  });

  test('a member that is being defragmented serves only its metrics, which show the reason', async () => {
    const [blocked] = await cluster.followers();
    // The defragmentation waits for the end of the stream while it holds all its locks.
    const stream = await stalledSnapshot(blocked!);
    const client = new MemberClient(cluster.access(), blocked!.endpoint);
    const defragmented = client.defragment();
    try {
      const observed = await eventually(
        async () => membersByName(await probe(cluster))[blocked!.name]!,
        ({ reachable, gauges }) => !reachable && gauges?.defragInflight === true,
      );
      expect(observed.error).toContain('did not respond');
    } finally {
      stream.close();
      await defragmented;
      client.close();
    }
    expect(membersByName(await probe(cluster))[blocked!.name]).toMatchObject({ reachable: true, gauges: { defragInflight: false } });
  });

  test('a learner is reported as a learner, without a linearizable read', async () => {
    const learner = await cluster.addLearner();
    const observed = membersByName(await probe(cluster));
    expect(observed[learner.name]).toMatchObject({ voter: false, reachable: true, readMs: undefined, error: undefined });
    expect(observed[learner.name]!.gauges).toMatchObject({ snapshotStreams: 0 });
    const { memberId } = await learner.status();
    await cluster.etcdctl(['member', 'remove', memberId.toString(16)]);
    await learner.kill();
  });

  test('a member that was never started and a dead member are reported with the reason', async () => {
    await cluster.etcdctl(['member', 'add', 'm9', '--peer-urls=http://127.0.0.1:1']);
    const probeUnreachable = async (): Promise<MemberState[]> => (await probe(cluster)).state.members.filter(({ reachable }) => !reachable);
    const [unstarted, ...others] = await probeUnreachable();
    expect(others).toEqual([]);
    expect(unstarted).toMatchObject({ name: unstarted!.id, voter: true, error: 'the member was added but has never been started' });
    await cluster.etcdctl(['member', 'remove', unstarted!.id]);
    const [dead] = await cluster.followers();
    await dead!.kill();
    expect(await probeUnreachable()).toMatchObject([
      { name: dead!.name, voter: true, error: expect.stringContaining('ECONNREFUSED') as string, quota: { source: 'default' } },
    ]);
    await dead!.restart();
    // The result does not depend on which timeout is longer.
    dead!.pause();
    for (const [dialTimeoutMs, requestTimeoutMs] of [
      [1_000, 3_000],
      [3_000, 1_000],
    ] as const) {
      const observation = await probe(cluster, { access: { dialTimeoutMs, requestTimeoutMs } });
      expect(membersByName(observation)[dead!.name]).toMatchObject({ reachable: false, silent: true, stopped: false });
    }
    dead!.resume();
  });

  test('without quorum everything that the survivor knows is reported', async () => {
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    const survivor = cluster.members[0]!;
    await Promise.all(cluster.members.slice(1, 3).map((member) => member.kill()));
    await until(async () => (await survivor.status()).leader === 0n, 'the survivor still reports a leader');
    const observation = await probe(cluster, { access: { endpoints: [survivor.endpoint] } });
    const observed = membersByName(observation);
    expect(observed[survivor.name]).toMatchObject({ reachable: true, leader: '', readMs: undefined });
    expect(observed[survivor.name]!.error).toMatch(/did not respond|no leader|timed out/);
    expect(observation.state.members.filter(({ reachable }) => !reachable)).toHaveLength(2);
    expect(observation.state.kubernetes).toBeUndefined();
    expect(observation.state.alarms).toEqual([{ type: 'NOSPACE', memberId: observed[survivor.name]!.id }]);
  });

  test('an aborted probe fails, instead of reporting the members as unreachable', async () => {
    await expect(probe(cluster, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: 'timeout' });
  });
});

describe('a member without usable metrics', () => {
  let fake: FakeMember;
  beforeAll(async () => {
    fake = await startFakeMember({ status: { dbSize: 64 * MIB, dbSizeInUse: 60 * MIB, dbSizeQuota: 0 } });
  });
  afterAll(() => fake?.close());

  const fakeCluster = {
    access: (): ClusterAccess => ({
      name: 'fake',
      endpoints: [fake.endpoint],
      requestTimeoutMs: 10_000,
      dialTimeoutMs: 10_000,
      streamIdleTimeoutMs: 10_000,
      discover: true,
    }),
  };

  test.each([
    [60 * MIB - 4096, false],
    [59 * MIB, true],
  ])('counts as compacting when its bytes in use fall by more than normal page churn: 60 MiB to %i', async (dbSizeInUse, compacting) => {
    fake.status = { ...fake.status, dbSizeInUse: 60 * MIB };
    fake.handlers.set('etcdserverpb.KV/Range', () => {
      fake.status = { ...fake.status, dbSizeInUse };
      return encode([1, fake.header()]);
    });
    const { state } = await probe(fakeCluster);
    expect(state.members).toMatchObject([{ reachable: true, compacting, gauges: undefined, quota: { source: 'default' } }]);
  });
});

describe('a user who may access only our keys', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.5', auth: true });
    await cluster.etcdctl(['user', 'add', 'warden:secret']);
    await cluster.etcdctl(['role', 'add', 'warden']);
    await cluster.etcdctl(['role', 'grant-permission', 'warden', 'readwrite', '/etcd-warden/', '--prefix']);
    await cluster.etcdctl(['user', 'grant-role', 'warden', 'warden']);
    await cluster.fill({ keys: 300, valueBytes: 10_000 });
  });
  afterAll(() => cluster?.stop());

  test('observes everything except the Kubernetes key, which stays unknown', async () => {
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', String(revision)]);
    const { state, notes } = await probe(cluster, { access: { user: 'warden', password: () => 'secret' } });
    expect(state).toMatchObject({ kubernetes: undefined, compactRevision: revision, alarms: [] });
    expect(state.members[0]).toMatchObject({ reachable: true, error: undefined, gauges: { snapshotStreams: 0 } });
    expect(notes).toEqual([
      expect.stringMatching(/^cannot determine whether Kubernetes compacts .* user warden may not read compact_rev_key$/),
    ]);
  });

  test('gets the compact revision from the metrics if even our keys are unreadable', async () => {
    await cluster.etcdctl(['role', 'revoke-permission', 'warden', '/etcd-warden/', '--prefix']);
    const { state } = await probe(cluster, { access: { user: 'warden', password: () => 'secret' } });
    expect(state.compactRevision).toBeGreaterThan(0n);
  });
});

describe('metrics of members that require client certificates', () => {
  let directory: string;
  let certificates: TestCertificates;
  let cluster: Cluster;
  beforeAll(async () => {
    directory = temporaryDirectory('sight-tls');
    certificates = writeCertificates(directory, { clientCertRequired: true });
    cluster = await startCluster({ minor: '3.5', quotaBackendBytes: QUOTA, tls: certificates.tls });
    await cluster.fill({ keys: 10, valueBytes: 1_000 });
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  test("are read with the cluster's client certificate", async () => {
    expect(await probeOnlyMember(cluster)).toMatchObject({ quota: { bytes: QUOTA, source: 'metrics' }, gaugesError: undefined });
  });

  test('are read with a separate certificate if one is configured', async () => {
    const own = certificates.write('metrics', certificates.authority.issue({ commonName: 'metrics' }));
    const metrics = { url: `${cluster.endpoints[0]}/metrics`, caFile: undefined, ...own };
    expect(await probeOnlyMember(cluster, { maintenance: { metrics } })).toMatchObject({ quota: { source: 'metrics' } });
  });

  test('report an untrusted CA like any other call', async () => {
    const metrics = { url: undefined, caFile: certificates.untrustedCaFile, certFile: undefined, keyFile: undefined };
    const member = await probeOnlyMember(cluster, { maintenance: { metrics } });
    expect(member.gauges).toBeUndefined();
    expect(member.gaugesError).toMatch(/its certificate is signed by an untrusted CA/);
  });
});
