/** Recovers a kubeadm cluster whose `controlPlaneEndpoint` is the address of its first node. Each test continues the one before. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { Step } from '../../src/step.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { BUSYBOX_IMAGE } from '../support/nodes/images.ts';
import { kubeadmInit } from '../support/nodes/kubeadm.ts';
import type { KubeNode } from '../support/nodes/node.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { HOME } from '../support/nodes/shell.ts';
import { until } from '../support/processes.ts';

interface Recovered {
  readonly kubernetes: { problems: string[]; nodes: { reporting: string[]; silent: string[] }; evictionTime: string | null };
  readonly next: readonly Step[];
  readonly later: readonly Step[];
}

const { address, env } = WORKSTATION_S3;
const KUBECTL = 'kubectl --kubeconfig /etc/kubernetes/admin.conf';
const STORE = ['--from', address, '--identity-file', `${HOME}/key`];
const WAIT = { timeoutMs: 240_000, everyMs: 1_000 };

let cluster: Cluster;
let [first, second, third, worker, fresh] = [] as unknown as [KubeNode, KubeNode, KubeNode, KubeNode, KubeNode];

const serverOf = (node: KubeNode): string => `https://${node.address}:6443`;
const commandsOf = ({ next, later }: Recovered, title: RegExp): string =>
  [...next, ...later].find((step) => title.test(step.title))!.commands.join('\n');

async function expectPublished(node: KubeNode): Promise<void> {
  for (const configMap of ['-n kube-system kube-proxy', '-n kube-public cluster-info'])
    expect(await node.sh(`${KUBECTL} get configmap ${configMap} -o yaml`)).toContain(`server: ${serverOf(node)}`);
  expect(await node.sh(`${KUBECTL} -n kube-system get configmap kubeadm-config -o yaml`)).toContain(
    `controlPlaneEndpoint: ${node.address}:6443`,
  );
  expect(await node.sh('kubeadm token create --print-join-command')).toContain(`join ${node.address}:6443`);
}

const untilWorkerServes = (server: KubeNode, name: string): Promise<string> =>
  server.sh(`
    ${KUBECTL} run ${name} --image=${BUSYBOX_IMAGE} --restart=Never --overrides='{"spec":{"nodeName":"${worker.name}"}}' -- true
    ${KUBECTL} wait --for=jsonpath={.status.phase}=Succeeded pod/${name} --timeout=3m`);

describe('a cluster without a load balancer', { timeout: 1_200_000 }, () => {
  beforeAll(async () => {
    cluster = await useCluster();
    await cluster.powerOff();
    [first, fresh] = [cluster.node(4), cluster.node(8)];
    await Promise.all([first.boot(), fresh.boot()]);
    await kubeadmInit(first, await cluster.version(), `${first.address}:6443`);
    second = await cluster.addNode(5, 'control-plane', first);
    third = await cluster.addNode(6, 'control-plane', first);
    worker = await cluster.addNode(7, 'worker', first);
    // The data looks like that of an earlier patch release, with the kubelet's default for swap.
    await first.sh(`
      kubeadm init phase addon kube-proxy --kubernetes-version=${await cluster.version()} --control-plane-endpoint=${first.address}:6443
      kubectl -n kube-system delete daemonset kube-proxy
      kubectl delete clusterrolebinding kubeadm:apiserver-kubelet-client
      kubectl -n kube-system get configmap kubelet-config -o yaml | sed /failSwapOn/d | kubectl replace -f -
      kubectl -n kube-node-lease wait --for=create lease/${worker.name} --timeout=2m
      age-keygen -o ${HOME}/key`);
    await first.sh(`etcd-warden backup --to ${address} --backup-files kubeadm --recipients "$(age-keygen -y ${HOME}/key)"`, { env });
    await fresh.write(`${HOME}/key`, await first.read(`${HOME}/key`), '600');
  }, 1_800_000);

  test('a survivor replaces the lost first node as the endpoint, also after a kill, and gives the deadline for the worker', async () => {
    await Promise.all([first.destroy(), third.powerOff()]);
    const lost = ['--lost', 'n4,n6'];
    const screen = await recover(second, lost, { crashAt: 'recover-restart-kubelet', transcript: 'kubeadm-endpoint-lost' });
    expect(screen).toContain(`changes ${serverOf(first)} to ${serverOf(second)}`);
    expect(screen).toContain('CAN LOSE ITS PODS');
    const recovered = JSON.parse(await recover(second, [...lost, '--json'])) as Recovered;
    expect(recovered.kubernetes).toMatchObject({ problems: [], nodes: { reporting: ['n5'], silent: ['n4', 'n6', 'n7'] } });
    expect(recovered.next[0]!.title).toBe(`before ${recovered.kubernetes.evictionTime}: let n7 reach this API server`);
    expect(JSON.stringify(recovered.next)).not.toContain('load balancer');
    await second.sh('kubectl -n kube-system logs etcd-n5 --tail=1');
    await expectPublished(second);
    await worker.sh(commandsOf(recovered, /^point the kubelet/));
    await untilWorkerServes(second, 'first');
  });

  test('a host that joins gets the new endpoint, and --undo takes that back', async () => {
    await third.boot();
    const joined = await recover(third, ['--join', second.address], { transcript: 'kubeadm-endpoint-lost' });
    expect(joined).toContain('admin.conf works');
    expect(joined).not.toContain('NOT YET');
    await third.sh('kubectl get nodes');
    await recover(third, ['--undo']);
    expect(await third.read('/etc/kubernetes/admin.conf')).toContain(serverOf(first));
  });

  test('a new host refuses before the question what would keep its pods from starting', async () => {
    await Promise.all([second.destroy(), third.destroy()]);
    const refusalOf = async (make: string, undo: string, ...flags: string[]): Promise<string> => {
      await fresh.sh(make);
      const { code, output } = await warden(fresh, ['recover', '--yes', '--lost', 'n4,n5,n6', ...STORE, ...flags], { env });
      await fresh.sh(undo);
      expect(code, output).toBe(14);
      return output;
    };
    const swaps = `printf 'Filename Type Size\\n/swap.img file 1024\\n' >/run/swaps; mount --bind /run/swaps /proc/swaps`;
    expect(await refusalOf(swaps, 'umount /proc/swaps')).toContain('swapoff -a');
    const images = 'ctr --namespace k8s.io images';
    for (const name of ['kube-scheduler', 'pause']) {
      const image = (await fresh.sh(`${images} list --quiet | grep /${name}:`)).trim();
      const hide = `${images} tag ${image} example.test/kept:${name}; ${images} delete ${image}`;
      expect(await refusalOf(hide, `${images} tag example.test/kept:${name} ${image}`)).toContain(
        `lacks the image ${image}, and cannot pull`,
      );
    }
    const listen = 'busybox httpd -p 6443 -h /tmp </dev/null >/dev/null 2>&1';
    expect(await refusalOf(listen, 'kill $(grep -lsazx http[d] /proc/[0-9]*/cmdline | cut -d/ -f3)')).toContain('sport = :6443');
    const secondRuntime = 'ln -s /run/containerd/containerd.sock /run/cri-dockerd.sock';
    expect(await refusalOf(secondRuntime, ':')).toMatch(/several container runtimes: .*cri-dockerd.sock.*--cri-socket/);
    expect(await refusalOf(':', ':', '--cri-socket', '/run/absent.sock')).toContain('absent.sock');
    expect(await fresh.sh('find /etc/kubernetes /var/lib/kubelet -type f 2>/dev/null || true')).toBe('');
  });

  test('with --cri-socket it replaces the endpoint, and may read logs although the data lacks the binding', async () => {
    const flags = ['--lost', 'n4,n5,n6', '--cri-socket', '/run/containerd/containerd.sock', ...STORE];
    const output = await recover(fresh, flags, { env, transcript: 'kubeadm-endpoint-new-host' });
    expect(output).toContain('check SystemVerification warns');
    expect(output).toContain('created the ClusterRoleBinding');
    expect(output).toContain('the API server reaches the kubelet of n8');
    expect(output).toContain('NOT YET nodes that do not report: n7');
    await fresh.sh(`${KUBECTL} -n kube-system logs etcd-n8 --tail=1`);
    await expectPublished(fresh);
  });

  test.each([
    ['the API server has not exited yet', 'kill -STOP $(pids kube-apiserver); rm -r /etc/kubernetes; kill $(pids etcd)'],
    ['no pod has exited', 'rm -r /etc/kubernetes'],
  ])('/etc/kubernetes is deleted, and %s: the newest data comes back', async (situation, disaster) => {
    const name = `latest-${situation.length}`;
    await fresh.sh(`
      pids() { grep -lsx "$1" /proc/[0-9]*/comm | cut -d/ -f3 || true; }
      ${KUBECTL} create configmap ${name}
      systemctl stop kubelet
      ${disaster}`);
    const refusal = await warden(fresh, ['recover', '--yes']);
    expect(refusal).toMatchObject({ code: 14, output: expect.stringContaining('Do not reset this node') });
    const output = await recover(fresh, STORE, { env, transcript: 'kubeadm-deleted' });
    expect(output).toContain('the database and raft log in /var/lib/etcd');
    expect(output).toContain('admin.conf works');
    await until(() => fresh.succeeds(`${KUBECTL} get configmap ${name}`), 'the last write is missing', WAIT);
  });
});
