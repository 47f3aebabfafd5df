// @programs etcd-3.5 etcd-3.6
import { describe, expect, test } from 'vitest';
import { chooseMembers } from '../../../src/etcd/cluster/snapshot-candidates.ts';
import { absentOf, notesOf, statusesOf } from '../../../src/etcd/cluster/cluster-view.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { DEATHS } from '../../support/etcd/dead-host.ts';
import { type FakeMember, startFakeMember } from '../../support/etcd/fake-member.ts';
import { drain } from './drain.ts';

test.each(DEATHS)('healthy members and a learner are used, and a $death member is reported once', async ({ kill }) => {
  await using cluster = await startCluster({ minor: '3.5', members: 3, learner: true });
  await cluster.fill({ keys: 50, valueBytes: 1_000 });
  const dead = (await cluster.followers())[0]!;
  await kill(dead);
  const access = cluster.access();
  const view = await probeCluster(access);
  expect(view.quorum).toBe(true);
  expect(view.members).toHaveLength(4);
  expect(notesOf(view).filter((note) => note.includes(dead.endpoint))).toHaveLength(1);
  expect(notesOf(view)[0]).toMatch(new RegExp(`^${dead.name} does not respond`));
  expect(chooseMembers(view, 'leader').map((candidate) => candidate.status.role)).toEqual(['leader', 'follower', 'learner']);
  const [learner] = chooseMembers(view, 'learner');
  expect(learner).toMatchObject({ status: { role: 'learner' }, drawbacks: [] });
  const client = new MemberClient(access, learner!.status.endpoint);
  expect(await drain(client.snapshot())).toMatchObject({ intact: true });
  client.close();
});

test('one configured endpoint is enough to discover all members, unless discovery is off', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const endpoints = [cluster.endpoints[0]!];
  const all = await probeCluster(cluster.access({ endpoints }));
  expect(names(all)).toEqual(['m1', 'm2', 'm3']);
  const alone = await probeCluster(cluster.access({ endpoints, discover: false }));
  expect(names(alone)).toEqual(['m1']);
  // A member with two addresses counts once.
  const twice = await probeCluster(
    cluster.access({ endpoints: [endpoints[0]!, endpoints[0]!.replace('127.0.0.1', 'localhost')], discover: false }),
  );
  expect(names(twice)).toEqual(['m1']);
});

test('a hung member costs the request timeout, and not the dial timeout too', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const hung = (await cluster.followers())[0]!;
  hung.pause();
  const view = await probeCluster(cluster.access({ requestTimeoutMs: 4_000, dialTimeoutMs: 3_600_000 }));
  expect(view.members.filter((member) => !member.reachable)).toMatchObject([
    { askedAt: hung.endpoint, name: hung.name, error: { code: 'timeout' } },
  ]);
  hung.resume();
});

test('a partitioned member is not mistaken for quorum loss', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, wires: true });
  const alone = (await cluster.followers())[0]!;
  await cluster.isolate(alone);
  // etcd's own request timeout is 5 s plus two election timeouts.
  const client = new MemberClient(cluster.access({ requestTimeoutMs: 20_000 }), alone.endpoint);
  try {
    await expect(client.linearizableRead()).rejects.toMatchObject({
      code: 'request-timed-out',
      hint: expect.stringContaining('partitioned') as string,
    });
  } finally {
    client.close();
  }
});

describe('with fake members', () => {
  test('a member whose cluster ID differs from the majority is ignored and reported', async () => {
    await using a = await startFakeMember({ clusterId: 0xaan, memberId: 1n });
    await using b = await startFakeMember({ clusterId: 0xaan, memberId: 2n, status: { leader: 1n } });
    await using c = await startFakeMember({ clusterId: 0xccn, memberId: 3n });
    const view = await probeCluster(access([a, b, c]));
    expect(view.clusterId).toBe(0xaan);
    expect(notesOf(view)).toContain(`ignoring ${c.endpoint}: a member of a different cluster responds there (cc, not aa)`);
    expect(chooseMembers(view, 'leader').map((candidate) => candidate.status.endpoint)).not.toContain(c.endpoint);
  });

  test('cluster IDs without a majority fail the probe, and the error names all of them', async () => {
    await using a = await startFakeMember({ clusterId: 0xaan, memberId: 1n });
    await using b = await startFakeMember({ clusterId: 0xbbn, memberId: 2n });
    await expect(probeCluster(access([a, b]))).rejects.toMatchObject({
      code: 'cluster-ids-disagree',
      message: expect.stringMatching(new RegExp(`${a.endpoint} belongs to aa.*${b.endpoint} belongs to bb`)) as string,
    });
  });

  test('advertised addresses that must not be dialed are skipped, each with a reason', async () => {
    await using here = await startFakeMember({ memberId: 1n });
    here.members = [
      { id: 1n, name: 'here', clientUrls: [here.endpoint] },
      { id: 2n, name: 'anywhere', clientUrls: ['http://0.0.0.0:2379'] },
      { id: 3n, name: 'secure', clientUrls: ['https://10.0.0.3:2379'] },
      { id: 4n, name: 'socket', clientUrls: ['unix://etcd.sock:0'] },
    ];
    const view = await probeCluster(access([here], { discover: true }));
    expect(view.notes).toEqual([
      'skipping http://0.0.0.0:2379, advertised by anywhere: it is a wildcard address',
      'skipping https://10.0.0.3:2379, advertised by secure: its scheme is not the configured http',
      expect.stringContaining('skipping unix://etcd.sock:0, advertised by socket'),
    ]);
    expect(absentOf(view)).toEqual([]);
  });

  test('a member is unreachable if a different member responds at its advertised address', async () => {
    await using here = await startFakeMember({ memberId: 1n });
    here.members = [
      { id: 1n, name: 'here', clientUrls: [here.endpoint] },
      { id: 2n, name: 'remote', clientUrls: [here.endpoint.replace('127.0.0.1', 'localhost')] },
    ];
    const view = await probeCluster(access([here], { discover: true }));
    expect(names(view)).toEqual(['here']);
    expect(view.members[1]).toMatchObject({
      reachable: false,
      error: { code: 'unreachable', message: expect.stringContaining('a different member responds at') as string },
    });
  });

  test('the password is never sent to an http endpoint if another endpoint is https', async () => {
    await using plain = await startFakeMember({ memberId: 1n });
    const mixed = { ...access([plain]), endpoints: [plain.endpoint, 'https://127.0.0.1:1'], user: 'root', password: () => 'secret' };
    const client = new MemberClient(mixed, plain.endpoint);
    await client.status();
    client.close();
    expect(plain.count('etcdserverpb.Auth/Authenticate')).toBe(0);
    expect(plain.calls.every((call) => call.metadata.get('token').length === 0)).toBe(true);
  });

  test('a failed request is not retried', async () => {
    await using member = await startFakeMember({ memberId: 1n });
    member.handlers.set('etcdserverpb.Maintenance/Status', () => new Promise<never>(() => {}));
    const client = new MemberClient({ ...access([member]), requestTimeoutMs: 1_500 }, member.endpoint);
    await expect(client.status()).rejects.toMatchObject({ code: 'timeout' });
    client.close();
    expect(member.count('etcdserverpb.Maintenance/Status')).toBe(1);
  });

  test('when no endpoint responds, the error names every endpoint', async () => {
    const unreachable: ClusterAccess = { ...access([]), endpoints: ['127.0.0.1:1', '127.0.0.1:2'] };
    await expect(probeCluster(unreachable)).rejects.toMatchObject({
      code: 'unreachable',
      message: expect.stringMatching(/127\.0\.0\.1:1.*127\.0\.0\.1:2/) as string,
    });
    await expect(probeCluster({ ...unreachable, name: 'x' }, { signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: 'interrupted',
    });
  });
});

function access(members: readonly FakeMember[], changes: Partial<ClusterAccess> = {}): ClusterAccess {
  return {
    name: 'fake',
    endpoints: members.map((member) => member.endpoint),
    requestTimeoutMs: 10_000,
    dialTimeoutMs: 10_000,
    streamIdleTimeoutMs: 10_000,
    discover: false,
    ...changes,
  };
}

function names(view: Awaited<ReturnType<typeof probeCluster>>): string[] {
  return statusesOf(view)
    .map(({ name }) => name)
    .sort();
}
