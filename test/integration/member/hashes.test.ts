// @programs etcd-3.6
import { afterAll, beforeAll, expect, test } from 'vitest';
import { compareHashes } from '../../../src/etcd/hashkv/hash-comparison.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { changeValue } from '../../support/etcd/member-replacement.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import type { ClusterView } from '../../../src/etcd/types.ts';
import { evaluateMemberData } from '../../../src/etcd/hashkv/data-verdict.ts';

const HASH_KV = 'etcdserverpb.Maintenance/HashKV';
const context = { signal: new AbortController().signal, progress: () => {} };

let cluster: Cluster;
let other: Cluster;
beforeAll(async () => {
  [cluster, other] = await Promise.all([
    startCluster({ minor: '3.6', members: 3, proxies: true }),
    startCluster({ minor: '3.6', members: 1 }),
  ]);
  // Both clusters get the same number of revisions, with different values.
  await cluster.fill({ keys: 300, valueBytes: 100, seed: 1 });
  await other.fill({ keys: 300, valueBytes: 100, seed: 2 });
});
afterAll(() => Promise.all([cluster?.stop(), other?.stop()]));

function probe(target: Cluster): Promise<ClusterView> {
  return probeCluster(target.access(), { signal: context.signal, reads: true });
}

test('members are queried one at a time, the leader last', async () => {
  const queried: string[] = [];
  let inFlight = 0;
  let maxInFlight = 0;
  for (const member of cluster.members) {
    cluster.proxyOf(member).intercept(HASH_KV, {
      before: () => {
        queried.push(member.name);
        maxInFlight = Math.max(maxInFlight, ++inFlight);
      },
      after: () => {
        inFlight--;
      },
    });
  }
  const result = await compareHashes(await probe(cluster), { access: cluster.access(), context });
  for (const member of cluster.members) cluster.proxyOf(member).heal();
  expect(result).toMatchObject({ verdict: 'agree', members: [{ error: undefined }, { error: undefined }, { error: undefined }] });
  expect(queried.toSorted((a, b) => a.localeCompare(b))).toEqual(['m1', 'm2', 'm3']);
  expect(queried.at(-1)).toBe((await cluster.leader()).name);
  expect(maxInFlight).toBe(1);
});

test('a compaction between two responses is not a difference', async () => {
  const leader = await cluster.leader();
  let compacted = false;
  cluster.proxyOf(leader).intercept(HASH_KV, {
    before: async () => {
      if (!compacted) await cluster.etcdctl(['compact', '2', '--physical']);
      compacted = true;
    },
  });
  const result = await compareHashes(await probe(cluster), { access: cluster.access(), context });
  cluster.proxyOf(leader).heal();
  expect(result).toMatchObject({ verdict: 'agree', members: [{ compactRevision: 2n }, { compactRevision: 2n }, { compactRevision: 2n }] });
});

test('different data is reported as a difference, and a member that returns no hash as unclear', async () => {
  const [ours, theirs] = await Promise.all([probe(cluster), probe(other)]);
  const [foreign] = theirs.members;
  const access = cluster.access();
  const mixed = { ...ours, members: [...ours.members.slice(0, 1), { ...foreign!, name: 'm9' }] };
  // Both clusters must have the same compact revision.
  await other.etcdctl(['compact', '2', '--physical']);
  const differing = await compareHashes(mixed, { access, context });
  expect(differing).toMatchObject({
    verdict: 'differ',
    message: expect.stringMatching(/^members have different data at revision \d+: m\d [0-9a-f]+, m\d [0-9a-f]+$/),
  });
  const elsewhere = {
    ...ours,
    members: ours.members.map((member, index) => (index === 0 ? { ...member, endpoint: foreign!.endpoint } : member)),
  };
  const unclear = await compareHashes(elsewhere, { access, context });
  expect(unclear).toMatchObject({ verdict: 'unclear', message: expect.stringContaining('now leads to a different member') });
  // All responding members agree, but not all members respond.
  const without = { ...ours, members: ours.members.map((member, index) => (index === 0 ? { ...member, reachable: false } : member)) };
  expect(await compareHashes(without, { access, context })).toMatchObject({
    verdict: 'unclear',
    message: expect.stringContaining(`not every member returned a hash for revision`),
    members: expect.arrayContaining([expect.objectContaining({ error: { code: 'unreachable', message: 'the member does not respond' } })]),
  });
});

test('members are compared after a full compaction without later writes, although a restarted member has lost its cached hash', async () => {
  const revision = await cluster.revision();
  await cluster.etcdctl(['compact', String(revision), '--physical']);
  await (await cluster.followers())[0]!.restart();
  const result = await compareHashes(await probe(cluster), { access: cluster.access(), context });
  expect(result).toMatchObject({ verdict: 'agree', revision, members: Array.from({ length: 3 }, () => ({ compactRevision: revision })) });
});

test('if two members are damaged at different keys, comparing parts of the data identifies both', async () => {
  await cluster.fill({ keys: 50, valueBytes: 100, seed: 3 });
  const [first, second] = await cluster.followers();
  await changeValue(first!, cluster, 'first-needle');
  await changeValue(second!, cluster, 'second-needle');
  const view = await probe(cluster);
  const hashes = await compareHashes(view, { access: cluster.access(), context });
  expect(hashes.verdict, hashes.message).toBe('differ');
  const { kind, wrong, evidence } = evaluateMemberData({ view, hashes });
  expect([kind, ...wrong.map(({ name }) => name).toSorted()]).toEqual(['named', ...[first!.name, second!.name].toSorted()]);
  expect(evidence).toContain(`${first!.name} has different data than the majority, first at key "/first-needle"`);
});
