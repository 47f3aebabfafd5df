import { beforeAll, describe, expect, test } from 'vitest';
import { withEncryption } from '../../src/recover/kubeadm/manifests.ts';
import type { Step } from '../../src/step.ts';
import { configurationText, testKey } from '../support/kubernetes/encrypted-values.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { BUSYBOX_IMAGE } from '../support/nodes/images.ts';
import { kubeadmInit } from '../support/nodes/kubeadm.ts';
import type { KubeNode } from '../support/nodes/node.ts';
import { HOME } from '../support/nodes/shell.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { until } from '../support/processes.ts';

interface Recovered {
  readonly controlPlane?: object;
  readonly endpoint: { readonly outcome: string };
  readonly next: readonly Step[];
  readonly later: readonly Step[];
}

const { address, env } = WORKSTATION_S3;
const KUBECTL = 'kubectl --kubeconfig /etc/kubernetes/admin.conf';
const WAIT = { timeoutMs: 240_000, everyMs: 1_000 };
let cluster: Cluster;

beforeAll(async () => {
  cluster = await useCluster();
});

async function recover(node: KubeNode, flags: string): Promise<Recovered> {
  const { code, stdout, stderr } = await node.attempt(`etcd-warden recover --yes --json ${flags}`, { env });
  if (code !== 0) throw new Error(`exit ${code}\n${stdout}${stderr}${await node.logs('etcd', 'kube-')}`);
  return JSON.parse(stdout) as Recovered;
}

function commandsOf({ next, later }: Recovered, title: RegExp): string {
  return [...next, ...later].find((step) => title.test(step.title))!.commands.join('\n');
}

/** A Job needs the controller manager, the scheduler, and the kubelet of that node. */
async function runJob(server: KubeNode, name: string, on: KubeNode): Promise<void> {
  const containers = [{ name, image: BUSYBOX_IMAGE, command: ['true'] }];
  const template = { spec: { restartPolicy: 'Never', nodeSelector: { 'kubernetes.io/hostname': on.name }, containers } };
  await server.sh(`${KUBECTL} create -f -`, {
    input: JSON.stringify({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name }, spec: { template } }),
  });
  await server.sh(`${KUBECTL} wait --for=condition=Complete job/${name} --timeout=3m`);
}

// Each test continues with the cluster of the one before.
describe('a cluster with a load balancer and a worker', () => {
  const withFiles = `--from ${address} --identity-file ${HOME}/key`;
  const withoutFiles = `--from ${address}-bare`;
  let survivor: KubeNode;
  let worker: KubeNode;
  let added: KubeNode;
  let fresh: KubeNode;
  let token: string;

  const readWorkload = (server: KubeNode): Promise<string> =>
    server.sh(`${KUBECTL} get pod workload -o 'jsonpath={.status.containerStatuses[0].containerID} {.status.phase}'`);

  test('the worker keeps its pod when the first node is lost, and the printed steps add a new control-plane host', async () => {
    worker = await cluster.addNode(5, 'worker');
    survivor = cluster.nodes[1];
    await cluster.paste([
      `kubectl run workload --image=${BUSYBOX_IMAGE} --overrides='{"spec":{"nodeName":"n5"}}' -- sleep 3600`,
      'kubectl wait --for=condition=Ready pod/workload --timeout=3m',
    ]);
    const before = await readWorkload(survivor);
    await Promise.all([cluster.nodes[0].destroy(), cluster.nodes[2].destroy()]);

    const recovered = await recover(survivor, '--lost n1,n3');
    expect(recovered.controlPlane).toBeUndefined();
    await runJob(survivor, 'first', worker);
    expect(await readWorkload(survivor)).toBe(before);

    await survivor.sh(commandsOf(recovered, /^delete the Node/));
    const printed = await survivor.sh(commandsOf(recovered, /print the join command/));
    added = cluster.node(6);
    await added.boot();
    await added.sh(printed.trim().split('\n').at(-1)!);
    expect(await survivor.sh(`${KUBECTL} get nodes -l node-role.kubernetes.io/control-plane -o name`)).toBe('node/n2\nnode/n6\n');
  });

  test('a new host refuses while an old member runs, and without the stored keys', async () => {
    await survivor.sh(`etcd-warden backup --to ${address}-bare`, { env });
    // As in the Kubernetes documentation, only the manifest gets the flag.
    const [manifest, keys] = ['/etc/kubernetes/manifests/kube-apiserver.yaml', '/etc/kubernetes/enc/keys.yaml'];
    await survivor.write(keys, configurationText([{ resources: ['secrets', 'configmaps'], keys: [testKey('aescbc', 'key1')] }]));
    await survivor.write(manifest, withEncryption(await survivor.read(manifest), keys));
    const local = `${KUBECTL} --server=https://${survivor.address}:6443`;
    const isEncrypting = `grep -qas recovered-encry[p]tion $(grep -lx kube-apiserver /proc/[0-9]*/comm | sed s/comm/cmdline/) /dev/null && ${local} get --raw=/readyz`;
    await until(() => survivor.succeeds(isEncrypting), 'the API server did not restart', WAIT);
    token = await survivor.sh(`
      ${local} create secret generic password --from-literal=value=kept >&2
      ${local} -n kube-system annotate configmap kubeadm-config kubelet-config encrypted=yes >&2
      ${local} -n kube-system create configmap coredns --from-literal=Corefile=edited >&2
      ${local} create token default`);
    await survivor.sh(
      `age-keygen -o ${HOME}/key; etcd-warden backup --to ${address} --backup-files kubeadm --recipients "$(age-keygen -y ${HOME}/key)"`,
      { env },
    );
    fresh = cluster.node(4);
    await fresh.boot();
    await fresh.write(`${HOME}/key`, await survivor.read(`${HOME}/key`), '600');
    const early = await fresh.attempt(`etcd-warden recover --yes ${withFiles}`, { env });
    expect(early).toMatchObject({ code: 14, stderr: expect.stringContaining('is still running') });

    await Promise.all([survivor.destroy(), added.destroy()]);
    const { code, stderr } = await fresh.attempt(`etcd-warden recover --yes --lost n2,n6 ${withoutFiles}`, { env });
    expect(stderr.replaceAll(/\s+/g, ' ')).toMatch(/without the cluster CA.*--new-ca.*joined again/);
    expect(code).toBe(14);
    expect(await fresh.sh('find /etc/kubernetes /var/lib/kubelet -type f 2>/dev/null || true')).toBe('');
  });

  test('a host with another name and address rebuilds the control plane, also after a kill', async () => {
    const flags = `--lost n2,n6 ${withFiles}`;
    const crash = { ...env, ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: 'recover-control-plane' };
    const killed = await fresh.attempt(`etcd-warden recover --yes ${flags}`, { env: crash });
    expect(killed.code, killed.stderr).toBe(137);
    const recovered = await recover(fresh, flags);
    expect(recovered.endpoint.outcome).toBe('reaches');

    expect(await fresh.sh(`${KUBECTL} get secret password -o 'jsonpath={.data.value}' | base64 -d`)).toBe('kept');
    expect(await fresh.sh(`${KUBECTL} -n kube-system get configmap coredns -o 'jsonpath={.data.Corefile}'`)).toBe('edited');
    const asAccount = `--kubeconfig=/dev/null --server=https://${fresh.address}:6443 --certificate-authority=/etc/kubernetes/pki/ca.crt`;
    expect(await fresh.sh(`kubectl ${asAccount} --token=${token.trim()} auth whoami`)).toContain('system:serviceaccount:default:default');
    // The workstation has the kubeconfig of the first cluster.
    expect(await cluster.paste('kubectl get node n4 --no-headers')).toContain('control-plane');
    await Promise.all([runJob(fresh, 'on-worker', worker), runJob(fresh, 'on-new-host', fresh)]);
    // The backup after the recovery has the files of the new host.
    expect(await fresh.sh(`etcd-warden show latest --json ${withFiles}`, { env })).toMatch(/"files":\s*\{[^}]*"host":\s*"n4"/);
  });

  test('--undo leaves the host as it was, and --new-ca then recovers without the stored keys', async () => {
    await fresh.sh(`etcd-warden recover --undo --yes --no-bump ${withFiles}`, { env });
    expect(await fresh.sh('find /etc/kubernetes -type f')).toBe('');
    const recovered = await recover(fresh, `--lost n2,n6 --new-ca ${withoutFiles}`);
    expect(recovered.controlPlane).toMatchObject({ nodeName: 'n4', createdKeys: ['ca', 'sa', 'front-proxy-ca', 'etcd/ca'] });
    const published = await fresh.sh(`${KUBECTL} -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}'`);
    expect(published).toContain(btoa(await fresh.read('/etc/kubernetes/pki/ca.crt')));
    await runJob(fresh, 'new-ca', fresh);
  });
});

test('a single node whose address changes keeps its data, and the printed command brings its worker back', async () => {
  await cluster.powerOff();
  const node = cluster.node(7);
  await node.boot();
  await kubeadmInit(node, await cluster.version(), '');
  const worker = await cluster.addNode(8, 'worker', node);
  const moved = '172.30.0.27';
  await node.sh(`
    kubeadm init phase addon kube-proxy --kubernetes-version=${await cluster.version()}
    ${KUBECTL} -n kube-system delete daemonset kube-proxy
    ${KUBECTL} create configmap saved
    route=$(ip route show default)
    ip address flush dev eth0
    ip address add ${moved}/24 dev eth0
    ip route add $route
    sed -i s/${node.address}/${moved}/ /etc/hosts`);

  const recovered = await recover(node, '');
  expect(recovered.controlPlane).toMatchObject({ nodeName: 'n7', server: `https://${moved}:6443`, filesFrom: ['this host'] });
  expect(recovered.endpoint.outcome).toBe('none');
  await node.sh(`${KUBECTL} get configmap saved`);
  for (const configMap of ['-n kube-system kube-proxy', '-n kube-public cluster-info'])
    expect(await node.sh(`${KUBECTL} get configmap ${configMap} -o yaml`)).toContain(`server: https://${moved}:6443`);
  await worker.sh(commandsOf(recovered, /^point the kubelet/));
  await runJob(node, 'on-worker', worker);
});
