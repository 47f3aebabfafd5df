/**
 * Commands for kubeadm static pods. The kubelet runs a pod for every file in its directory, including copies and
 * partially written files.
 */
import { command } from '../util/quote.ts';
import type { NewSetting } from './settings.ts';

const MANIFESTS = '/etc/kubernetes/manifests';
/** This is outside `manifests`, because some kubelets also read its subdirectories. */
export const PARKED = '/etc/kubernetes/manifests.before-restore';

/** The expected output of {@link parkPods}. */
export const PODS_GONE = 'nothing; the last commands wait until the containers are gone';

/** Moves the pod manifests away and waits until the containers are gone. The kubelet polls every 20 s. */
export function parkPods(...pods: readonly string[]): string[] {
  return [
    `mkdir -p -m 0700 ${PARKED}`,
    ...pods.map((pod) => `mv ${MANIFESTS}/${pod}.yaml ${PARKED}/`),
    ...pods.map((pod) => `until ids=$(crictl ps -q --name '^${pod}$') && [ -z "$ids" ]; do sleep 1; done`),
  ];
}

export function unparkPods(...pods: readonly string[]): string[] {
  return pods.map((pod) => `mv ${PARKED}/${pod}.yaml ${MANIFESTS}/`);
}

export function stopApiServers(): string[] {
  return parkPods('kube-apiserver', 'kube-controller-manager', 'kube-scheduler');
}

/** Starts the API server first, because the other two need it for leader election. */
export function startApiServers(): string[] {
  return [
    ...unparkPods('kube-apiserver'),
    'until kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /readyz; do sleep 2; done',
    ...unparkPods('kube-controller-manager', 'kube-scheduler'),
  ];
}

export function changeManifest(settings: readonly NewSetting[]): string[] {
  const edits = settings.flatMap(({ flag, value }) => [
    '-e',
    `/^ *- --${flag}=/d`,
    '-e',
    String.raw`s/^( *)- etcd$/&\n\1- --${flag}=${value}/`,
  ]);
  return [...parkPods('etcd'), command('sed', '-i', '-E', ...edits, `${PARKED}/etcd.yaml`), ...unparkPods('etcd')];
}
