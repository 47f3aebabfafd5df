// @programs etcd-3.4 etcd-3.6 etcd-3.7
/** How `member restart` checks a member at the URLs of its new settings. */
import { expect, test } from 'vitest';
import { withoutLogin } from '../../../src/etcd/client/access.ts';
import { hex } from '../../../src/etcd/ids.ts';
import { checkDirectly, type ExpectedMember } from '../../../src/member/restart/direct-check.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';

async function fetchExpected(member: Member): Promise<ExpectedMember> {
  const { clusterId, memberId } = await member.status();
  return { identity: { clusterId: hex(clusterId), memberId: hex(memberId) }, raftIndex: 0n };
}

async function fetchState(cluster: Cluster, { endpoint }: Member, expected: ExpectedMember): Promise<string> {
  const access = withoutLogin(cluster.access({ endpoints: [endpoint], requestTimeoutMs: 3_000 }));
  return (await checkDirectly([access], expected, new AbortController().signal)).state;
}

test.each(['3.4', '3.6', '3.7'] as const)('etcd %s: without a login, only the right member with a quorum has caught up', async (minor) => {
  await using cluster = await startCluster({ minor, members: 3, auth: true });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const expected = await fetchExpected(m1);
  await expect.poll(() => fetchState(cluster, m1, expected)).toBe('caught-up');
  expect(await fetchState(cluster, m2, expected)).toBe('absent');
  await Promise.all([m2.kill('SIGKILL'), m3.kill('SIGKILL')]);
  expect(await fetchState(cluster, m1, expected)).not.toBe('caught-up');
});

test('a learner is compared with the index of the other members', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1, learner: true });
  const learner = cluster.members[1]!;
  const expected = await fetchExpected(learner);
  await expect.poll(() => fetchState(cluster, learner, expected)).toBe('caught-up');
  expect(await fetchState(cluster, learner, { ...expected, raftIndex: 5_000n })).toBe('behind');
});
