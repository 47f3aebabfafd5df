// @programs etcd-3.6
/** Runs the maintenance commands against real clusters. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { startGrpcProxy } from '../../support/network/grpc-proxy.ts';
import { until } from '../../support/processes.ts';
import { recordedOutput, type RecordedOutput } from '../../support/recorded-output.ts';
import { runWarden, startWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';
const MIB = 1024 * 1024;
/** Large enough for some garbage. The advice depends on a scan of the live keys, which a busy host must finish within its time limit. */
const QUOTA = 16 * MIB;

interface PlanJson {
  readonly outcome: string;
  readonly plan: {
    readonly noSpace: boolean;
    readonly steps: { action: string; members: string[]; predictedMs: number | null; leads: boolean | null }[];
    readonly refusals: { rule: string; member: string | null; hint: string | null }[];
    readonly gates: { rule: string; verdict: string }[];
  };
  readonly actions: {
    action: string;
    member: string | null;
    beforeBytes: number | null;
    afterBytes: number | null;
    revision: string | null;
  }[];
  readonly members: { name: string; quota: number; quotaSource: string; leader: boolean }[];
}

interface CliResult extends RecordedOutput {
  readonly code: number;
  json(): PlanJson & { error: { code: string; message: string; hint: string } };
}

let directory: string;
let cluster: Cluster;
let single: Cluster;
beforeAll(async () => {
  directory = temporaryDirectory('cli-maintenance');
  [cluster, single] = await Promise.all([
    startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, flags: STABLE_LEADER }),
    startCluster({ minor: '3.6', members: 1 }),
  ]);
});
afterAll(async () => {
  await Promise.all([cluster[Symbol.asyncDispose](), single[Symbol.asyncDispose]()]);
  removeDirectory(directory);
});

/** Runs a command line. `confirm` is the reply to the confirmation prompt; without it, the command runs non-interactively. */
async function warden(
  at: Cluster,
  args: readonly string[],
  options: { confirm?: boolean; asked?: string[]; width?: number } = {},
): Promise<CliResult> {
  const { confirm, asked = [], width } = options;
  const output = recordedOutput(width === undefined ? {} : { width });
  const line = [
    ...args,
    '--endpoints',
    at.endpoints.join(','),
    '--state-dir',
    join(directory, at === single ? 'single' : 'state'),
    '--settle',
    '0s',
  ];
  const ask = (prompt: string): Promise<boolean> => {
    asked.push(prompt);
    return Promise.resolve(confirm === true);
  };
  const code = await runCli(line, { env: {}, output, ...(confirm === undefined ? {} : { prompt: ask }) });
  return { ...output, code, json: () => JSON.parse(output.printed.join('\n')) as ReturnType<CliResult['json']> };
}

async function fetchSizes(members: readonly Member[] = cluster.members): Promise<number[]> {
  return Promise.all(members.map(async (member) => (await member.status()).dbSize));
}

/** Fills a third of the quota with garbage by writing keys and deleting them. */
async function createGarbage(at: Cluster): Promise<void> {
  await at.fill({ keys: 500, valueBytes: 10_000, prefix: '/garbage/', compressible: false });
  await at.etcdctl(['del', '--prefix', '/garbage/']);
}

// These tests run in order: each one depends on the state that the previous one left.
describe('three members', () => {
  test('compact shows its plan and refuses without a terminal, runs with --yes, and keeps the requested history', async () => {
    await createGarbage(cluster);
    for (let count = 0; count < 120; count += 1)
      await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, '/count'], [2, String(count)]));
    const refused = await warden(cluster, ['compact', '--keep', '100']);
    expect(refused).toMatchObject({ code: 14, printed: [] });
    expect(refused.errLines.join('\n')).toMatch(
      /STEP +ACTION[^]*1 +compact[^]*confirmation required: compact to revision \d+\nhint: check the plan with --dry-run, then add --yes/,
    );
    const revision = await cluster.revision();
    const done = await warden(cluster, ['compact', '--keep', '100', '--yes', '--json']);
    expect(done.code).toBe(0);
    const [action] = done.json().actions;
    expect(action).toMatchObject({ action: 'compact', member: null });
    // The command's own lock and record also add revisions.
    expect(BigInt(action!.revision!)).toBeGreaterThanOrEqual(revision - 100n);
    expect(BigInt(action!.revision!)).toBeLessThan(revision);
    const again = await warden(cluster, ['compact', '--keep', '1000']);
    expect(again.code).toBe(0);
    expect(again.printed.join('\n')).toMatch(/nothing to do\nskipped: there is no history/);
    const unknown = await warden(cluster, ['compact', '--keep', '1h', '--json']);
    expect({ code: unknown.code, rules: unknown.json().plan.refusals.map(({ rule }) => rule) }).toEqual({
      code: 14,
      rules: ['no-time-known'],
    });
  });

  test('defrag --dry-run prints the whole plan with every gate, followers first and the leader last, and does nothing', async () => {
    const before = await fetchSizes();
    const leader = (await cluster.leader()).name;
    const { code, ...result } = await warden(cluster, ['defrag', '--all', '--dry-run', '--json']);
    expect(code).toBe(0);
    const { plan, outcome, members } = result.json();
    expect(outcome).toBe('planned');
    expect(plan.steps.map(({ action }) => action)).toEqual(['defrag', 'defrag', 'move-leader', 'defrag']);
    expect(plan.steps[3]).toMatchObject({ members: [leader], leads: false });
    for (const step of plan.steps) if (step.action === 'defrag') expect(step.predictedMs).toBeGreaterThan(0);
    expect(plan.gates.map(({ rule }) => rule)).toEqual(expect.arrayContaining(['corrupt-alarm', 'foreign-snapshot', 'member-lagging']));
    expect(members.map((member) => [member.quota, member.quotaSource])).toEqual(Array(3).fill([QUOTA, 'status']));
    const human = await warden(cluster, ['defrag', '--all', '--dry-run']);
    const narrow = await warden(cluster, ['defrag', '--all', '--dry-run'], { width: 40 });
    expect(
      narrow.printed
        .join('\n')
        .split('\n')
        .filter((line) => line.length > 40),
    ).toEqual([]);
    expect(human.printed.join('\n')).toMatch(
      /this command would do the following\nSTEP +ACTION +MEMBER +PAUSE +GAIN +REASON\n[^]*\nVERDICT +RULE/,
    );
    expect(await fetchSizes()).toEqual(before);
  });

  test('defrag selects a member by name, ID or endpoint, shrinks only that member, and reports an unknown member', async () => {
    const [follower] = await cluster.followers();
    const wanted = follower!.name;
    const { memberId } = await follower!.status();
    for (const called of [wanted, memberId.toString(16), follower!.endpoint]) {
      const { plan } = (await warden(cluster, ['defrag', '--member', called, '--dry-run', '--json'])).json();
      expect(plan.steps.map(({ action, members }) => [action, members])).toEqual([['defrag', [wanted]]]);
    }
    const unknownMember = await warden(cluster, ['defrag', '--member', 'm9', '--yes']);
    expect(unknownMember.code).toBe(2);
    expect(unknownMember.errLines.join('\n')).toMatch(/there is no member m9\nhint: the members are: .*m1 \([0-9a-f]+\)/);

    const before = await fetchSizes();
    const asked: string[] = [];
    const { code, printed, errLines: stderrLines } = await warden(cluster, ['defrag', '--member', wanted], { confirm: true, asked });
    expect({ code, asked }).toEqual({ code: 0, asked: [`defrag ${wanted}, pausing ${wanted}?`] });
    expect(stderrLines.join('\n')).not.toContain('the whole cluster');
    expect(printed.join('\n')).toMatch(
      /^ACTION +MEMBER +TOOK +PAUSE +PREDICTED +BEFORE +AFTER +FREED\ndefrag +m\d[^]*done; 1 member defragmented, .* freed$/,
    );
    const after = await fetchSizes();
    const shrunk = after.map((size, index) => size < before[index]! / 2);
    expect(shrunk).toEqual(cluster.members.map((member) => member === follower));
  });

  test('defrag without --all or --member only defragments members that exceed a threshold', async () => {
    const nothing = await warden(cluster, ['defrag', '--yes']);
    expect(nothing.code).toBe(0);
    expect(nothing.printed.join('\n')).toContain('nothing to do');
    const { plan } = (await warden(cluster, ['defrag', '--dry-run', '--json', '--min-free', '2MiB', '--min-gain', '2MiB'])).json();
    // The manually defragmented member is in its cooldown, so only the other two have too much free space.
    expect(plan.steps.map(({ action }) => action)).toEqual(['defrag', 'move-leader', 'defrag']);
  });

  test('defrag --all --yes defragments every member, and the leader after a leadership transfer', async () => {
    const leader = (await cluster.leader()).name;
    const done = await warden(cluster, ['defrag', '--all', '--yes', '--json']);
    expect(done.code).toBe(0);
    const actions = done.json().actions.filter(({ action }) => action === 'defrag');
    expect(new Set(actions.map(({ member }) => member))).toEqual(new Set(['m1', 'm2', 'm3']));
    expect(actions.at(-1)!.member).toBe(leader);
    expect((await cluster.leader()).name).not.toBe(leader);
    expect(Math.max(...(await fetchSizes()))).toBeLessThan(MIB);
  });

  test('status shows sizes, the quota, the last defragmentation and the next maintenance', async () => {
    const { code, printed } = await warden(cluster, ['status', '--verbose', '--from', join(directory, 'nowhere')]);
    const text = printed.join('\n');
    expect(code).toBe(1); // There is no backup.
    expect(text).toMatch(/^cluster default \([0-9a-f]+\): has quorum, leader m\d, term \d+, etcd 3\.6\.\d+\nMEMBER /m);
    expect(text).toMatch(/^m1 .* 16\.0 MiB +\d+% .* ago +-$/m);
    expect(text).toContain('quota: reported by the members');
    expect(text).toMatch(/^compacted: to revision \d+ of \d+; last compacted by etcd-warden \S+ ago, to revision \d+$/m);
    expect(text).toMatch(/^maintenance: nothing is due$/m);
    expect(text).toMatch(/^forecast: /m);
  });

  test('works with the etcdctl environment variables, without a configuration file or a store', async () => {
    const result = await runWarden(['defrag', '--dry-run', '--json', '--quiet'], { env: { ETCDCTL_ENDPOINTS: cluster.endpoints[0]! } });
    expect({ code: result.code, stderr: result.stderr }).toEqual({ code: 0, stderr: '' });
    expect(
      result
        .json<PlanJson>()
        .members.map((member) => member.name)
        .toSorted(),
    ).toEqual(['m1', 'm2', 'm3']);
  });

  test('under NOSPACE, disarm is refused while members are too full, and shows what to do', async () => {
    await cluster.exhaustQuota();
    const { code, printed } = await warden(cluster, ['disarm', '--yes']);
    expect(code).toBe(14);
    expect(printed.join('\n')).toMatch(
      /REFUSED\nrefused \(above-threshold\): [^]*\nhint: [^]*what to do next:\s+1\. delete unneeded keys, or raise the quota/,
    );
    expect((await cluster.alarms()).length).toBeGreaterThan(0);
  });

  test('defrag --all --yes recovers from NOSPACE: it compacts, defragments and disarms, and writes are accepted', async () => {
    await cluster.etcdctl(['del', '--prefix', '/quota/']);
    // One more revision is needed, because a compaction keeps what was live at its revision.
    await cluster.etcdctl(['del', '/count']);
    const dryRun = await warden(cluster, ['defrag', '--all', '--dry-run', '--emergency-keep-revisions', '1']);
    expect(dryRun.printed.join('\n')).toMatch(
      /NOSPACE is active; this command would do the following\n[^]* compact [^]* defrag [^]* disarm /,
    );
    const recovered = await warden(cluster, ['defrag', '--all', '--yes', '--emergency-keep-revisions', '1']);
    expect({ code: recovered.code, printed: recovered.printed.join('\n') }).toMatchObject({ code: 0 });
    expect(recovered.printed.join('\n')).toMatch(/^compact [^]*^defrag [^]*^disarm [^]*: done; 3 members defragmented/m);
    expect(await cluster.alarms()).toEqual([]);
    expect(await cluster.etcdctl(['put', '/after', 'x'])).toContain('OK');
    // The maintenance record is the only etcd-warden key that remains.
    expect(await cluster.etcdctl(['get', '--prefix', '/etcd-warden/', '--keys-only'])).toMatch(/^\/etcd-warden\/maintenance\/default\s*$/);
  });

  test('under NOSPACE with a member down, defrag compacts, refuses the rest and names two options, one of which is --degraded', async () => {
    await cluster.etcdctl(['put', '/after', 'x']);
    await cluster.exhaustQuota();
    await cluster.etcdctl(['del', '--prefix', '/quota/']);
    await cluster.etcdctl(['del', '/after']);
    const [down] = await cluster.followers();
    await down!.kill('SIGKILL');
    const recoveryArgs = ['defrag', '--yes', '--emergency-keep-revisions', '1', '--dial-timeout', '3s', '--request-timeout', '5s'];
    const stopped = await warden(cluster, [...recoveryArgs, '--all']);
    expect(stopped.code).toBe(14);
    expect(stopped.printed.join('\n')).toMatch(
      /^compact [^]*REFUSED\nrefused \(member-down\): [^]*member replace[^]*defrag --all --yes --degraded/m,
    );
    const before = await fetchSizes(cluster.members.filter((member) => member !== down));
    const degraded = await warden(cluster, [...recoveryArgs, '--degraded']);
    expect(degraded.errLines.join(' ').replaceAll('\n', ' ')).toContain('warning: the whole cluster is unavailable');
    // The size of the down member is unknown. If it is too large, that member raises the alarm again.
    expect(degraded.code, degraded.printed.join('\n')).toBe(0);
    const after = await fetchSizes(cluster.members.filter((member) => member !== down));
    after.forEach((size, index) => expect(size).toBeLessThan(before[index]! / 2));
    expect(await cluster.alarms()).toEqual([]);
    const { code } = await warden(cluster, ['status', '--from', join(directory, 'nowhere'), '--dial-timeout', '3s']);
    expect(code).toBe(1);
  });
});

describe('one member', () => {
  test('is only defragmented with --yes, and the prompt warns that the cluster will be unavailable', async () => {
    await createGarbage(single);
    await warden(single, ['compact', '--keep', '1', '--yes']);
    const refused = await warden(single, ['defrag', '--all']);
    expect(refused.code).toBe(14);
    const asked: string[] = [];
    const no = await warden(single, ['defrag', '--all'], { confirm: false, asked });
    expect(no.code).toBe(14);
    expect(asked).toEqual([expect.stringContaining('THE WHOLE CLUSTER WILL BE UNAVAILABLE')]);
    expect(no.errLines.join(' ').replaceAll('\n', ' ')).toContain('the whole cluster is unavailable for about');
    const [before] = await fetchSizes(single.members);
    expect((await warden(single, ['defrag', '--all', '--yes'])).code).toBe(0);
    expect((await fetchSizes(single.members))[0]).toBeLessThan(before! / 2);
  });

  test('disarm clears a stale alarm, and only after confirmation', async () => {
    expect((await warden(single, ['disarm', '--yes'])).printed.join('\n')).toMatch(/nothing to do\nskipped: .*NOSPACE/);
    await single.raiseAlarm('NOSPACE', single.members[0]!);
    expect((await warden(single, ['disarm', '--yes', '--json'])).json()).toMatchObject({
      outcome: 'done',
      actions: [{ action: 'disarm' }],
    });
    expect(await single.alarms()).toEqual([]);
    await single.raiseAlarm('NOSPACE', single.members[0]!);
    const no = await warden(single, ['disarm'], { confirm: false });
    expect(no.code).toBe(14);
    expect(await single.alarms()).toHaveLength(1);
    expect((await warden(single, ['disarm', '--yes'])).code).toBe(0);
    expect(await single.alarms()).toEqual([]);
  });

  test('the lock is held during a defragmentation; when interrupted, the command reports it and exits immediately with code 130', async () => {
    const [member] = single.members;
    await using proxy = await startGrpcProxy(member!.endpoint);
    const { promise: held, resolve: release } = Promise.withResolvers<void>();
    proxy.intercept(DEFRAGMENT, { before: () => held });
    const line = ['defrag', '--all', '--yes', '--endpoints', proxy.endpoint, '--no-discover', '--settle', '0s'];
    const running = startWarden([...line, '--state-dir', join(directory, 'interrupted')]);
    await until(
      () => Promise.resolve(proxy.calls(DEFRAGMENT) === 1),
      () => running.stderr(),
    );
    const other = openCoordination(single.access(), { keyPrefix: '/etcd-warden' });
    expect(await other.lock('a test')).toMatchObject({ outcome: 'held-by-other' });
    await other.close();
    // A manual command waits for the lock, so that the operator need not retry.
    const second = warden(single, ['defrag', '--all', '--yes']);
    running.kill('SIGINT');
    const { code, stdout, stderr } = await running.done;
    expect({ code, stdout }).toEqual({ code: 130, stdout: '' });
    expect(stderr).toMatch(/SIGINT: stopping[^]*error: .*during the defragmentation of m1.*\nhint: /);
    release();
    // The Defragment call is never retried, and nothing is left that would block the next command.
    expect(proxy.calls(DEFRAGMENT)).toBe(1);
    expect((await second).code).toBe(0);
  });

  test('a learner is never defragmented', async () => {
    const learner = await single.addLearner();
    const asked = await warden(single, ['defrag', '--member', learner.endpoint, '--yes', '--json']);
    expect(asked.code).toBe(14);
    expect(asked.json().plan.refusals.map(({ rule }) => rule)).toContain('learner');
    const all = (await warden(single, ['defrag', '--all', '--dry-run', '--json'])).json();
    expect(all.plan.steps.map(({ members }) => members)).toEqual([['m1']]);
  });

  test('CORRUPT blocks all maintenance, and status reports it first', async () => {
    await single.raiseAlarm('NOSPACE', single.members[0]!);
    await single.raiseAlarm('CORRUPT', single.members[0]!);
    for (const args of [['defrag', '--all'], ['compact', '--keep', '1'], ['disarm']]) {
      const { code, printed } = await warden(single, [...args, '--yes']);
      expect({ words: args, code, printed: printed.join('\n') }).toMatchObject({
        code: 14,
        printed: expect.stringContaining('corrupt-alarm') as string,
      });
    }
    const { printed } = await warden(single, ['status', '--from', join(directory, 'nowhere')]);
    expect(printed.join('\n')).toMatch(/^problem: the CORRUPT alarm is active$/m);
    expect((await single.alarms()).map(({ type }) => type)).toContain('CORRUPT');
  });
});
