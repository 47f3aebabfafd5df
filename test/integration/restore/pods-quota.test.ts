// @programs etcd-3.6
/** The step `check` of `recover --statefulset`, on members whose history fills the quota. */
import { expect, onTestFinished, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { checkMembers } from '../../../src/recover/statefulset/check.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { clusterConfig } from '../../support/daemon-fakes.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { acceptsPuts, exhaustByHistory } from '../../support/maintenance/maintenance.ts';

const QUOTA = 8 << 20;
const { signal } = new AbortController();

/** Returns three members with this share of their quota in use, and a check whose record has their data. */
async function rebuilt(share: number) {
  const cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA });
  onTestFinished(() => cluster.stop());
  const leader = await cluster.leader();
  await churnUntil(leader, share * QUOTA);
  const { clusterId, dbSize } = await leader.status();
  const [{ members }, { hash, compactRevision, currentRevision }] = await withMember(cluster.access(), leader.endpoint, (client) =>
    Promise.all([client.memberList({ signal }), client.hashKv(0n, { timeoutMs: 10_000 })]),
  );
  const record = sampleRestore({
    clusterId: clusterId.toString(16),
    members: members.map(({ id, name, peerUrls }) => ({ id: id.toString(16), name, peerUrls })),
    revision: String(currentRevision),
    compactRevision: String(compactRevision),
    hash,
    raisedFrom: undefined,
  });
  const built = { rebuild: { source: { kind: 'file' } } as never, record, databaseBytes: dbSize, quota: QUOTA };
  const config = clusterConfig({ endpoints: cluster.endpoints, dialTimeoutMs: 10_000, requestTimeoutMs: 10_000 });
  const check = (onProgress: (message: string) => void = () => {}, lateMs?: number) =>
    checkMembers(built, { cluster: config, signal, progress: ({ message = '' }) => onProgress(message) }, lateMs);
  return { cluster, leader, follower: (await cluster.followers())[1]!, check };
}

async function expectRoom(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) expect((await member.status()).dbSize, member.name).toBeLessThan(QUOTA / 2);
  expect(await cluster.alarms()).toEqual([]);
  expect(await acceptsPuts(cluster.members[0]!)).toBe(true);
}

test('a member that restarts after it was verified gets room too, and the history of later writes stays', async () => {
  const { cluster, leader, check } = await rebuilt(0.85);
  const followers = await cluster.followers();
  let restart: Promise<bigint> | undefined;
  const { promise: isAwaited, resolve } = Promise.withResolvers<void>();
  // The members take their turns in the order of their endpoints, so this one is still full.
  const restartOther = async (): Promise<bigint> => {
    await followers[1]!.kill();
    await isAwaited;
    const revision = await cluster.revision();
    for (const value of ['1', '2']) await cluster.etcdctl(['put', 'later', value], { endpoints: [leader.endpoint] });
    await followers[1]!.restart();
    return revision;
  };
  const notes = await check((message) => {
    if (message.startsWith('defragmenting')) restart ??= restartOther();
    if (message.startsWith(`waiting for ${followers[1]!.name},`)) resolve();
  });
  const revision = await restart;
  expect(notes).not.toContainEqual({ warning: expect.anything() });
  await expectRoom(cluster);
  expect(await cluster.etcdctl(['get', 'later', '--rev', String(revision! + 1n), '--print-value-only'])).toMatch(/^1\s*$/);
});

test('NOSPACE that a client has raised before the check is disarmed, and is not taken for wrong data', async () => {
  const { cluster, check } = await rebuilt(0.85);
  await exhaustByHistory(cluster);
  expect(await check()).toContain('verified the data');
  await expectRoom(cluster);
});

test('NOSPACE that has outlasted the defragmentation of an interrupted run is disarmed', async () => {
  const { cluster, follower, check } = await rebuilt(0.1);
  await cluster.raiseAlarm('NOSPACE', follower);
  expect(await check()).toEqual(['verified the data']);
  await expectRoom(cluster);
});

test('a full member that stays down is named, with the remedy', async () => {
  const { leader, follower, check } = await rebuilt(0.85);
  await follower.kill();
  const notes = await check(undefined, 2_000);
  expect(notes.at(-1)).toEqual({
    warning: expect.stringMatching(`^the database of ${follower.name} may still fill the quota.*defrag --all`),
  });
  expect((await leader.status()).dbSize).toBeLessThan(QUOTA / 2);
});

test('with room below the quota, a member that is down is awaited only once, and the history stays', async () => {
  const { cluster, leader, follower, check } = await rebuilt(0.1);
  await follower.kill();
  const messages: string[] = [];
  expect(await check((message) => messages.push(message), 2_000)).toEqual([{ warning: expect.stringContaining('did not respond') }]);
  expect(messages.join()).not.toContain('quota');
  expect(await cluster.etcdctl(['get', '/churn/0', '--rev', '2', '--keys-only'], { endpoints: [leader.endpoint] })).toContain('/churn/0');
});
