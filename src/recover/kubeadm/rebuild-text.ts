/** What the operator reads about a rebuilt control plane: before the question, and at the end. */
import { memberLocation, type Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { ADMIN_KUBECONFIG } from './client.ts';
import { costsOf } from './keys.ts';
import { KUBELET_KUBECONFIG } from './kubelet.ts';
import type { RebuildFacts } from './rebuild.ts';

/** Returns sentences without a period. */
export function describeRebuild({ name, address, server, version, endpoint, oldServer, filesFrom, createdKeys }: RebuildFacts): string[] {
  const sources = filesFrom.length === 0 ? '' : `, and the keys and files of ${filesFrom.join(' and ')}`;
  return [
    `builds a control plane of Kubernetes ${version} on ${memberLocation(name, address)}, with new certificates${sources}`,
    ...(createdKeys.length === 0
      ? []
      : [`creates ${createdKeys.map((key) => `${key}.key`).join(', ')}: ${costsOf(createdKeys).join('; ')}`]),
    ...(endpoint === undefined || endpoint === server ? [] : [`the cluster's endpoint ${endpoint} must point to ${server}`]),
    ...(oldServer === undefined ? [] : [describeMove(oldServer, server)]),
  ];
}

export function describeMove(oldServer: string, server: string): string {
  return `changes ${oldServer} to ${server} in this host's kubeconfigs, and in the ConfigMaps kubeadm-config, cluster-info and kube-proxy. Each worker then needs a command`;
}

export function stepsAfterNewControlPlane(facts: Pick<RebuildFacts, 'name' | 'address' | 'server' | 'oldServer' | 'createdKeys'>): Step[] {
  const { name, address, server, oldServer, createdKeys } = facts;
  // The workers of kubespray use a proxy of their own, which has all API servers.
  const edit = `/localhost\\|127.0.0.1/!s|server: .*|server: ${server}|`;
  const here = memberLocation(name, address);
  const kubectl = (...args: string[]): string => command('kubectl', '--kubeconfig', ADMIN_KUBECONFIG, ...args);
  const isNewCa = createdKeys.includes('ca');
  const steps: (Step | false)[] = [
    oldServer !== undefined &&
      !isNewCa && {
        title: 'point the kubelet to the new address',
        where: 'each worker',
        commands: [command('sed', '-i.before-recover', edit, KUBELET_KUBECONFIG), 'systemctl restart kubelet'],
      },
    isNewCa && {
      title: 'print a join command, and run it on each worker after `kubeadm reset`',
      why: 'the workers do not trust the new CA. Do not reset an old control-plane host before you have copied its etcd data',
      where: here,
      commands: ['kubeadm token create --print-join-command'],
    },
    oldServer !== undefined && {
      title: 'restart kube-proxy, if the cluster has it',
      why: 'it reads the address only when it starts. So does a network plugin that has the address in its own settings, such as Cilium',
      where: here,
      commands: [kubectl('-n', 'kube-system', 'delete', 'pods', '--selector=k8s-app=kube-proxy', '--wait=false')],
    },
    createdKeys.includes('sa') && {
      title: 'restart all pods, and create the Secrets of long-lived service account tokens again',
      why: 'the old key signed their tokens',
      where: here,
      commands: [kubectl('get', 'secrets', '--all-namespaces', '--field-selector=type=kubernetes.io/service-account-token')],
      decision: true,
    },
    (isNewCa || oldServer !== undefined) && {
      title: isNewCa
        ? `replace all other kubeconfigs, such as ~/.kube/config, starting from ${ADMIN_KUBECONFIG}`
        : `change the server to ${server} in all other kubeconfigs, such as ~/.kube/config`,
      commands: [],
      decision: true,
    },
  ];
  return steps.filter((step) => step !== false);
}
