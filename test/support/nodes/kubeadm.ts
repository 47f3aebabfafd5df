/** Runs kubeadm on the nodes. */
import { stringify } from 'yaml';
import type { KubeNode } from './node.ts';
import { CONTROL_PLANE_ENDPOINT } from './services.ts';
import { HOME } from './shell.ts';

const API = 'kubeadm.k8s.io/v1beta4';
const CONFIG = '/run/kubeadm.yaml';
/** Three control planes share two cores with other tests. */
const TIMEOUTS = { controlPlaneComponentHealthCheck: '8m', kubeletHealthCheck: '8m', kubernetesAPICall: '4m', etcdAPICall: '4m' };
const RUN = { timeoutMs: 900_000 };
/** A stalled host must not cost a leader its lease. A new leader waits this long after a restore. */
const LEADER_ELECTION = { 'leader-elect-lease-duration': '30s', 'leader-elect-renew-deadline': '25s' };

/** Makes `kubeadm` skip the checks of the kernel and of cgroups, which fail in a user namespace. All other checks apply. */
export function kubeadmWrapper(binary: string): string {
  return `#!/bin/sh
case "$1 $2 $3" in
  *' phase preflight') ;;
  *' phase '*) exec ${binary} "$@" ;;
  'init '* | 'join '*) ;;
  *) exec ${binary} "$@" ;;
esac
case "$*" in *ignore-preflight-errors?all*) exec ${binary} "$@" ;; esac
exec ${binary} "$@" --ignore-preflight-errors=SystemVerification
`;
}

/** Starts a new cluster. It has no add-ons, and its control-plane nodes have no taint, so that they run all pods. */
export async function kubeadmInit(node: KubeNode, version: string, endpoint: string = CONTROL_PLANE_ENDPOINT): Promise<void> {
  const init = { apiVersion: API, kind: 'InitConfiguration', nodeRegistration: { taints: [] }, timeouts: TIMEOUTS, skipPhases: ['addon'] };
  const cluster = {
    apiVersion: API,
    kind: 'ClusterConfiguration',
    kubernetesVersion: version,
    controlPlaneEndpoint: endpoint,
    etcd: { local: { extraArgs: argsOf({ 'heartbeat-interval': '250', 'election-timeout': '2500' }) } },
    // The default directory is under /usr, where nodes cannot write.
    controllerManager: { extraArgs: argsOf({ ...LEADER_ELECTION, 'flex-volume-plugin-dir': '/opt/volume-plugins' }) },
    scheduler: { extraArgs: argsOf(LEADER_ELECTION) },
  };
  const kubelet = {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    featureGates: { KubeletInUserNamespace: true, KubeletCrashLoopBackOffMax: true },
    cgroupDriver: 'cgroupfs',
    cgroupsPerQOS: false,
    enforceNodeAllocatable: ['none'],
    failSwapOn: false,
    volumePluginDir: '/opt/volume-plugins',
    localStorageCapacityIsolation: false,
    // A deleted image could not be pulled again.
    imageGCHighThresholdPercent: 100,
    evictionHard: { 'nodefs.available': '0%', 'imagefs.available': '0%' },
    // The default of five minutes would outlast the tests.
    crashLoopBackOff: { maxContainerRestartPeriod: '10s' },
  };
  await runKubeadm(node, 'init', [init, cluster, kubelet]);
}

/** Joins a new host to the cluster of a running control-plane node. */
export async function kubeadmJoin(node: KubeNode, member: KubeNode, role: 'control-plane' | 'worker'): Promise<void> {
  const printed = await member.sh('kubeadm token create --print-join-command');
  const [, apiServerEndpoint, token, hash] = /join (\S+) --token (\S+) --discovery-token-ca-cert-hash (\S+)/.exec(printed) ?? [];
  if (role === 'control-plane') {
    const shared = 'pki/{ca,front-proxy-ca,etcd/ca}.{crt,key} pki/sa.{key,pub}';
    await node.sh(`tar -c -C ${member.disk}/etc/kubernetes ${shared} | tar -x -C /etc/kubernetes`);
  }
  const join = {
    apiVersion: API,
    kind: 'JoinConfiguration',
    discovery: { bootstrapToken: { apiServerEndpoint, token, caCertHashes: [hash] } },
    nodeRegistration: { taints: [] },
    timeouts: TIMEOUTS,
    ...(role === 'control-plane' && { controlPlane: { localAPIEndpoint: { advertiseAddress: node.address } } }),
  };
  await runKubeadm(node, 'join', [join]);
}

async function runKubeadm(node: KubeNode, verb: 'init' | 'join', documents: readonly object[]): Promise<void> {
  await node.write(CONFIG, documents.map((document) => stringify(document)).join('---\n'));
  const { code, stdout, stderr } = await node.attempt(['kubeadm', verb, `--config=${CONFIG}`], RUN);
  if (code !== 0) throw new Error(`kubeadm ${verb} failed on ${node.name}:\n${stdout}${stderr}${await node.logs('etcd', 'kube-')}`);
  // kubeadm tells its users to do this.
  await node.sh(`[ ! -e /etc/kubernetes/admin.conf ] || install -D -m 600 /etc/kubernetes/admin.conf ${HOME}/.kube/config`);
}

function argsOf(args: Readonly<Record<string, string>>): { name: string; value: string }[] {
  return Object.entries(args).map(([name, value]) => ({ name, value }));
}
