// @programs etcd-3.5 etcd-3.6
/** The only endpoint that the operator specifies is a learner. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { knownQuorum } from '../../../src/etcd/cluster/cluster-view.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';

describe.each(['3.5', '3.6'] as const)('a learner of etcd %s as the only endpoint', (minor) => {
  let cluster: Cluster;
  let learner: Member;
  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 3, learner: true });
    await cluster.fill({ keys: 300, valueBytes: 1_000 });
    learner = cluster.members.at(-1)!;
  });
  afterAll(() => cluster?.stop());

  test('is used to discover the voters, which report whether there is quorum', async () => {
    const view = await probeCluster(cluster.access({ endpoints: [learner.endpoint] }), { reads: true });
    expect(view).toMatchObject({ quorum: true, voters: 3, listed: 'quorum', notes: [] });
    expect(
      view.members
        .filter(({ readMs }) => readMs !== undefined)
        .map(({ name }) => name)
        .toSorted(),
    ).toEqual(['m1', 'm2', 'm3']);
  });

  test('names the voters that may not be queried, and does not report quorum loss', async () => {
    const view = await probeCluster(cluster.access({ endpoints: [learner.endpoint], discover: false }), { reads: true });
    expect(knownQuorum(view)).toBeUndefined();
    expect(view.notes).toEqual([
      expect.stringMatching(/cannot determine whether .*The voters are m1 \(http.*m3 \(http.*: specify them with --endpoints$/),
    ]);
  });

  test('does not make status, doctor or member list report quorum loss or suggest a restore', async () => {
    for (const command of ['status --cluster-only', 'doctor', 'member list']) {
      const { stdout } = await runInProcess([...command.split(' '), '--endpoints', learner.endpoint, '--no-discover']);
      expect(stdout, command).toMatch(/only learners respond[^]*The voters are m1/);
      expect(stdout, command).not.toMatch(/NO QUORUM|has no quorum|restore --latest/);
    }
  });

  test('reports quorum loss when the voters are down', async () => {
    const voters = cluster.members.filter((member) => member !== learner);
    await Promise.all(voters.map((member) => member.kill()));
    const access = cluster.access({ endpoints: [learner.endpoint], requestTimeoutMs: 2_000, dialTimeoutMs: 1_000 });
    const view = await probeCluster(access, { reads: true });
    expect({ quorum: knownQuorum(view), voters: view.voters }).toEqual({ quorum: false, voters: 3 });
  });
});

test('a learner cannot authenticate users, so the error asks for a voter', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, learner: true, auth: true, proxies: true });
  const learner = cluster.members.at(-1)!;
  await expect(probeCluster(cluster.access({ endpoints: [learner.endpoint] }))).rejects.toMatchObject({
    code: 'learner',
    hint: expect.stringContaining('specify a voter with --endpoints') as string,
  });
  for (const member of cluster.members.filter((one) => one !== learner)) {
    const proxy = cluster.proxyOf(member);
    expect({ tokens: proxy.tokens.size, logins: proxy.calls('etcdserverpb.Auth/Authenticate') }).toEqual({ tokens: 0, logins: 0 });
  }
});
