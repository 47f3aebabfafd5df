import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import type { KubeNode } from '../support/nodes/node.ts';
import { warden } from '../support/nodes/recovery.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { BUSYBOX_IMAGE } from '../support/nodes/images.ts';

interface Step {
  readonly name: string;
  readonly where: string;
  readonly member: string | null;
  readonly commands: readonly string[];
}

const { address, env } = WORKSTATION_S3;

// No command names an endpoint or a certificate.
describe('the pasted commands for kubeadm', { timeout: 1_200_000 }, () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await useCluster();
    await cluster.paste('kubectl create configmap saved');
    await cluster.nodes[0].sh(`etcd-warden backup --to '${address}'`, { env });
  });

  /** Prints the plan on the first node, runs each step where it says, and waits for the cluster. */
  async function followPlan(newest?: 'member'): Promise<void> {
    const [first] = cluster.nodes;
    const plan = await first.sh(`etcd-warden restore --latest --plan --json --from '${address}'`, { env });
    expect((JSON.parse(plan) as { newest?: { sources: { kind: string }[] } }).newest?.sources[0]?.kind).toBe(newest);
    const hostsOf = ({ where, member }: Step): readonly KubeNode[] => {
      if (/^(each|every) /.test(where)) return cluster.nodes;
      if (where.includes('each other member')) return cluster.nodes.slice(1);
      return where.startsWith('this host') || member === null ? [first] : cluster.nodes.filter(({ name }) => name === member);
    };
    for (const step of (JSON.parse(plan) as { steps: readonly Step[] }).steps)
      await Promise.all(hostsOf(step).map((node) => node.sh(step.commands.join('\n'), { env, timeoutMs: 480_000 })));
    await cluster.waitUntilHealthy(new Date());
  }

  const configMaps = async (): Promise<string[]> =>
    (await cluster.paste(`kubectl get configmaps -o 'jsonpath={.items[*].metadata.name}'`)).split(' ');

  test('roll a healthy cluster back to the backup, after which it runs new pods', async () => {
    await cluster.paste(['kubectl delete configmap saved', 'kubectl create configmap mistake']);
    await followPlan();
    expect(await configMaps()).toEqual(['kube-root-ca.crt', 'saved']);
    // A Job needs the controller manager, the scheduler and a kubelet.
    await cluster.paste([
      `kubectl create job new --image=${BUSYBOX_IMAGE} -- true`,
      'kubectl wait --for=condition=Complete job/new --timeout=4m',
    ]);
  });

  /** A kubelet that starts without an API server stops no pod. With an empty directory instead, the member could rejoin. */
  async function rebootDamaged(node: KubeNode): Promise<void> {
    await node.powerOff();
    await cluster.network.sh(`head -c 65536 /dev/urandom >${node.disk}/var/lib/etcd/member/snap/db`);
    await node.boot();
  }

  test('recover from the loss of two members with the data of the third, which is newer than the backup', async () => {
    await cluster.paste('kubectl create configmap unsaved');
    // This kubelet keeps running, and restarts etcd on an empty directory.
    await cluster.nodes[1].sh('rm -r /var/lib/etcd/member; kill -KILL $(grep -lx etcd /proc/[0-9]*/comm 2>/dev/null | cut -d / -f 3)');
    await rebootDamaged(cluster.nodes[2]);
    await followPlan('member');
    expect(await configMaps()).toEqual(['kube-root-ca.crt', 'saved', 'unsaved']);
  });

  test('replace a member whose node has rebooted with a damaged database', async () => {
    const node = cluster.nodes[2];
    await rebootDamaged(node);
    // The node may have been the leader.
    await cluster.paste('until kubectl create configmap elected; do sleep 1; done');
    const pki = '/etc/kubernetes/pki/etcd';
    const access = `--endpoints https://${cluster.nodes[0].address}:2379 --cacert ${pki}/ca.crt --cert ${pki}/healthcheck-client.crt --key ${pki}/healthcheck-client.key`;
    const local = '--data-dir /var/lib/etcd --static-pod /etc/kubernetes/manifests/etcd.yaml';
    const output = await node.sh(`etcd-warden member replace ${node.name} ${local} ${access} --yes --start-timeout 3m`, {
      timeoutMs: 480_000,
    });
    expect(output).toContain(`${node.name} was replaced`);
  });

  test('restart a member with a new setting, and take back one with which its pod crashes', async () => {
    const node = cluster.nodes[1];
    const manifest = '/etc/kubernetes/manifests/etcd.yaml';
    expect(await node.sh('etcd-warden member restart --set quota-backend-bytes=4294967296', { timeoutMs: 480_000 })).toContain(
      'has caught up',
    );
    const { code, output } = await warden(node, ['member', 'restart', '--set', 'no-such-flag=1']);
    expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(/not defined: -no-such-flag.*were put back/) });
    expect(await node.sh(`grep -e quota -e no-such ${manifest}`)).toBe('    - --quota-backend-bytes=4294967296\n');
  });
});
