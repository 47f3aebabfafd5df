import { beforeAll, describe, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import type { KubeNode } from '../support/nodes/node.ts';
import { warden } from '../support/nodes/recovery.ts';
import { confirmed, followRunbook } from '../support/nodes/runbook.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { BUSYBOX_IMAGE } from '../support/nodes/images.ts';
import { paste } from '../support/paste.ts';
import type { PrintedPlan } from '../support/restore/follow-plan.ts';
import { commandsIn } from '../support/screen.ts';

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

  function hostsOf({ where, member }: Step): readonly KubeNode[] {
    if (/^(each|every) /.test(where)) return cluster.nodes;
    const named = cluster.nodes.filter(({ name }) => where.includes(`${name} (`));
    if (named.length > 0) return named;
    return where.startsWith('this host') || member === null ? [cluster.nodes[0]] : cluster.nodes.filter(({ name }) => name === member);
  }

  const run = (node: KubeNode, { commands }: Step): Promise<string> => node.sh(commands.join('\n'), { env, timeoutMs: 480_000 });

  async function pasteOn(host: KubeNode, command: string, isBracketed = false): Promise<void> {
    const { code, output } = await paste(command, { host, env, isBracketed });
    expect(code, `${command}\n${output}`).toBe(0);
  }

  const stepsOf = (json: string): readonly Step[] => (JSON.parse(json) as { steps: readonly Step[] }).steps;

  /**
   * Prints the plan on the first node, runs each step where it says, and waits for the cluster.
   * @returns the output of each node's restore
   */
  async function followPlan(): Promise<Map<KubeNode, string>> {
    const [first] = cluster.nodes;
    const plan = await first.sh(`etcd-warden restore --latest --plan --json --from '${address}'`, { env });
    const screens = new Map<KubeNode, string>();
    for (const step of stepsOf(plan)) {
      const hosts = hostsOf(step);
      const outputs = await Promise.all(hosts.map((node) => run(node, step)));
      if (step.name === 'restore') screens.set(hosts[0]!, outputs[0]!);
    }
    await cluster.waitUntilHealthy(new Date());
    return screens;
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

  test('the steps after a restore on each node stop the API servers that still run, and bring the backup back', async () => {
    await cluster.paste('kubectl delete configmap saved');
    const plan = stepsOf(await cluster.nodes[0].sh(`etcd-warden restore --latest --attempt 2 --plan --json --from '${address}'`, { env }));
    const stop = plan.find(({ name }) => name === 'stop-etcd')!;
    await Promise.all(cluster.nodes.map((node) => run(node, stop)));
    const printed = await Promise.all(
      cluster.nodes.map(async (node) => {
        const [restore] = plan.find(({ name, member }) => name === 'restore' && member === node.name)!.commands;
        return stepsOf(await node.sh(`${restore} --json`, { env }));
      }),
    );
    for (const name of ['stop-clients', 'configure', 'start-etcd', 'check', 'start-clients', 'restart-caches'])
      await Promise.all(
        cluster.nodes.map((node, index) =>
          run(
            node,
            printed[index]!.find((step) => step.name === name)!,
          ),
        ),
      );
    await cluster.waitUntilHealthy(new Date());
    expect(await configMaps()).toEqual(['kube-root-ca.crt', 'saved']);
  });

  test('the rollback that each node prints brings the newer data back, also if each command is pasted twice', async () => {
    await cluster.paste('kubectl create configmap newer');
    const rollbacks = [...(await followPlan())].map(([node, screen]) => {
      return { node, commands: commandsIn(screen.slice(screen.indexOf('to roll back'))) };
    });
    expect(await configMaps()).not.toContain('newer');
    // The commands stop, swap and start.
    for (const index of [0, 1, 2])
      for (const isBracketed of [false, true])
        await Promise.all(rollbacks.map(({ node, commands }) => pasteOn(node, commands[index]!, isBracketed)));
    await cluster.waitUntilHealthy(new Date());
    expect(await configMaps()).toEqual(['kube-root-ca.crt', 'newer', 'saved']);
    await cluster.paste('kubectl delete configmap newer');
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
    const runbook = JSON.parse(await cluster.nodes[0].sh(`etcd-warden recover --plan --json --from '${address}'`, { env })) as PrintedPlan;
    expect(runbook.newest.sources[0]).toMatchObject({ kind: 'member', name: cluster.nodes[0].name });
    const silent = runbook.steps.flatMap(({ name, member, parallel }) => (name === 'join' && parallel !== true ? member! : []));
    await followRunbook(runbook.steps, (step) => {
      const typed = { ...step, member: step.member ?? null, commands: confirmed(step, silent) };
      return Promise.all(hostsOf(typed).map((node) => run(node, typed)));
    });
    await cluster.waitUntilHealthy(new Date());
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

  test('beside a copy of the manifest, a backup works, doctor names the copy, and nothing stops etcd', async () => {
    const node = cluster.nodes[1];
    const copy = '/etc/kubernetes/manifests/etcd.yaml.bak';
    // The kubelet restarts etcd from the other file, at the latest with its next poll.
    const awaitRestart = 'sleep 30; until etcd-warden member list --exit-code; do sleep 1; done';
    await node.sh(`cp /etc/kubernetes/manifests/etcd.yaml ${copy}; ${awaitRestart}; etcd-warden backup --to /var/tmp/beside-copy`);
    const named = expect.stringContaining(copy);
    expect(await warden(node, ['doctor'])).toMatchObject({ output: named });
    expect(await warden(node, ['member', 'restart', '--set', 'snapshot-count=5000'])).toMatchObject({ code: 14, output: named });
    expect(await warden(node, ['recover', '--latest', '--from', '/var/tmp/beside-copy', '--yes'])).toMatchObject({
      code: 14,
      output: named,
    });
    await node.sh(`rm ${copy}; ${awaitRestart}`);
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

  // This comes last, because only one member remains.
  test('the steps after a restore into a new directory move the running etcd there', async () => {
    const [first, ...others] = cluster.nodes;
    await cluster.paste(['kubectl create configmap exported']);
    await first.sh(`etcd-warden backup --to /var/tmp/store; etcd-warden export latest /var/tmp/given.db --from /var/tmp/store`);
    await cluster.paste('kubectl delete configmap exported');
    const screen = await first.sh('etcd-warden restore /var/tmp/given.db --data-dir /var/lib/etcd-from-backup');
    const steps = screen
      .split('Or skip these steps')[0]!
      .split(/^(?=\d+\. )/m)
      .slice(1);
    expect(steps[0], screen).toContain('Stop the control plane, then etcd, on every host');
    for (const step of steps) {
      const hosts = step.includes('on every host') ? [first, ...others] : [first];
      for (const command of commandsIn(step)) await Promise.all(hosts.map((node) => pasteOn(node, command)));
    }
    expect(await configMaps()).toContain('exported');
  });
});
