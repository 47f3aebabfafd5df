// @programs etcd-3.6
/** The step `check` of `recover --statefulset`, on members whose history fills the quota. */
import { describe, expect, onTestFinished as afterTest, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { checkMembers } from '../../../src/recover/statefulset/check.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { clusterConfig } from '../../support/daemon-fakes.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { acceptsPuts, exhaustByHistory } from '../../support/maintenance/maintenance.ts';

const QUOTA = 8 << 20;
const LATE_MS = 10_000;
const { signal } = new AbortController();

/** Returns three members with this share of their quota in use, and a check whose record has their data. */
async function rebuilt(share: number, onTestFinished = afterTest) {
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

test('a member that restarts after it was verified gets room too, and nobody is paused while it is down', async () => {
  const { cluster, follower, check } = await rebuilt(0.85);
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
  const { cluster, check } = await rebuilt(0.85);
  const restored = await cluster.revision();
  await exhaustByHistory(cluster);
  expect(await check()).toContain('verified the data');
  await expectRoom(cluster);
  const readAt = (revision: bigint) => cluster.etcdctl(['get', '/churn/0', '--keys-only', '--rev', String(revision)]);
  expect(await readAt(restored)).toContain('/churn/0');
  await expect(readAt(restored - 1n)).rejects.toThrow('required revision has been compacted');
});

test('NOSPACE that making room does not end fails the check', async () => {
  const { cluster, follower, check } = await rebuilt(0.1);
  await cluster.raiseAlarm('NOSPACE', follower);
  // This request goes through raft, so the member has applied the alarm afterwards.
  await cluster.etcdctl(['alarm', 'list'], { endpoints: [follower.endpoint] });
  await expect(check()).rejects.toMatchObject({ code: 'no-space', message: expect.stringMatching(`active for ${follower.name}$`) });
});

describe.concurrent('a member that stays down', () => {
  test('is named if its database fills the quota, and the others get room', async ({ onTestFinished }) => {
    const { leader, follower, check } = await rebuilt(0.85, onTestFinished);
    await follower.kill();
    const notes = await check(undefined, LATE_MS);
    expect(notes.at(-1)).toEqual({ warning: expect.stringMatching(`^the database of ${follower.name} still fills the quota`) });
    expect((await leader.status()).dbSize).toBeLessThan(QUOTA / 2);
  });

  test('causes only one warning if there is room', async ({ onTestFinished }) => {
    const { follower, check } = await rebuilt(0.1, onTestFinished);
    await follower.kill();
    expect(await check(undefined, LATE_MS)).toEqual([{ warning: expect.stringContaining('did not respond') }]);
  });
});
