/**
 * Commands for kubeadm static pods. The kubelet runs a pod for every file in its directory, including copies and
 * partially written files.
 */
import { basename, dirname, isAbsolute, join } from 'node:path';
import type { Command } from '../step.ts';
import { command, quote } from '../util/quote.ts';
import { and, described, enclosed, group, loop, or, pipe, sequence } from '../util/script.ts';
import { waitForApiServer } from './shell-commands.ts';

export const MANIFESTS = '/etc/kubernetes/manifests';

/** A manifest has this suffix, one directory up, while its pod is stopped. */
export const HELD = '.held-by-etcd-warden';

export const CONTROL_PLANE = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

export const RESTART_KUBELET = 'systemctl restart kubelet';

/** The kubelet writes one file per start of the container. */
export const POD_LOG = 'cat "$(ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | head -n 1)"';

/** The expected output of {@link stopPods}. */
export const PODS_GONE = 'nothing; the last command waits until the processes have exited';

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

/** @param pod the name of a kubeadm manifest without `.yaml`, or the absolute path of any manifest */
export function manifestPathOf(pod: string): string {
  return isAbsolute(pod) ? pod : join(MANIFESTS, `${pod}.yaml`);
}

/** Returns where the manifest is while its pod is stopped. Some kubelets also read the subdirectories of their directory. */
export function heldPathOf(pod: string): string {
  const manifest = manifestPathOf(pod);
  return join(dirname(dirname(manifest)), `${basename(manifest)}${HELD}`);
}

/**
 * The manual form of `service/static-pods.ts`, for hosts without etcd-warden. After a restart the kubelet has forgotten
 * the pods, and the pause covers a container that was just starting. A node may have neither crictl nor pgrep.
 */
export function stopPods(...pods: readonly string[]): Command[] {
  return endPods(pods, 'kill');
}

/** Without etcd, an API server would drain its requests for minutes. The pods of the control plane keep no state. */
export function killPods(pods: readonly string[]): Command[] {
  return endPods(pods, 'kill -KILL');
}

function endPods(pods: readonly string[], kill: string): Command[] {
  const names = [...new Set(pods.map((pod) => IDENTIFYING_FLAGS[binaryOf(pod)]))];
  const files = pods.length === 1 ? command(heldPathOf(pods[0]!)) : `${dirname(MANIFESTS)}/kube-*${HELD}`;
  const findPids = pipe('echo "${flags:?stop the pods manually}"', 'grep -lsxzFf - /proc/[0-9]*/cmdline', 'cut -d/ -f3');
  const waitForExit = `timeout ${STOP_TIMEOUT_SECONDS} sh -c "while [ -e /proc/$pid ]; do sleep 1; done"`;
  const awaitExit = or(waitForExit, group(['echo "$pid is still running"', 'false']));
  const endProcesses = sequence([
    `flags=$(grep -hom1 -Ee "--(${names.join('|')})=[][[:alnum:]:/.,_-]+" ${files})`,
    enclosed('pids=$(', or(findPids, 'true'), ')'),
    loop('for pid in $pids', [or('[ ! /proc/$pid/ns/net -ef /proc/self/ns/net ]', `${kill} $pid`, 'true')]),
    and('[ -n "$flags" ]', loop('for pid in $pids', [awaitExit])),
  ]);
  return [
    ...pods.map(holdManifest),
    `${RESTART_KUBELET} && sleep 3`,
    described('Find the processes by their flags, stop them, and wait until they have exited.', endProcesses),
  ];
}

/** If a manifest is already held, and another has taken its place, both are kept. */
function holdManifest(pod: string): Command {
  const manifest = manifestPathOf(pod);
  const move = or(`[ ! -e ${quote(manifest)} ]`, command('mv', '--backup=numbered', manifest, heldPathOf(pod)));
  return described('Move each manifest away, so that the kubelet does not restart its pod.', move);
}

export function unparkPods(...pods: readonly string[]): Command[] {
  return pods.map((pod) => putManifestBack(heldPathOf(pod), manifestPathOf(pod)));
}

export function putManifestBack(movedTo: string, manifest: string): Command {
  return described(
    'Put the manifest back, so that the kubelet starts the pod.',
    or(`[ -e ${quote(manifest)} ]`, command('mv', movedTo, manifest)),
  );
}

/** Starts the API server first, because the other two need it for leader election. Without the wait, they retry. */
export function startApiServers(pods: readonly string[] = CONTROL_PLANE): Command[] {
  const others = unparkPods(...pods.filter((pod) => pod !== 'kube-apiserver'));
  if (!pods.includes('kube-apiserver')) return others;
  const wait = or('! type kubectl', waitForApiServer('kubectl --kubeconfig /etc/kubernetes/admin.conf'));
  return [...unparkPods('kube-apiserver'), described('Wait for the API server, if this host has kubectl.', wait), ...others];
}

/** Returns the commands that point a volume of a stopped pod to another directory. The second fails if the first matched nothing. */
export function changeHostPath(pod: string, from: string, to: string): string[] {
  const held = heldPathOf(pod);
  const escaped = from.replaceAll(/[#$()*+.?[\\\]^{|}]/gu, String.raw`\$&`);
  // A literal single quote would be unreadable inside two levels of quoting.
  const pattern = String.raw`(\bpath"?: *)["\x27]?${escaped}/?["\x27]?( *([,}\#]|\r?$))`;
  const value = JSON.stringify(to);
  const replacement = value.replaceAll(/[#&\\]/gu, String.raw`\$&`);
  return [command('sed', '-Ei', String.raw`s#${pattern}#\1${replacement}\2#`, held), command('grep', '-nF', value, held)];
}
