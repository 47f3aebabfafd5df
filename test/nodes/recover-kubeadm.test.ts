/** No command names an endpoint or a certificate, and no host has a configuration file. Each test continues the one before. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { dropPort, partition, reopenPort } from '../support/nodes/host.ts';
import { BUSYBOX_IMAGE } from '../support/nodes/images.ts';
import type { KubeNode } from '../support/nodes/node.ts';
import { recover, recoverWithPrompt, startWriter, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { until } from '../support/processes.ts';

const { address, env } = WORKSTATION_S3;
const FROM = ['--from', address];
const WAIT = { timeoutMs: 300_000, everyMs: 1_000 };

let cluster: Cluster;
let [n1, n2, n3] = [] as unknown as Cluster['nodes'];

const kubectlOn = ({ address: own }: KubeNode): string => `kubectl --server=https://${own}:6443 --request-timeout=10s`;
const configMapsOn = async (node: KubeNode): Promise<string[]> =>
  (await node.sh(`${kubectlOn(node)} get configmaps -o 'jsonpath={.items[*].metadata.name}'`)).split(' ');
const untilReady = (node: KubeNode): Promise<void> =>
  until(() => node.succeeds(`${kubectlOn(node)} get --raw=/readyz`), `the API server of ${node.name} is not ready`, WAIT);
const joinAll = (nodes: readonly KubeNode[], host: KubeNode, transcript?: string): Promise<string[]> =>
  Promise.all(nodes.map((node) => recover(node, ['--join', host.address], transcript === undefined ? {} : { transcript })));
const countVoters = async (node: KubeNode): Promise<number> =>
  JSON.parse(await node.sh('etcd-warden member list --json')).members.filter(({ learner }: { learner: boolean }) => !learner).length;

describe('recover on kubeadm', { timeout: 1_200_000 }, () => {
  let acknowledged: string[];

  beforeAll(async () => {
    cluster = await useCluster();
    [n1, n2, n3] = cluster.nodes;
    await cluster.paste([
      'kubectl create configmap saved',
      `kubectl run survivor --image=${BUSYBOX_IMAGE} --overrides='{"spec":{"nodeName":"n1"}}' -- sleep 86400`,
      'kubectl wait --for=condition=Ready pod/survivor --timeout=4m',
    ]);
    await n1.sh(`etcd-warden backup --to '${address}'`, { env });
  });

  const pidOfPod = (): Promise<string> => n1.sh(`(grep -lsazx '8640[0]' /proc/[0-9]*/cmdline || true) | grep .`);

  test('a clone for staging supersedes nothing', async () => {
    await cluster.workstation.sh(['etcd-warden', 'restore', '--latest', ...FROM, '--data-dir', '/srv/staging'], { env });
    await n1.sh(`etcd-warden backup --to '${address}'`, { env });
    expect(await recover(n1, FROM, { env })).toContain('nothing is broken');
  });

  test('a node whose container runtime is down is not touched', async () => {
    await n1.sh('systemctl stop containerd');
    const refusal = await warden(n1, ['recover', '--yes', '--latest', ...FROM], { env });
    await n1.sh('systemctl start containerd; until ctr version; do sleep 0.2; done');
    expect(refusal).toMatchObject({ code: 14, output: expect.stringContaining('the container runtime does not listen') });
  });

  test('a node that is cut off is not recovered without --lost', async () => {
    const heal = await partition([n2], [n1, n3]);
    await until(async () => (await warden(n2, ['status'])).output.includes('has no quorum'), 'n2 kept its quorum', WAIT);
    expect(await recover(n2, [], { code: 14 })).toContain('add --lost n1,n3');
    await heal();
    await untilReady(n2);
  });

  test('with two of three nodes gone, the survivor keeps every acknowledged write, and its pods keep running', async () => {
    const pid = await pidOfPod();
    const writer = await startWriter(n1, `${kubectlOn(n1)} create configmap write-$number`);
    await n3.powerOff();
    await writer.waitFor(5);
    await n2.powerOff();
    acknowledged = (await writer.stop()).map((number) => `write-${number}`);
    const output = await recoverWithPrompt(n1, ['--lost', 'n2,n3', ...FROM], { env, transcript: 'kubeadm-two-lost' });
    expect(output).toContain(`take ${n2.address}, ${n3.address} out of the load balancer`);
    expect(output).toContain('replace each host that will not return');
    expect(await configMapsOn(n1)).toEqual(expect.arrayContaining(acknowledged));
    // A Job needs the controller manager, the scheduler and the kubelet.
    await cluster.paste([
      'kubectl cordon n2 n3',
      `kubectl create job new --image=${BUSYBOX_IMAGE} -- true`,
      'kubectl wait --for=condition=Complete job/new --timeout=4m',
    ]);
    expect(await pidOfPod()).toBe(pid);
    expect((await warden(n1, ['doctor', '--json', ...FROM], { env })).stdout).toContain('fewer-voters');
  });

  test('the old nodes return and form the old cluster; both sides advise --join, which brings back three voters', async () => {
    await Promise.all([n2.boot(), n3.boot()]);
    await until(async () => (await warden(n2, ['member', 'list'])).code === 0, 'the old cluster did not return', WAIT);
    for (const node of [n1, n2])
      expect((await warden(node, ['doctor', ...FROM], { env, transcript: 'kubeadm-old-nodes-return' })).output).toContain('recover --join');
    await joinAll([n2, n3], n1, 'kubeadm-old-nodes-return');
    expect(await countVoters(n1)).toBe(3);
    expect(await configMapsOn(n3)).toEqual(expect.arrayContaining(acknowledged));
  });

  test('going back in time on healthy nodes continues after a kill at each step', async () => {
    const { id } = JSON.parse(await n1.sh(`etcd-warden backup --json --to '${address}'`, { env }));
    await cluster.paste(['kubectl delete configmap saved', 'kubectl create configmap mistake']);
    const recovering = async (): Promise<void> => {
      const steps = 'stop-others stop-clients stop-etcd restore configure check start-etcd start-clients record restart-kubelet';
      for (const step of steps.split(' ')) await recover(n2, [id, ...FROM], { env, crashAt: `recover-${step}` });
      await recover(n2, [id, ...FROM], { env });
    };
    await Promise.all([recovering(), untilWaiting(n2).then(() => joinAll([n1, n3], n2))]);
    expect(await configMapsOn(n1)).toContain('saved');
    expect(await configMapsOn(n3)).not.toContain('mistake');
  });

  test('--undo on each node brings the earlier cluster back', async () => {
    await recover(n1, ['--undo']);
    await recover(n3, ['--undo'], { code: 3 });
    expect(await recover(n2, ['--undo', ...FROM], { env })).toContain('restart the API servers');
    await recover(n3, ['--undo']);
    for (const node of cluster.nodes) await untilReady(node);
    expect(await configMapsOn(n2)).toContain('mistake');
    expect(await countVoters(n2)).toBe(3);
  });

  test('of two survivors among five, the one with the older log sends the operator to the other', async () => {
    const lost = [n3, await cluster.addNode(4, 'control-plane'), await cluster.addNode(5, 'control-plane')];
    await partition([n1], lost);
    // If n2 is the leader, its raft messages would bring n1 up to date.
    await Promise.all([dropPort(n1, 2380), dropPort(n2, 2380, n1)]);
    await until(() => n2.succeeds(`${kubectlOn(n2)} create configmap only-on-n2`), 'n2 accepted no write', WAIT);
    await Promise.all(lost.map((node) => node.powerOff()));
    await until(async () => (await warden(n2, ['status'])).output.includes('has no quorum'), 'n2 kept its leader', WAIT);
    expect(await n1.succeeds('grep -rq only-on-n2 /var/lib/etcd/member')).toBe(false);
    const flags = ['--lost', 'n3,n4,n5'];
    expect(await recover(n1, flags, { code: 14 })).toContain(`recover\` on n2 (${n2.address})`);
    await Promise.all([reopenPort(n1, 2380), reopenPort(n2, 2380)]);
    const recovered = recover(n2, [...flags, '--json']);
    await untilWaiting(n2);
    await Promise.all([recovered, joinAll([n1], n2)]);
    expect(await configMapsOn(n1)).toContain('only-on-n2');
  });
});
