// @programs etcd
import { expect, test, type TestContext } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { STABLE_LEADER, startCluster, type Cluster, type ClusterOptions } from '../../support/etcd/cluster.ts';
import { prepareJoiningMember, type JoiningMember } from '../../support/etcd/joining-member.ts';
import { until } from '../../support/processes.ts';
import { startWarden } from '../../support/run-warden.ts';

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

/** Extracts the flags that are printed for the operator to paste. */
function printedFlags(text: string): string[] {
  return [...text.matchAll(/^ {2}(--\S+?)(?: \\)?$/gm)].map(([, flag]) => flag!);
}

interface Change {
  readonly outcome: string;
  readonly member: { readonly id: string; readonly name: string; readonly learner: boolean };
  readonly hashes: { readonly verdict: string; readonly members: readonly unknown[] } | null;
  readonly members: readonly { readonly id: string; readonly name: string; readonly role: string; readonly status: string }[];
  readonly gates: readonly { readonly rule: string; readonly verdict: string }[];
}

/** Adds a member as an operator does: reads the printed flags, starts etcd with them, and waits for the command. */
async function add(joining: JoiningMember, endpoints: string): Promise<Change> {
  const command = startWarden(['member', 'add', joining.name, '--peer-urls', joining.peerUrl, '--endpoints', endpoints, '--json']);
  await until(
    () => Promise.resolve(/--initial-cluster-state=existing/.test(command.stderr())),
    () => command.stderr(),
  );
  joining.start(printedFlags(command.stderr()));
  const result = await command.done;
  expect(result).toMatchObject({ code: 0 });
  return result.json<Change & Record<string, unknown>>();
}

// The tests run concurrently, because each mostly waits for the five seconds of stable connections that etcd requires
// before a membership change.
test.concurrent.for(minorsUnderTest())(
  'etcd %s: member add grows one member to three while clients write, and every member has the same data',
  async (minor, context) => {
    const cluster = await startTestCluster(context, { minor, growing: true, flags: STABLE_LEADER });
    await cluster.fill({ keys: 200, valueBytes: 500 });
    const writer = cluster.writer();
    const [m1] = cluster.members;
    const second = await prepareMember(context, cluster, 'm2');
    const grown = await add(second, m1!.endpoint);
    expect(grown).toMatchObject({
      outcome: 'done',
      member: { name: 'm2', learner: false },
      hashes: { verdict: 'agree' },
      members: [
        { name: expect.any(String), status: 'started' },
        { name: expect.any(String), status: 'started' },
      ],
    });
    const third = await prepareMember(context, cluster, 'm3');
    const complete = await add(third, `${m1!.endpoint},${second.clientUrl}`);
    expect(complete.members.map(({ name }) => name).toSorted()).toEqual(['m1', 'm2', 'm3']);
    expect(complete.members.filter(({ role }) => role === 'learner')).toEqual([]);
    expect(complete.hashes).toMatchObject({ verdict: 'agree', members: [{ error: null }, { error: null }, { error: null }] });
    const { failed, written } = await writer.stop();
    expect(written).toBeGreaterThan(100);
    // Adding a learner is safe, and so is promoting it after it has caught up.
    expect(failed).toBe(0);
    // A second run has nothing to do.
    const again = await runInProcess(['member', 'add', 'm3', '--peer-urls', third.peerUrl, '--endpoints', m1!.endpoint, '--json']);
    expect(again.json()).toMatchObject({ outcome: 'nothing', hashes: { verdict: 'agree' } });
  },
);
