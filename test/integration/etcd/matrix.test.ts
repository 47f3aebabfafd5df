// @programs etcd etcd-3.6
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { drain } from './drain.ts';

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let cluster: Cluster;
  let client: MemberClient;

  beforeAll(async () => {
    cluster = await startCluster({ minor });
    await cluster.fill({ keys: 200, valueBytes: 10_000 });
    client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
  });
  afterAll(async () => {
    client?.close();
    await cluster?.stop();
  });

  test('a member reports its status', async () => {
    const status = await client.status();
    const known = await cluster.members[0]!.status();
    expect(status).toMatchObject({
      clusterId: known.clusterId,
      memberId: known.memberId,
      role: 'leader',
      version: known.version,
      revision: known.revision,
      alarms: [],
    });
    expect(status.version).toMatch(`${minor}.`);
    expect(status.raftAppliedIndex).toBeGreaterThan(0n);
    // The storage version and the quota were added in 3.6.
    expect(status.storageVersion === undefined).toBe(minor < '3.6');
    expect(status.dbSizeQuota === undefined).toBe(minor < '3.6');
  });

  test.each([false, true])('the member list is returned, linearizable: %s', async (linearizable) => {
    const { members, clusterId } = await client.memberList({ linearizable });
    const status = await client.status();
    expect(clusterId).toBe(status.clusterId);
    expect(members).toMatchObject([{ id: status.memberId, name: 'm1', clientUrls: [cluster.endpoints[0]], learner: false }]);
  });

  test('a linearizable read is timed', async () => {
    expect(await client.linearizableRead()).toBeGreaterThan(0);
  });

  test('alarms are reported with and without raft', async () => {
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    const { memberId, alarms } = await client.status();
    expect(alarms).toEqual([{ type: 'NOSPACE', memberId }]);
    expect(await client.alarms()).toEqual([{ type: 'NOSPACE', memberId }]);
    await cluster.disarmAlarms();
    expect((await client.status()).alarms).toEqual([]);
  });

  test('a member hashes its records at a revision, and reports its compact revision', async () => {
    const { memberId, clusterId, revision } = await client.status();
    const limits = { timeoutMs: 10_000 };
    const first = await client.hashKv(revision, limits);
    expect(first).toMatchObject({ memberId, clusterId, compactRevision: -1n, currentRevision: revision });
    // etcd reports the hash revision since 3.6.
    expect(first.hashRevision).toBe(minor < '3.6' ? undefined : revision);
    const output = await cluster.etcdctl(['endpoint', 'hashkv', `--rev=${revision}`, '--write-out=json']);
    expect((JSON.parse(output) as { HashKV: { hash: number } }[])[0]!.HashKV.hash).toBe(first.hash);
    expect(await client.hashKv(revision, limits)).toMatchObject({ hash: first.hash });
    expect((await client.hashKv(revision - 1n, limits)).hash).not.toBe(first.hash);
    await expect(client.hashKv(revision + 1n, limits)).rejects.toMatchObject({ code: 'revision-future' });
    await cluster.etcdctl(['compact', String(revision - 1n)]);
    expect(await client.hashKv(revision, limits)).toMatchObject({ compactRevision: revision - 1n });
    await expect(client.hashKv(revision - 2n, limits)).rejects.toMatchObject({ code: 'revision-compacted' });
  });

  test('a snapshot arrives intact, with the storage version since 3.6', async () => {
    let drained = await drain(client.snapshot());
    // etcd writes the storage version some time after startup.
    if (minor >= '3.6') await until(async () => (drained = await drain(client.snapshot())).version !== undefined, 'no storage version');
    const { bytes, announced, version, intact } = drained;
    expect(intact).toBe(true);
    expect(bytes).toBe(announced + 32);
    // Check the sizes only now, because they exclude writes that are not yet committed to the database file.
    const { dbSize, dbSizeInUse } = await client.status();
    expect(dbSize).toBeGreaterThan(2_000_000);
    expect(dbSizeInUse).toBeGreaterThan(2_000_000);
    expect(version === undefined).toBe(minor < '3.6');
  });

  test('a probe returns the cluster with the names of its members', async () => {
    const view = await probeCluster(cluster.access());
    expect(view).toMatchObject({ quorum: true, notes: [], members: [{ reachable: true, status: { name: 'm1' } }] });
  });
});
