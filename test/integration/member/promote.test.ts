// @programs etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7
import { expect, test, type TestContext } from 'vitest';
import { runInProcess, type CliResult } from '../../support/run-in-process.ts';
import { startCluster, type Cluster, type ClusterOptions } from '../../support/etcd/cluster.ts';
import { prepareJoiningMember, type JoiningMember } from '../../support/etcd/joining-member.ts';
import { until } from '../../support/processes.ts';
import { startWarden, type RunningWarden } from '../../support/run-warden.ts';
import { encode } from '../../support/etcd/protobuf.ts';

type CleanupContext = Pick<TestContext, 'onTestFinished'>;

async function startTestCluster({ onTestFinished }: CleanupContext, options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function prepareMember({ onTestFinished }: CleanupContext, cluster: Cluster, name: string): Promise<JoiningMember> {
  const joining = await prepareJoiningMember(cluster, name);
  onTestFinished(() => joining.stop());
  return joining;
}

function memberArgs(cluster: Cluster, args: readonly string[]): string[] {
  return ['member', ...args, '--endpoints', cluster.endpoints.join(','), '--json'];
}

function member(cluster: Cluster, ...args: string[]): Promise<CliResult> {
  return runInProcess(memberArgs(cluster, args));
}

/** Waits until the command has printed the flags for the operator, and returns them. */
async function waitForFlags(command: RunningWarden): Promise<string[]> {
  await until(
    () => Promise.resolve(command.stderr().includes('--initial-cluster-state=existing')),
    () => command.stderr(),
  );
  return [...command.stderr().matchAll(/^ {2}(--\S+?)(?: \\)?$/gm)].map(([, flag]) => flag!);
}

interface Printed {
  readonly outcome: string;
  readonly member: { readonly id: string };
  readonly start: { readonly flags: readonly string[] };
}

test.concurrent('an addition that is interrupted or killed resumes from the cluster state when it is rerun', async (context) => {
  const cluster = await startTestCluster(context, { minor: '3.6', growing: true });
  const m2 = await prepareMember(context, cluster, 'm2');
  const addition = ['add', 'm2', '--peer-urls', m2.peerUrl];
  // An etcd of a different or an old cluster at that address would never join.
  const foreign = await startTestCluster(context, { minor: '3.6', members: 1 });
  const busy = await member(cluster, 'add', 'm2', '--peer-urls', foreign.members[0]!.peer);
  expect(busy).toMatchObject({ code: 14 });
  expect(busy.json()).toMatchObject({
    outcome: 'refused',
    gates: expect.arrayContaining([
      expect.objectContaining({
        rule: 'peer-url-busy',
        verdict: 'refused',
        message: expect.stringContaining('an etcd process of a different cluster'),
      }),
    ]),
  });

  const first = startWarden(memberArgs(cluster, addition));
  const flags = await waitForFlags(first);
  first.kill('SIGINT');
  expect(await first.done).toMatchObject({ code: 130, stdout: expect.stringContaining('run the same command again to continue') });
  const second = startWarden(memberArgs(cluster, addition));
  expect(await waitForFlags(second)).toEqual(flags);
  second.kill('SIGKILL');
  await second.done;
  // No other member can be added in the meantime.
  expect(await member(cluster, 'add', 'm3', '--peer-urls', 'http://127.0.0.1:9')).toMatchObject({ code: 14 });
  const unstarted = await member(cluster, 'promote', m2.peerUrl);
  expect(unstarted.json()).toMatchObject({
    gates: expect.arrayContaining([expect.objectContaining({ rule: 'not-started', verdict: 'refused' })]),
  });
  const late = await member(cluster, ...addition, '--start-timeout', '1s');
  expect(late).toMatchObject({ code: 1 });
  expect(late.json()).toMatchObject({ error: { code: 'timeout', message: expect.stringContaining('m2 has not been started yet') } });

  m2.start(flags);
  const done = await member(cluster, ...addition);
  expect(done).toMatchObject({ code: 0 });
  expect(done.json()).toMatchObject({ outcome: 'done', member: { name: 'm2', learner: false }, hashes: { verdict: 'agree' } });
});

test.concurrent('adding a voter to a single member halts the cluster until the voter starts, so it needs confirmation, and a rerun waits for the voter', async (context) => {
  const cluster = await startTestCluster(context, { minor: '3.5', growing: true });
  const m2 = await prepareMember(context, cluster, 'm2');
  const addition = ['add', 'm2', '--peer-urls', m2.peerUrl, '--voter'];
  const unconfirmed = await member(cluster, ...addition);
  expect(unconfirmed).toMatchObject({ code: 14 });
  expect(unconfirmed.json()).toMatchObject({
    error: { message: expect.stringContaining('the cluster accepts neither reads nor writes') },
  });
  const added = await member(cluster, ...addition, '--no-wait', '--yes', '--request-timeout', '2s');
  expect(added).toMatchObject({ code: 0 });
  const { start, outcome } = added.json<Printed & Record<string, unknown>>();
  expect(outcome).toBe('added');
  // The cluster now rejects writes, as the warning said.
  const [m1] = cluster.members;
  // CANCELLED means that etcd noticed the deadline first.
  const put = m1!.rpc.call('etcdserverpb.KV/Put', encode([1, 'k'], [2, 'v']), { timeoutMs: 1_000 });
  await expect(put).rejects.toThrow(/DEADLINE_EXCEEDED|CANCELLED|no leader|proposal dropped|timed out/);
  m2.start(start.flags);
  const done = await member(cluster, ...addition, '--request-timeout', '2s');
  expect(done).toMatchObject({ code: 0 });
  expect(done.json()).toMatchObject({ hashes: { verdict: 'agree' } });
  await m1!.waitHealthy();
  await cluster.etcdctl(['put', 'k', 'v']);
});

test.concurrent('a learner that another tool added is promoted, but only by a user with the root role', async (context) => {
  const cluster = await startTestCluster(context, { minor: '3.4', auth: true, growing: true });
  const learner = await cluster.addLearner();
  await cluster.etcdctl(['user', 'add', 'someone:secret']);
  const { memberId } = await learner.status();
  const [m1] = cluster.members;
  const as = (user: string, password: string, ...args: string[]): Promise<CliResult> =>
    runInProcess(['member', ...args, '--endpoints', m1!.endpoint, '--user', user, '--json'], { env: { ETCDCTL_PASSWORD: password } });
  const denied = await as('someone', 'secret', 'promote', memberId.toString(16), '--no-coordinate');
  expect(denied.json()).toMatchObject({ error: { code: 'permission-denied' } });
  const promoted = await as('root', 'root', 'promote', learner.name);
  expect(promoted).toMatchObject({ code: 0 });
  expect(promoted.json()).toMatchObject({ outcome: 'done', member: { name: learner.name, learner: false }, hashes: { verdict: 'agree' } });
  const again = await as('root', 'root', 'promote', learner.name);
  expect(again).toMatchObject({ code: 0 });
  expect(again.json()).toMatchObject({ outcome: 'nothing' });
});

test.concurrent('a member is added under NOSPACE, although no lock can be acquired', async (context) => {
  const cluster = await startTestCluster(context, { minor: '3.7', members: 1, quotaBackendBytes: 16 * 1024 * 1024 });
  await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
  const added = await member(cluster, 'add', 'm2', '--peer-urls', 'http://127.0.0.1:9', '--no-wait');
  expect(added).toMatchObject({ code: 0 });
  const removed = await member(cluster, 'remove', added.json<Printed & Record<string, unknown>>().member.id, '--yes');
  expect(removed).toMatchObject({ code: 0 });
});
