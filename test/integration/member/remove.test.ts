// @programs etcd-3.4 etcd-3.6 etcd-3.7
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { addMember, transferLeadershipFrom } from '../../../src/member/requests.ts';
import { runInProcess, type CliResult } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';

interface Listed {
  readonly id: string;
  readonly name: string | null;
  readonly role: string;
  readonly status: string;
}

function member(cluster: Cluster, ...args: string[]): Promise<CliResult> {
  const endpoints = cluster.members.filter((one) => one.running()).map(({ endpoint }) => endpoint);
  return runInProcess(['member', ...args, '--endpoints', endpoints.join(','), '--json']);
}

async function listNames(cluster: Cluster): Promise<string[]> {
  const { members } = (await member(cluster, 'list')).json<{ members: Listed[] }>();
  return members.map(({ name, id }) => name ?? id).toSorted();
}

async function fetchId(one: Member): Promise<string> {
  return (await one.status()).memberId.toString(16);
}

/** These tests run in order, and shrink the same five-member cluster. */
describe('etcd 3.6: members are removed', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 5, proxies: true, changing: true });
    await cluster.fill({ keys: 100, valueBytes: 200 });
  });
  afterAll(() => cluster?.stop());

  test('nothing is removed without confirmation, in a dry run, for an unknown member, or while another process holds the lock', async () => {
    expect((await member(cluster, 'remove', 'm9')).json()).toMatchObject({ error: { code: 'member-missing' } });
    expect(await member(cluster, 'remove', 'm9')).toMatchObject({ code: 10 });
    const dry = await member(cluster, 'remove', 'm5', '--dry-run');
    expect(dry).toMatchObject({ code: 0 });
    expect(dry.json()).toMatchObject({
      dryRun: true,
      outcome: 'planned',
      member: { name: 'm5' },
      gates: expect.arrayContaining([expect.objectContaining({ rule: 'quorum-after', verdict: 'passed' })]),
    });
    const unconfirmed = await member(cluster, 'remove', 'm5');
    expect(unconfirmed).toMatchObject({ code: 14 });
    expect(unconfirmed.json()).toMatchObject({
      error: { code: 'refused', message: expect.stringContaining('confirmation required: remove m5') },
    });
    const prompts: string[] = [];
    const args = ['member', 'remove', 'm5', '--endpoints', cluster.endpoints.join(',')];
    const declined = await runInProcess(args, { ask: (prompt) => Promise.resolve(prompts.push(prompt) === 0) });
    expect(declined).toMatchObject({ code: 14, stderr: expect.stringContaining('not confirmed; nothing was changed') });
    expect(prompts).toEqual([expect.stringMatching(/^remove m5 \([0-9a-f]+\)\? The member ID is removed permanently/)]);
    // This lock has no lease. A lock with a lease expires, so the command would wait for it.
    await cluster.etcdctl(['put', '/etcd-warden/lock', 'hands off']);
    expect(await member(cluster, 'remove', 'm5', '--yes')).toMatchObject({ code: 11 });
    await cluster.etcdctl(['del', '/etcd-warden/lock']);
    expect(await listNames(cluster)).toEqual(['m1', 'm2', 'm3', 'm4', 'm5']);
  });

  test('a leader that cannot transfer leadership is not removed', async () => {
    const leader = await cluster.leader();
    const proxy = cluster.proxyOf(leader);
    proxy.intercept('etcdserverpb.Maintenance/MoveLeader', {
      instead: { code: 14, message: 'etcdserver: request timed out, leader transfer took too long' },
    });
    const access = cluster.access();
    const context = { signal: new AbortController().signal, progress: () => {} };
    const view = await probeCluster(access, { signal: context.signal, reads: true });
    const leaving = view.members.find(({ id }) => id === view.leader)!;
    await expect(transferLeadershipFrom(view, leaving, { access, context, timeoutMs: 500 })).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/^m\d is still the leader after .*leader transfer took too long/),
    });
    proxy.heal();
    // No request is sent for a member that is not the leader.
    const follower = view.members.find(({ id }) => id !== view.leader)!;
    expect(await transferLeadershipFrom(view, follower, { access, context })).toBe(view);
  });

  test('the leader transfers leadership first, so clients barely notice its removal', async () => {
    const leader = await cluster.leader();
    const others = cluster.members.filter((one) => one !== leader);
    const transfersBefore = cluster.proxyOf(leader).calls('etcdserverpb.Maintenance/MoveLeader');
    const seenBefore = new Map(others.map((one) => [one, one.output().length]));
    const writer = cluster.writer();
    const result = await member(cluster, 'remove', leader.name, '--yes');
    expect(result).toMatchObject({ code: 0 });
    const { longestGapMs } = await writer.stop();
    const output = others.map((one) => one.output().slice(seenBefore.get(one))).join('\n');
    expect(output).toContain('is starting a new election');
    expect(cluster.proxyOf(leader).calls('etcdserverpb.Maintenance/MoveLeader')).toBe(transfersBefore + 1);
    expect(cluster.proxyOf(leader).calls('etcdserverpb.Cluster/MemberRemove')).toBe(0);
    expect(result.json<{ members: Listed[] }>().members.map(({ name }) => name)).not.toContain(leader.name);
    // Without the transfer, the gap is up to two election timeouts of one second each, plus the election. A stalled
    // host also causes a gap, but no election, and the target of a transfer starts its election without a pre-vote.
    expect(longestGapMs > 2_000 && output.includes('became pre-candidate')).toBe(false);
    // A removed member learns of its removal and exits.
    await until(() => Promise.resolve(!leader.running()), 'the removed member is still running');
    expect(others.every((one) => one.running())).toBe(true);
  });

  test('when the leader considers a peer unreachable, the request goes to another member', async () => {
    const ADD = 'etcdserverpb.Cluster/MemberAdd';
    const leader = cluster.proxyOf(await cluster.leader());
    leader.intercept(ADD, { instead: { code: 14, message: 'etcdserver: unhealthy cluster' } });
    const output: string[] = [];
    const context = {
      signal: new AbortController().signal,
      progress: ({ message = '' }: { readonly message?: string }): void => void output.push(message),
    };
    const access = cluster.access();
    const view = await probeCluster(access, { signal: context.signal, reads: true });
    const added = await addMember(view, { peerUrls: ['http://127.0.0.1:9'], learner: true }, { access, context });
    leader.heal();
    expect(leader.calls(ADD)).toBeGreaterThan(0);
    expect(output[0]).toMatch(/temporarily rejects .*: .*not been connected to enough other members/);
    await cluster.etcdctl(['member', 'remove', added.member.id.toString(16)]);
  });

  test('with one member down, removing a healthy member is refused and removing the dead member succeeds', async () => {
    const leader = await cluster.leader();
    const [dead, healthy] = cluster.members.filter((one) => one.running() && one !== leader) as [Member, Member];
    const deadId = await fetchId(dead);
    await dead.kill();
    const refused = await member(cluster, 'remove', healthy.name, '--yes');
    expect(refused).toMatchObject({ code: 14 });
    expect(refused.json()).toMatchObject({
      outcome: 'refused',
      gates: expect.arrayContaining([expect.objectContaining({ rule: 'member-down', verdict: 'refused', member: dead.name })]),
    });
    const done = await member(cluster, 'remove', deadId, '--yes');
    expect(done).toMatchObject({ code: 0 });
    expect(done.json()).toMatchObject({ outcome: 'done', member: { id: deadId, name: dead.name } });
    // Three of the five members are left.
    expect(await listNames(cluster)).toHaveLength(3);
  });

  test('after a lost response the outcome is read from the member list, and the request is not retried', async () => {
    const [follower] = (await cluster.followers()).filter((one) => one.running()) as [Member];
    const REMOVE = 'etcdserverpb.Cluster/MemberRemove';
    const proxies = cluster.members.filter((one) => one.running()).map((one) => cluster.proxyOf(one));
    const calls = (): number => proxies.reduce((sum, proxy) => sum + proxy.calls(REMOVE), 0);
    const before = calls();
    for (const proxy of proxies) proxy.intercept(REMOVE, { cut: true });
    const result = await member(cluster, 'remove', follower.name, '--yes');
    for (const proxy of proxies) proxy.heal();
    expect(result).toMatchObject({ code: 0 });
    expect(calls() - before).toBe(1);
    expect(await listNames(cluster)).not.toContain(follower.name);
  });

  test('a request that times out without changing the member list is reported as outcome-unknown', async () => {
    const ADD = 'etcdserverpb.Cluster/MemberAdd';
    const proxies = cluster.members.filter((one) => one.running()).map((one) => cluster.proxyOf(one));
    const calls = (): number => proxies.reduce((sum, proxy) => sum + proxy.calls(ADD), 0);
    const before = calls();
    for (const proxy of proxies) proxy.intercept(ADD, { instead: { code: 14, message: 'etcdserver: request timed out' } });
    const access = cluster.access({ endpoints: proxies.map(({ endpoint }) => endpoint) });
    const context = { signal: new AbortController().signal, progress: () => {} };
    const view = await probeCluster(access, { signal: context.signal, reads: true });
    const adding = addMember(view, { peerUrls: ['http://127.0.0.1:9'], learner: true }, { access, context, settleMs: 1_000 });
    await expect(adding).rejects.toMatchObject({ code: 'outcome-unknown', hint: expect.stringContaining('member list') });
    for (const proxy of proxies) proxy.heal();
    expect(calls() - before).toBe(1);
    expect(await listNames(cluster)).toHaveLength(2);
  });

  test('the leader of two members can be removed, but the last member cannot', async () => {
    const leader = await cluster.leader();
    const done = await member(cluster, 'remove', leader.name, '--yes');
    expect(done).toMatchObject({ code: 0 });
    const [last] = cluster.members.filter((one) => one.running() && one !== leader);
    const refused = await member(cluster, 'remove', last!.name, '--yes');
    expect(refused).toMatchObject({ code: 14 });
    expect(refused.json()).toMatchObject({
      gates: expect.arrayContaining([expect.objectContaining({ rule: 'last-voter', verdict: 'refused' })]),
    });
    expect(await cluster.etcdctl(['get', '/fill/00000099', '--print-value-only'], { endpoints: [last!.direct] })).not.toBe('');
  });
});

test.each(['3.4', '3.7'] as const)('etcd %s: a member whose data is corrupt can be removed while a daemon runs', async (minor) => {
  await using cluster = await startCluster({ minor, members: 3 });
  const coordination = openCoordination(cluster.access(), { keyPrefix: '/etcd-warden' });
  try {
    await coordination.campaign('a daemon').settled;
    const [corrupt] = await cluster.followers();
    await cluster.raiseAlarm('CORRUPT', corrupt!);
    // etcd grants no lease now, so no lock can be taken.
    expect(await coordination.lock('a test')).toMatchObject({ outcome: 'unavailable', code: 'corrupt' });
    const removed = await member(cluster, 'remove', corrupt!.name, '--yes');
    expect(removed).toMatchObject({ code: 0 });
    expect(await listNames(cluster)).not.toContain(corrupt!.name);
  } finally {
    await coordination.close();
  }
});
