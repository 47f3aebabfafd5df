// @programs etcd-3.6
/** One of three members is in trouble while history fills the quota. The other two keep the cluster writable. */
import { expect, test } from 'vitest';
import { maintain } from '../../../src/maintenance/maintain.ts';
import { PARTITION_CERTAIN_MS } from '../../../src/maintenance/planner/gates-members.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { acceptsPuts, exhaustByHistory, expectOutcome, ROUTINE, stalledSnapshot } from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const QUOTA = 32 << 20;
const startThree = (flags: string[] = []) => startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, wires: true, flags });
const inUseShare = async (member: Member) => (await member.status()).dbSizeInUse / QUOTA;

async function partitionFollower(cluster: Cluster): Promise<Member> {
  const follower = (await cluster.followers())[0]!;
  await cluster.isolate(follower);
  await until(async () => (await follower.status()).leader === 0n, 'the follower still has a leader');
  return follower;
}

async function awaitReturn(cluster: Cluster, member: Member): Promise<void> {
  cluster.healNetwork();
  await member.waitHealthy();
}

test('a voter without a leader neither prevents a cut nor deepens it, and catches up when it returns', async () => {
  await using cluster = await startThree();
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA);
  const follower = await partitionFollower(cluster);
  const leader = await cluster.leader();
  const endpoints = [follower.endpoint, ...cluster.endpoints.filter((each) => each !== follower.endpoint)].join();

  const { actions } = (await runInProcess(['maintain', '--endpoints', endpoints, '--json'])).json();
  expect(actions).toMatchObject([{ action: 'compact' }]);
  expect(await inUseShare(leader)).toBeGreaterThan(0.6);
  expect(await inUseShare(leader)).toBeLessThan(0.8);

  await awaitReturn(cluster, follower);
  await until(async () => (await acceptsPuts(follower)) && (await inUseShare(follower)) < 0.8, 'the follower has not compacted');
  expect(await cluster.alarms()).toEqual([]);
});

test('NOSPACE recovery continues without that voter, and defragments it when it returns', async () => {
  await using cluster = await startThree();
  await exhaustByHistory(cluster);
  const follower = await partitionFollower(cluster);
  const leader = await cluster.leader();
  const subject = product({ directory: temporaryDirectory('troubled'), cluster });
  await subject.backup();
  const partitionedMs = { [(await follower.status()).memberId.toString(16)]: PARTITION_CERTAIN_MS };
  const runRound = () => maintain({ cluster: 'main', work: ROUTINE, elected: true, partitionedMs }, subject.context());

  const recovery = await runRound();
  expect(recovery.actions.at(-1), JSON.stringify(recovery.plan.refusals)).toMatchObject({ action: 'disarm' });
  expect(await acceptsPuts(leader)).toBe(true);
  const { stdout } = await runInProcess(['status', '--cluster-only', '--endpoints', cluster.endpoints.join(), '--json']);
  expect(stdout).not.toContain('"code": "nospace"');

  await awaitReturn(cluster, follower);
  const afterReturn = await runRound();
  expectOutcome(afterReturn, 'done');
  expect(afterReturn.actions).toContainEqual(expect.objectContaining({ action: 'defrag', member: follower.name }));
  expect(await acceptsPuts(follower)).toBe(true);
});

test('a member that holds its pages costs no further history, even if no metric shows it', async () => {
  await using cluster = await startThree();
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA);
  const [holder, other] = await cluster.followers();
  const snapshot = await stalledSnapshot(holder!);
  const clusterOptions = { maintenance: { metricsUrl: `${holder!.metrics}/missing` } };
  const subject = product({ directory: temporaryDirectory('troubled'), cluster, clusterOptions });
  for (let round = 0; round < 2; round++) await maintain({ cluster: 'main', work: { kind: 'cut' }, elected: true }, subject.context());
  expect(await inUseShare(holder!)).toBeGreaterThan(0.8);
  snapshot.close();
  expect(await inUseShare(other!)).toBeGreaterThan(0.6);
  expect(await inUseShare(other!)).toBeLessThan(0.8);
});

test('a leader that sends a raft snapshot costs no further history', async () => {
  await using cluster = await startThree(['--snapshot-count=10', '--snapshot-catchup-entries=5']);
  const leader = await cluster.leader();
  const [receiver, other] = await cluster.followers();
  await receiver!.stop();
  await churnUntil(leader, 0.85 * QUOTA);
  cluster.slowRaftSnapshots();
  await receiver!.restart({ wait: false });
  const isSending = async () =>
    /^etcd_network_snapshot_send_inflights_total\S* 1/m.test(await (await fetch(`${leader.metrics}/metrics`)).text());
  await until(isSending, 'no raft snapshot is being sent');

  const subject = product({ directory: temporaryDirectory('troubled'), cluster });
  await maintain({ cluster: 'main', work: { kind: 'cut' }, elected: true }, subject.context());
  expect(await inUseShare(leader)).toBeGreaterThan(0.8);
  expect(await inUseShare(other!)).toBeGreaterThan(0.6);
  expect(await inUseShare(other!)).toBeLessThan(0.8);
});
