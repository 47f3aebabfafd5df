// @programs etcd-3.4 etcd-3.5 etcd-3.7
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type Cluster, type ClusterOptions } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import {
  BREAKS,
  environmentIn,
  expectReplaced,
  fakeKubelet,
  initialClusterOf,
  joinFlags,
  oldData,
  runReplacement,
} from '../../support/etcd/member-replacement.ts';

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-releases-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** The operator can be instructed twice, if etcd is stopped but its data is not moved yet. */
function moveAway(dataDir: string): void {
  if (existsSync(dataDir)) renameSync(dataDir, `${dataDir}.replaced-by-hand`);
}

/** Runs `work` on a cluster with a broken member and a writer, then expects three voters with the same data. */
async function withBrokenMember(
  minor: ClusterOptions['minor'],
  broken: string,
  work: (cluster: Cluster, subject: Product) => Promise<void>,
): Promise<void> {
  await using cluster = await startCluster({ minor, members: 3 });
  const own = join(directory, minor);
  const subject = product({ directory: own, cluster, clusterOptions: { dialTimeout: '2s' } });
  await cluster.fill({ keys: 100, valueBytes: 100 });
  const gone = (await cluster.members[2]!.status()).memberId;
  await BREAKS[broken]!(cluster.members[2]!, cluster, own);
  // If the broken member was the leader, writes before the next election would wait longer than the replacement takes.
  const fetchLeader = async (index: number): Promise<bigint | undefined> => (await cluster.members[index]!.status()).leader;
  await until(async () => {
    const [first, second] = await Promise.all([fetchLeader(0), fetchLeader(1)]);
    return first !== undefined && first === second && first !== gone;
  }, 'the other members have no leader');
  const writer = cluster.writer({ perSecond: 50 });
  await work(cluster, subject);
  expect((await writer.stop()).written).toBeGreaterThan(10);
  await expectReplaced(cluster, gone);
}

test.concurrent('a member of 3.4 on a different host is replaced through instructions and prompts to its operator', async () => {
  await withBrokenMember('3.4', 'it was restored alone from a backup', async (cluster, subject) => {
    const member = cluster.members[2]!;
    const instructions: string[] = [];
    const prompts: string[] = [];
    await runReplacement({
      product: subject,
      member: 'm3',
      print(text) {
        instructions.push(text);
        const environment = environmentIn(text);
        if ('ETCD_INITIAL_CLUSTER' in environment) void member.restart({ flags: joinFlags(cluster, environment), wait: false });
        else void member.stop();
      },
      ask(prompt) {
        prompts.push(prompt);
        moveAway(member.dataDir);
        return Promise.resolve(true);
      },
    });
    expect(instructions).toHaveLength(2);
    expect(instructions[0]).toContain('stop etcd and make sure that nothing restarts it');
    expect(instructions[1]).toContain('ETCD_INITIAL_CLUSTER_STATE="existing"');
    expect(prompts).toEqual([expect.stringContaining('has its old data been moved aside?')]);
  });
});

test.concurrent('a member of 3.5 in a static pod is replaced: the manifest gets its join settings, and keeps all other lines', async () => {
  await withBrokenMember('3.5', 'its disk is gone', async (cluster, subject) => {
    const member = cluster.members[2]!;
    const own = join(directory, 'kubernetes');
    mkdirSync(own);
    const template = readFileSync(join(import.meta.dirname, '../../support/static-pod.yaml'), 'utf8')
      .replace('NAME', `${member.name}\n    - --initial-advertise-peer-urls=${member.peer}`)
      .replace('      path: /var/lib/etcd', `      path: ${member.dataDir}`);
    // This is how kubeadm configures the first control plane node: with an empty disk, the kubelet starts the member as a new cluster.
    const alone = template.replace('INITIAL_CLUSTER', `m3=${member.peer}`);
    await using kubelet = fakeKubelet(own, member, alone);
    await until(async () => (await member.status().catch(() => undefined))?.leader !== undefined, 'the kubelet did not start the member');
    const instructions: string[] = [];
    const { task, result } = await runReplacement({
      product: subject,
      member: 'm3',
      request: { dataPaths: { dataDir: member.dataDir, walDir: undefined }, managedBy: { staticPod: kubelet.manifest } },
      print: (text) => instructions.push(text),
    });
    expect(task.preview.symptoms.map(({ code }) => code)).toContain('other-cluster');
    expect(task.preview.gates.find(({ rule }) => rule === 'start-settings')).toMatchObject({ verdict: 'passed' });
    expect(instructions).toEqual([]);
    expect(result.steps.map(({ step }) => step)).toEqual(expect.arrayContaining(['remove', 'stop', 'move-data', 'add', 'start', 'check']));
    const after = readFileSync(kubelet.manifest, 'utf8').split('\n');
    // kubeadm writes the flag only for members that joined, so the manifest gains a line.
    const line = after.findIndex((text) => text.includes('initial-cluster-state'));
    expect(after[line]).toBe('    - --initial-cluster-state=existing');
    expect(after.toSpliced(line, 1).join('\n')).toBe(template.replace('INITIAL_CLUSTER', initialClusterOf(cluster)));
    expect(readdirSync(dirname(kubelet.manifest))).toEqual(['etcd.yaml']);
    const [copy, ...others] = readdirSync(own).filter((name) => name.startsWith('etcd.yaml.'));
    expect(others).toEqual([]);
    expect(readFileSync(join(own, copy!), 'utf8')).toBe(alone);
  });
});

test.concurrent("a member of 3.7 on this host is replaced manually, and the operator's actions are detected", async () => {
  await withBrokenMember('3.7', 'it was started as a new cluster', async (cluster, subject) => {
    const member = cluster.members[2]!;
    await runReplacement({
      product: subject,
      member: 'm3',
      request: { dataPaths: { dataDir: member.dataDir, walDir: undefined } },
      print(text) {
        const environment = environmentIn(text);
        if ('ETCD_INITIAL_CLUSTER' in environment) void member.restart({ flags: joinFlags(cluster, environment), wait: false });
        else if (existsSync(member.dataDir)) void member.stop().then(() => moveAway(member.dataDir));
      },
    });
    expect(oldData(member)).toHaveLength(1);
  });
});
