/** Replaces a member where the platform chooses its settings: on RKE2 and k3s, and in a StatefulSet. */
import { hex } from '../../etcd/ids.ts';
import { setAsideCommand } from '../../platform/shell-commands.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { RancherNode } from '../../platform/instances/distributions.ts';
import type { Rancher } from '../../platform/rancher.ts';
import { podWithPeerUrl, type SidecarPod } from '../../platform/sidecar.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import type { Step } from '../../step.ts';
import { memberArgument, nameText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { gate, type MemberGate } from '../rules.ts';
import { nameOf, subjectOf } from './next-step.ts';
import type { ReplaceState } from './types.ts';

/** Matches the names that RKE2 and k3s choose. They are safe as arguments and in file names. */
const ORDINARY_NAME = /^\w[\w.-]{0,199}$/u;

export interface ReplacedMember {
  /** The node name, followed by eight hex digits. */
  readonly name: string;
  /** Undefined if the member is no longer listed. */
  readonly id: bigint | undefined;
}

/**
 * RKE2 and k3s add and remove etcd members themselves, and a manually added member would lack their certificates and
 * settings. Their procedure is to delete the node, which removes its member, and to let the emptied server rejoin.
 * @param host undefined if the files of the server were not read
 */
export function rancherReplacement(
  { name, product, server, config, port, kubectl }: Rancher,
  replaced: ReplacedMember,
  host?: RancherNode,
): Step[] {
  const { stop, start } = PLATFORM_TABLE[name];
  const id = replaced.id === undefined ? undefined : hex(replaced.id);
  const member = nameText(replaced.name) || (id ?? '');
  // Any other name does not tell the node.
  const node = ORDINARY_NAME.test(member) ? member.replace(/-[0-9a-f]{8}$/, '') : undefined;
  const nodeText = node ?? `of member ${member}`;
  const nodeLocation = `the node ${nodeText}`;
  const inRancher = `delete the machine ${nodeText} in Rancher (Cluster Management, Machines), and add a new one with the same roles`;
  if (host?.managedBy !== undefined)
    return [
      {
        title: inRancher,
        why: `Rancher manages this cluster (${host.managedBy} exists), and adds and removes its members. The other servers must have quorum`,
        commands: [],
        notes: ['first copy all backups and keys on that node to another host: Rancher may destroy its disks'],
        decision: true,
      },
      { title: 'wait until the new member is a voter', commands: ['etcd-warden member list'] },
    ];

  // The suffix names the old member, so a repeated command leaves the data of its successor alone.
  const dataDir = `${server}/db/etcd`;
  const moveAside = setAsideCommand(dataDir, [dataDir], `.replaced-${node === undefined ? (id ?? 'member') : member}`);
  return [
    {
      title: 'stop the server and move its database aside',
      why: `${product} replaces its members itself, so etcd-warden does not add one. The other servers must have quorum`,
      where: nodeLocation,
      commands: [...stop('').commands, moveAside],
      notes: host === undefined ? [`if the node has ${config}.d/50-rancher.yaml, skip these steps: ${inRancher}`] : [],
    },
    {
      title: 'delete the node, which also removes the member',
      where: 'another server that runs an API server',
      ...nodeDeletionOf(kubectl, node),
    },
    {
      title: 'let the server rejoin',
      where: nodeLocation,
      commands: start(''),
      notes: [
        `before the start, ${config} must contain \`server: https://OTHER-SERVER:${port}\` and the token, but not cluster-init, which would start a new cluster`,
      ],
    },
    {
      title: `wait until ${node === undefined ? 'the new member' : `a new ${node}-...`} is a voter`,
      commands: ['etcd-warden member list'],
    },
    {
      title: `only if ${member} is still in this list: remove it`,
      commands: [command('etcd-warden', 'member', 'remove', memberArgument(replaced.name, id))],
    },
  ];
}

function nodeDeletionOf(kubectl: string, node: string | undefined): Pick<Step, 'commands' | 'notes' | 'decision'> {
  const neverForce = 'never use `kubectl delete --force`, which leaves the member in the member list';
  if (node !== undefined) return { commands: [`${kubectl} ${command('delete', 'node', node)}`], notes: [neverForce] };
  const byAddress = `the member is not named after a node: find the node by the address of the member, then run \`${kubectl} delete node NODE\``;
  return { commands: [`${kubectl} get nodes -o wide`], notes: [byAddress, neverForce], decision: true };
}

// Replaces a member that is a pod of a StatefulSet, where all pods have the same settings.

export interface PodFacts {
  /** The pod in which this command runs. */
  readonly pod: SidecarPod | undefined;
  /** Whether this command starts etcd itself. */
  readonly isManaged: boolean;
  /** `--platform` was given, so the operator knows how to start the member. */
  readonly hasPlatform: boolean;
  readonly namespace: string | undefined;
}

/** Refuses to remove a member whose pod could not rejoin. */
export function statefulSetGates(state: ReplaceState, { pod, isManaged, hasPlatform, namespace }: PodFacts): MemberGate[] {
  const { old, fresh, peerUrls = [] } = subjectOf(state);
  const set = statefulSetOfUrls(peerUrls);
  if (set === undefined || fresh?.started === true) return [];
  const name = nameOf(state);
  const refusal = (message: string, hint: string): MemberGate[] => [gate('managed', 'refused', message, { member: name, hint })];
  const target = pod && podWithPeerUrl(pod, peerUrls);
  if (pod === undefined || target === undefined)
    return isManaged || hasPlatform
      ? []
      : refusal(
          `${name} is a pod of the StatefulSet ${set.name}, which may not be able to start it as a joining member`,
          '`etcd-warden recover --statefulset NAMESPACE/NAME` replaces it from a host with kubectl. Or make sure that the pod starts with an empty data directory and --initial-cluster-state=existing, then add --platform plain',
        );
  if (!isManaged) {
    const inPod = ['etcd-warden', 'member', 'replace', target];
    const exec = kubectlFor(`${namespace ?? ''}/${set.name}`, 'exec', target, '-c', 'etcd-warden', '--', ...inPod);
    return refusal(`only the pod ${target} can prepare its volume`, `run the command there, without --data-dir: ${exec}`);
  }
  if (state.view.strays.some(({ advertisedBy, removed }) => !removed && advertisedBy === name))
    return refusal(`${name} runs with the data of a different cluster, and would not stop`, '`etcd-warden doctor` prints the commands');
  const others = state.view.members.filter((member) => member !== old && member !== fresh);
  const listed = others.map((member) => podWithPeerUrl(pod, member.peerUrls));
  if (listed.includes(undefined) || listed.length !== pod.peerUrls.size - 1)
    return refusal(
      `etcd joins only if the members are exactly the pods ${[...pod.peerUrls.keys()].join(', ')}`,
      'compare them with `etcd-warden member list`, then remove or add the other members first',
    );
  return [];
}
