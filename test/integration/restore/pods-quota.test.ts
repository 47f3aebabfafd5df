// @programs etcd-3.6
/** The step `check` of `recover --statefulset`, on members whose history fills the quota. */
import { describe, expect, onTestFinished as afterTest, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { checkMembers } from '../../../src/recover/statefulset/check.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { clusterConfig } from '../../support/daemon-fakes.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { acceptsPuts } from '../../support/maintenance/maintenance.ts';

const QUOTA = 8 << 20;
/** The leader counts up to 6 % of the quota in pages that are about to be freed. The data must still exceed 80 %. */
const FULL = 0.9;
const LATE_MS = 10_000;
const { signal } = new AbortController();

/** A linearizable read returns once the member has applied all earlier entries. */
async function applyEverywhere(cluster: Cluster): Promise<void> {
  await Promise.all(
    cluster.endpoints.map((endpoint) => withMember(cluster.access(), endpoint, (client) => client.linearizableRead(signal))),
  );
}

/** Returns three members with this share of their quota in use, and a check whose record has their data. */
async function rebuilt(share: number, onTestFinished = afterTest) {
  const cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, flags: STABLE_LEADER });
  onTestFinished(() => cluster.stop());
  const leader = await cluster.leader();
  await churnUntil(leader, share * QUOTA);
  await applyEverywhere(cluster);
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
  const checkWith = (maintenance: Partial<typeof config.maintenance>) =>
    checkMembers(built, { cluster: { ...config, maintenance: { ...config.maintenance, ...maintenance } }, signal, progress() {} });
  return { cluster, leader, follower: (await cluster.followers())[1]!, check, checkWith };
}

async function raiseNoSpace(cluster: Cluster, member: Member): Promise<void> {
  await cluster.raiseAlarm('NOSPACE', member);
  await applyEverywhere(cluster);
}

async function expectRoom(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) expect((await member.status()).dbSize, member.name).toBeLessThan(QUOTA / 2);
  expect(await cluster.alarms()).toEqual([]);
  expect(await acceptsPuts(cluster.members[0]!)).toBe(true);
}

test('a member that restarts after it was verified gets room too, and nobody is paused while it is down', async () => {
  const { cluster, follower, check } = await rebuilt(FULL);
  const events: string[] = [];
  let killed: Promise<void> | undefined;
  let restarted: Promise<void> | undefined;
  const notes = await check((message) => {
    // The leader is hashed last.
    if (message.includes('is hashing its data') && events.push('hash') === 3) killed = follower.kill();
    if (message.startsWith('defragmenting')) events.push(restarted === undefined ? 'early defrag' : 'defrag');
    if (message === `waiting until ${follower.name} responds again`) restarted ??= killed!.then(() => follower.restart());
  });
  await restarted;
  expect(events).toEqual(['hash', 'hash', 'hash', 'defrag', 'defrag', 'defrag']);
  expect(notes).not.toContainEqual({ warning: expect.anything() });
  await expectRoom(cluster);
});

test('NOSPACE that a client has raised before the check is disarmed, and the history of its writes stays', async () => {
  const { cluster, follower, check } = await rebuilt(FULL);
  const restored = await cluster.revision();
  for (const value of ['1', '2']) await cluster.etcdctl(['put', 'later', value]);
  await raiseNoSpace(cluster, follower);
  expect(await check()).toContain('verified the data');
  await expectRoom(cluster);
  const readAt = (revision: bigint) => cluster.etcdctl(['get', '/churn/0', '--keys-only', '--rev', String(revision)]);
  expect(await readAt(restored)).toContain('/churn/0');
  await expect(readAt(restored - 1n)).rejects.toThrow('required revision has been compacted');
});

test('with compaction off, the restored history stays', async () => {
  const { cluster, checkWith } = await rebuilt(FULL);
  const restored = await cluster.revision();
  await checkWith({ compaction: 'off' });
  expect(await cluster.etcdctl(['get', '/churn/0', '--keys-only', '--rev', String(restored - 1n)])).toContain('/churn/0');
  expect(await acceptsPuts(cluster.members[0]!)).toBe(true);
});

test('NOSPACE is disarmed if the database fits the quota by now', async () => {
  const { cluster, follower, check } = await rebuilt(0.1);
  await raiseNoSpace(cluster, follower);
  expect(await check()).toEqual(['verified the data', 'disarmed NOSPACE']);
  await expectRoom(cluster);
});

test('a database that the history of new writes fills gets a warning, and keeps that history', async () => {
  const { cluster, leader, check } = await rebuilt(0.02);
  const restored = await cluster.revision();
  await churnUntil(leader, 0.88 * QUOTA);
  await applyEverywhere(cluster);
  expect(await check()).toContainEqual({ warning: expect.stringContaining('still fills the quota of 8') });
  expect(await cluster.etcdctl(['get', '/churn/0', '--keys-only', '--rev', String(restored)])).toContain('/churn/0');
});

describe.concurrent('a member that stays down', () => {
  test('is named if its database fills the quota, and the others get room', async ({ onTestFinished }) => {
    const { leader, follower, check } = await rebuilt(FULL, onTestFinished);
    await follower.kill();
    const notes = await check(undefined, LATE_MS);
    expect(notes.at(-1)).toEqual({ warning: expect.stringMatching(`^the database of ${follower.name} still fills the quota`) });
    expect((await leader.status()).dbSize).toBeLessThan(QUOTA / 2);
  });

  test('fails the check if it has raised NOSPACE', async ({ onTestFinished }) => {
    const { cluster, follower, check } = await rebuilt(0.1, onTestFinished);
    await raiseNoSpace(cluster, follower);
    await follower.kill();
    const message = expect.stringMatching(`active for ${follower.name}$`);
    await expect(check(undefined, LATE_MS)).rejects.toMatchObject({ code: 'no-space', message });
  });

  test('causes only one warning if there is room', async ({ onTestFinished }) => {
    const { follower, check } = await rebuilt(0.1, onTestFinished);
    await follower.kill();
    expect(await check(undefined, LATE_MS)).toEqual([{ warning: expect.stringContaining('did not respond') }]);
  });
});
