// @programs etcd-3.6
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { GrpcProxy } from '../../support/network/grpc-proxy.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { connect, type Rpc } from '../../support/etcd/rpc.ts';
import { encode, integer } from '../../support/etcd/protobuf.ts';

const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';
const STATUS = 'etcdserverpb.Maintenance/Status';
const EMPTY = Buffer.alloc(0);

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3, proxies: true, wires: true });
});
afterAll(() => cluster?.stop());

describe('the gRPC proxy of a member', () => {
  let member: Member;
  let proxy: GrpcProxy;
  let rpc: Rpc;
  beforeAll(() => {
    member = cluster.members[0]!;
    proxy = cluster.proxyOf(member);
    rpc = connect(member.endpoint);
  });
  afterAll(() => rpc?.close());
  afterEach(() => proxy.heal());

  test('forwards calls, errors, streams and metrics, and is the address that the member advertises', async () => {
    expect(integer(await rpc.call(STATUS, EMPTY), 4)).not.toBe(0n);
    await expect(rpc.call('etcdserverpb.KV/Compact', encode([1, 1_000_000n]))).rejects.toThrow('required revision is a future revision');
    expect(await (await fetch(`${member.endpoint}/metrics`)).text()).toContain('etcd_server_has_leader 1');
    const listed = await cluster.etcdctl(['member', 'list'], { endpoints: [member.endpoint] });
    for (const { endpoint, peer } of cluster.members) expect(listed).toMatch(new RegExp(`${peer}, ${endpoint}`));
    await cluster.etcdctl(['snapshot', 'save', `${member.dataDir}.snapshot`], { endpoints: [member.endpoint] });
  });

  test('holds back a response that the member has already sent, and counts calls', async () => {
    const before = proxy.calls(DEFRAGMENT);
    const held = proxy.hold(DEFRAGMENT);
    let done = false;
    const call = rpc.call(DEFRAGMENT, EMPTY).then(() => (done = true));
    await held.responded;
    await rpc.call(STATUS, EMPTY);
    expect(done).toBe(false);
    held.release();
    await call;
    expect(proxy.calls(DEFRAGMENT)).toBe(before + 1);
  });

  test('responds in place of the member, resets the stream instead of responding, and delays a request', async () => {
    proxy.intercept(STATUS, { instead: { code: 7, message: 'etcdserver: permission denied' } });
    await expect(rpc.call(STATUS, EMPTY)).rejects.toThrow('7 PERMISSION_DENIED: etcdserver: permission denied');
    proxy.intercept(STATUS, { cut: true });
    await expect(rpc.call(STATUS, EMPTY)).rejects.toThrow(/UNAVAILABLE|CANCELLED|INTERNAL/);
    await rpc.ready();
    let intercepted = false;
    proxy.intercept(STATUS, {
      before: async () => {
        intercepted = true;
        await delay(10);
      },
    });
    await rpc.call(STATUS, EMPTY);
    expect(intercepted).toBe(true);
  });

  test('closes only the metrics endpoint', async () => {
    proxy.closeMetrics();
    await expect(fetch(`${member.endpoint}/metrics`)).rejects.toThrow('fetch failed');
    await rpc.call(STATUS, EMPTY);
  });
});

test('an isolated leader responds to clients while the other members elect a new leader, and then rejoins', async () => {
  const isolated = await cluster.leader();
  const { memberId, raftTerm } = await isolated.status();
  await cluster.isolate(isolated);
  await until(async () => (await isolated.status()).leader === 0n, 'the isolated member still reports a leader');
  const others = cluster.members.filter((member) => member !== isolated);
  await until(async () => {
    const leaders = await Promise.all(others.map(async (member) => (await member.status()).leader));
    return leaders.every((leader) => leader !== 0n && leader !== memberId);
  }, 'the other members have not elected a leader');
  await others[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, 'during'], [2, 'x']));
  cluster.healNetwork();
  await isolated.waitHealthy();
  expect((await isolated.status()).raftTerm).toBeGreaterThan(raftTerm);
  expect(await cluster.etcdctl(['get', 'during', '--print-value-only'], { endpoints: [isolated.direct] })).toContain('x');
});
