// @programs etcd-3.5 etcd-3.6
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { chooseMembers } from '../../../src/etcd/cluster/snapshot-candidates.ts';
import { notesOf } from '../../../src/etcd/cluster/cluster-view.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startFakeMember } from '../../support/etcd/fake-member.ts';
import { until } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { drain } from './drain.ts';
import { outlastsTimer } from '../../support/manual-clock.ts';

const MIB = 1024 * 1024;

describe('a snapshot stream of a real cluster', () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3 });
    await cluster.fill({ keys: 4_000, valueBytes: 10_000 });
  });
  afterAll(() => cluster?.stop());

  test('killing the member mid-stream gives an error with the byte counts, and the next candidate succeeds', async () => {
    const access = cluster.access();
    const [first, second] = chooseMembers(await probeCluster(access), 'follower');
    const victim = cluster.members.find((member) => member.endpoint === first!.status.endpoint)!;
    const client = new MemberClient(access, victim.endpoint);
    let killed: Promise<void> | undefined;
    await expect(
      drain(client.snapshot({ maxRate: 10 * MIB }), () => {
        killed ??= victim.kill('SIGKILL');
      }),
    ).rejects.toMatchObject({ code: 'snapshot-cut', message: expect.stringMatching(/ended after \d+ of \d+ bytes/) as string });
    client.close();
    await killed;
    const next = new MemberClient(access, second!.status.endpoint);
    expect(await drain(next.snapshot())).toMatchObject({ intact: true });
    next.close();
    await victim.restart();
  });

  test('the snapshot completes when the leader changes mid-stream, and the revision does not go back', async () => {
    const leader = await cluster.leader();
    const [target] = await cluster.followers();
    const client = new MemberClient(cluster.access(), leader.endpoint);
    const before = await client.status();
    const { memberId } = await target!.status();
    let moved: Promise<unknown> | undefined;
    const drained = await drain(client.snapshot({ maxRate: 30 * MIB }), () => {
      moved ??= leader.rpc.call('etcdserverpb.Maintenance/MoveLeader', encode([1, memberId]));
    });
    await moved;
    expect(drained.intact).toBe(true);
    const after = await client.status();
    expect(after.leader).toBe(memberId);
    expect(after.revision).toBeGreaterThanOrEqual(before.revision);
    client.close();
  });

  test('a paused member is abandoned after the idle timeout', async () => {
    const victim = (await cluster.followers())[0]!;
    const client = new MemberClient(cluster.access({ streamIdleTimeoutMs: 1_500 }), victim.endpoint);
    let isPaused = false;
    try {
      await expect(
        drain(client.snapshot({ maxRate: 20 * MIB }), () => {
          if (!isPaused) victim.pause();
          isPaused = true;
        }),
      ).rejects.toMatchObject({ code: 'snapshot-stalled', message: expect.stringContaining('no data for 1500 ms') as string });
    } finally {
      victim.resume();
      client.close();
    }
  });

  test('a slow consumer does not count as a stall', async () => {
    const client = new MemberClient(cluster.access({ streamIdleTimeoutMs: 3_000 }), cluster.endpoints[0]!);
    let paused = false;
    const slow = (async function* () {
      for await (const batch of client.snapshot()) {
        if (!paused) await new Promise((resolve) => setTimeout(resolve, 4_000));
        paused = true;
        yield batch;
      }
    })();
    expect(await drain(slow)).toMatchObject({ intact: true });
    client.close();
  });

  test('the rate limit is respected', async () => {
    const client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
    const atLimitMs = ((await client.status()).dbSize / (20 * MIB)) * 1000;
    expect(await outlastsTimer(0.9 * atLimitMs, () => drain(client.snapshot({ maxRate: 20 * MIB })))).toBe(true);
    client.close();
  });

  test('closing the stream early closes the read transaction on the member', async () => {
    const member = cluster.members[0]!;
    const client = new MemberClient(cluster.access(), member.endpoint);
    // The metric is updated only at commits, and the backend always keeps one transaction open itself.
    const writer = cluster.writer({ perSecond: 50 });
    await until(() => writer.counters().written > 20, 'nothing is written');
    for await (const batch of client.snapshot()) {
      expect(batch.length).toBeGreaterThan(0);
      await until(async () => (await openReadTransactions(member.metrics)) >= 2, 'no read transaction is open');
      break;
    }
    await until(async () => (await openReadTransactions(member.metrics)) < 2, 'the read transaction stays open');
    await writer.stop();
    client.close();
  });

  test('an abort signal interrupts the stream', async () => {
    const stop = new AbortController();
    const client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
    await expect(drain(client.snapshot({ signal: stop.signal, maxRate: 10 * MIB }), () => stop.abort())).rejects.toMatchObject({
      code: 'interrupted',
    });
    await expect(drain(client.snapshot({ signal: stop.signal }))).rejects.toMatchObject({ code: 'interrupted' });
    client.close();
  });

  test('a connection reset mid-stream is reported as snapshot-cut', async () => {
    const proxy = await startTcpProxy(cluster.endpoints[0]!);
    const client = new MemberClient(cluster.access(), proxy.endpoint);
    const cut = proxy.cutAfter(5 * MIB);
    await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'snapshot-cut' });
    await cut;
    expect(await drain(client.snapshot())).toMatchObject({ intact: true });
    client.close();
    await proxy.close();
  });

  test('an address that drops packets is unreachable after the dial timeout', async () => {
    const proxy = await startTcpProxy(cluster.endpoints[0]!);
    proxy.blackhole();
    const client = new MemberClient(cluster.access({ dialTimeoutMs: 500, requestTimeoutMs: 3_600_000 }), proxy.endpoint);
    await expect(client.status()).rejects.toMatchObject({ code: 'unreachable' });
    await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'unreachable' });
    client.close();
    await proxy.close();
  });
});

describe('a fake member with a fault', () => {
  const database = Buffer.alloc(8 * MIB, 7);

  test('an endless stream of empty messages is a stall, not progress', async () => {
    await using member = await startFakeMember({ snapshot: { database, emptyBlobs: Infinity, emptyAt: 2 * MIB } });
    const client = new MemberClient(accessTo(member.endpoint), member.endpoint);
    await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'snapshot-stalled' });
    client.close();
  });

  test('a stream that stops sending data is a stall', async () => {
    await using member = await startFakeMember({ snapshot: { database, stallAt: MIB } });
    const client = new MemberClient(accessTo(member.endpoint), member.endpoint);
    await expect(drain(client.snapshot())).rejects.toMatchObject({ code: 'snapshot-stalled' });
    client.close();
  });

  test("an error status mid-stream is reported as snapshot-cut with the member's message", async () => {
    await using member = await startFakeMember({ snapshot: { database, failAt: { bytes: MIB, details: 'disk on fire' } } });
    const client = new MemberClient(accessTo(member.endpoint, 10_000), member.endpoint);
    await expect(drain(client.snapshot())).rejects.toMatchObject({
      code: 'snapshot-cut',
      message: expect.stringContaining('disk on fire') as string,
    });
    client.close();
  });

  test('a clean end before the trailer is passed on unchanged, because the trailer is verified elsewhere', async () => {
    await using member = await startFakeMember({ snapshot: { database, omitTrailer: true } });
    const client = new MemberClient(accessTo(member.endpoint, 10_000), member.endpoint);
    expect(await drain(client.snapshot())).toMatchObject({ intact: false, bytes: database.length, announced: database.length });
    client.close();
  });
});

test('without quorum a member still reports its status and serves a snapshot', async () => {
  await using cluster = await startCluster({ minor: '3.5', members: 3 });
  await cluster.fill({ keys: 100, valueBytes: 1_000 });
  await cluster.members[1]!.kill();
  await cluster.members[2]!.kill();
  const access = cluster.access();
  await until(async () => !(await probeCluster(access)).quorum, 'the survivor still reports a leader');
  const view = await probeCluster(access);
  expect(notesOf(view).filter((note) => note.includes('does not respond'))).toHaveLength(2);
  const [candidate, ...others] = chooseMembers(view, 'leader');
  expect(others).toEqual([]);
  expect(candidate!.drawbacks).toContain('the cluster has no quorum: writes that reached only the lost members are missing');
  const client = new MemberClient(access, candidate!.status.endpoint);
  expect(await drain(client.snapshot())).toMatchObject({ intact: true });
  await expect(client.linearizableRead()).rejects.toMatchObject({ code: expect.stringMatching(/timeout|no-quorum/) as string });
  client.close();
});

function accessTo(endpoint: string, streamIdleTimeoutMs = 600) {
  return { name: 'fake', endpoints: [endpoint], requestTimeoutMs: 10_000, dialTimeoutMs: 10_000, streamIdleTimeoutMs, discover: false };
}

async function openReadTransactions(metrics: string): Promise<number> {
  const text = await (await fetch(`${metrics}/metrics`)).text();
  return Number(/^etcd_mvcc_db_open_read_transactions (\d+)/m.exec(text)?.[1] ?? 0);
}
