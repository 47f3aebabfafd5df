/** The steps that add a new control-plane host to a recovered kubeadm cluster. */
import type { Step } from '../../step.ts';
import { command, operands } from '../../util/quote.ts';
import { ADMIN_KUBECONFIG } from './client.ts';

export interface NewHostOptions {
  /** The recovered host, as a `where` of a step. */
  readonly here: string;
  /** The node names of the hosts that may never return. kubeadm gives their etcd members the same names. */
  readonly lost: readonly string[];
  /** Whether the cluster has a `controlPlaneEndpoint`. */
  readonly hasEndpoint: boolean;
}

/** These steps are often needed days later, when the screen is gone, so the manual has them. */
export const NEW_HOSTS_SUMMARY = 'replace each host that will not return: docs/guides/recovery.md';

export function newHostCommands({ here, lost, hasEndpoint }: NewHostOptions): Step[] {
  const removal: Step = {
    title: 'delete the Node object of each host that will not return',
    why: 'kubeadm join refuses the name of a node that is still listed as ready, and the StatefulSet pods of a lost node move only once it is deleted.',
    where: here,
    commands: lost.map((name) =>
      command('kubectl', '--kubeconfig', ADMIN_KUBECONFIG, 'delete', 'node', '--ignore-not-found', ...operands(name)),
    ),
    decision: true,
  };
  const removals = lost.length === 0 ? [] : [removal];
  if (!hasEndpoint) return removals;
  return [
    ...removals,
    {
      title: 'upload the certificates, and print the join command for new control-plane hosts',
      where: here,
      commands: [
        'key=$(kubeadm certs certificate-key)',
        'kubeadm init phase upload-certs --upload-certs --certificate-key "$key" --skip-certificate-key-print',
        'kubeadm token create --print-join-command --certificate-key "$key"',
      ],
      answer: 'a kubeadm join command, which is valid for two hours',
    },
    {
      title: 'run that join command',
      where: 'each new control-plane host, one at a time',
      commands: [],
      notes: ['first copy the files that kubeadm does not upload, such as the encryption configuration and the audit policy'],
      decision: true,
    },
  ];
}
