/**
 * Commands for kubeadm static pods. The kubelet runs a pod for every file in its directory, including copies and
 * partially written files.
 */
import { command } from '../util/quote.ts';
import type { NewSetting } from './settings.ts';
import { waitForApiServer, waitUntil } from './wait-commands.ts';

export const MANIFESTS = '/etc/kubernetes/manifests';
/** This is outside `manifests`, because some kubelets also read its subdirectories. */
export const PARKED = '/etc/kubernetes/manifests.before-restore';

/** A manifest has this suffix, one directory up, while its pod is stopped. */
export const HELD = '.held-by-etcd-warden';

/** The kubelet writes one file per start of the container. */
export const POD_LOG = 'cat "$(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | head -n 1)"';

/** The expected output of {@link parkPods}. */
export const PODS_GONE = 'nothing; the last commands wait until the processes have exited';

/** For each pod, a flag whose value distinguishes its process from others of the same name, such as a second etcd. */
export const IDENTIFYING_FLAGS = {
  etcd: 'listen-peer-urls',
  'kube-apiserver': 'etcd-servers',
  'kube-controller-manager': 'kubeconfig',
  'kube-scheduler': 'kubeconfig',
} as const;

/** The kubelet polls every 20 s, and an API server may take over a minute to drain its requests. */
const STOP_TIMEOUT_SECONDS = 180;

function binaryOf(pod: string): keyof typeof IDENTIFYING_FLAGS {
  // The manifest of an etcd can have any name.
  return Object.hasOwn(IDENTIFYING_FLAGS, pod) ? (pod as keyof typeof IDENTIFYING_FLAGS) : 'etcd';
}

function printFlag(pod: string): string {
  return `grep -om1 -e '--${IDENTIFYING_FLAGS[binaryOf(pod)]}=[][[:alnum:]:/.,_-]*' ${PARKED}/${pod}.yaml`;
}

/**
 * Reads /proc, because a node may have neither crictl nor pgrep. If the manifest lacks the flag, the pattern is empty,
 * and every process of that name counts.
 */
function waitForExit(pod: string): string {
  const processes = `grep -las '^[[:graph:]]*${binaryOf(pod)}[^[:graph:]]' /proc/[0-9]*/cmdline`;
  return waitUntil(
    `! grep -qasFe "$(${printFlag(pod)})" /dev/null $(${processes})`,
    STOP_TIMEOUT_SECONDS,
    `${pod} is still running; check that the kubelet is running`,
  );
}

/** Signals only processes in the host's network that have exactly the identifying flag of one of the manifests. */
function terminate(pods: readonly string[]): string {
  const processes = `(${pods.map(printFlag).join('; ')}) | grep -lsxzFf - /proc/[0-9]*/cmdline`;
  return `for pid in $( ${processes} | cut -d/ -f3); do [ ! /proc/$pid/ns/net -ef /proc/self/ns/net ] || kill $pid || true; done`;
}

/**
 * Like {@link parkPods}, but also works without an API server. A kubelet that has not reached one since its start stops
 * no pod, and does not start an edited one in its place (`deletePod` in pkg/kubelet/kubelet.go). After a restart it has
 * forgotten the pods, and so cannot restart a crashing container either. The pause covers one that was just starting.
 */
export function stopPods(...pods: readonly string[]): string[] {
  return [...moveOut(pods), 'systemctl restart kubelet && sleep 3', terminate(pods), ...pods.map(waitForExit)];
}

function moveOut(pods: readonly string[]): string[] {
  return [`mkdir -p -m 0700 ${PARKED}`, ...pods.map((pod) => `mv ${MANIFESTS}/${pod}.yaml ${PARKED}/`)];
}

/** Moves the pod manifests away and waits until the processes have exited. */
export function parkPods(...pods: readonly string[]): string[] {
  return [...moveOut(pods), ...pods.map(waitForExit)];
}

export function unparkPods(...pods: readonly string[]): string[] {
  return pods.map((pod) => `mv ${PARKED}/${pod}.yaml ${MANIFESTS}/`);
}

export function stopApiServers(): string[] {
  return stopPods('kube-apiserver', 'kube-controller-manager', 'kube-scheduler');
}

/** Starts the API server first, because the other two need it for leader election. Without the wait, they retry. */
export function startApiServers(): string[] {
  return [
    ...unparkPods('kube-apiserver'),
    `if command -v kubectl >/dev/null; then ${waitForApiServer('kubectl --kubeconfig /etc/kubernetes/admin.conf')}; else echo 'no kubectl on this host: check the API server from another host'; fi`,
    ...unparkPods('kube-controller-manager', 'kube-scheduler'),
  ];
}

export function changeManifest(settings: readonly NewSetting[], pod: string): string[] {
  const edits = settings.flatMap(({ flag, value }) => [
    '-e',
    `/^ *- --${flag}=/d`,
    '-e',
    String.raw`s/^( *)- etcd$/&\n\1- --${flag}=${value}/`,
  ]);
  return [...parkPods(pod), command('sed', '-i', '-E', ...edits, `${PARKED}/${pod}.yaml`), ...unparkPods(pod)];
}
