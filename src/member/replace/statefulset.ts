/** Replaces a member that is a pod of a StatefulSet, where all pods have the same settings. */
import { podWithPeerUrl, type SidecarPod } from '../../platform/sidecar/pod.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { gate, type MemberGate } from '../rules.ts';
import { nameOf, subjectOf } from './subject.ts';
import type { ReplaceState } from './types.ts';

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
    const exec = kubectlFor(
      `${namespace ?? ''}/${set.name}`,
      'exec',
      target,
      '-c',
      'etcd-warden',
      '--',
      'etcd-warden',
      'member',
      'replace',
      target,
    );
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
