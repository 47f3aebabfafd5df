/** Advice for members that are pods of a StatefulSet. */
import { argumentOf, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { strayOf } from '../../etcd/cluster/voters.ts';
import type { Member } from '../../etcd/types.ts';
import { setAsideClusterCommand } from '../../platform/shell-commands.ts';
import { podWithPeerUrl, VOLUME_PATH } from '../../platform/sidecar.ts';
import { kubectlFor } from '../../platform/statefulset/hosts.ts';
import { noteWith, type Step } from '../../step.ts';
import { and, described, loop, prefixed } from '../../util/script.ts';
import { recoverPodsStep } from './recover.ts';
import type { AdviceFacts } from './types.ts';

export const KUBECTL_HOST = 'a host with kubectl';

export type PodToReplace = Pick<Member, 'peerUrls'> & Partial<Member>;

/** @returns undefined unless the member is a pod next to this sidecar */
export function podOf({ peerUrls }: PodToReplace, { sidecar }: AdviceFacts): string | undefined {
  return sidecar && podWithPeerUrl(sidecar.pod, peerUrls);
}

/** Runs an `etcd-warden ...` line in the sidecar of a pod. */
export function inSidecar(unit: string, pod: string, line: string, ...execFlags: readonly string[]): string {
  return `${execInSidecar(unit, pod, execFlags)} ${line}`;
}

function execInSidecar(unit: string, pod: string, execFlags: readonly string[] = []): string {
  return kubectlFor(unit, 'exec', ...execFlags, pod, '-c', 'etcd-warden', '--');
}

/** @param flags the flags of `member replace` */
export function podReplacement(member: PodToReplace, flags: readonly string[], why: string, facts: AdviceFacts): Step[] {
  const { host, sidecar, view, warden } = facts;
  const unit = host?.unit ?? '/';
  const pod = podOf(member, facts);
  if (sidecar === undefined || pod === undefined) return manualReplacement({ id: 0n, name: '', ...member }, flags, why, facts);
  const kubectl = (...args: readonly string[]): string => kubectlFor(unit, ...args);
  // A workstation may lack `timeout`. If the pod does not start, the next command fails.
  const poll = loop('for _ in $(seq 600)', [and(`${inSidecar(unit, pod, 'etcd-warden --version')} 2>/dev/null`, 'break'), 'sleep 1']);
  const recreate = [kubectl('delete', 'pod', pod), described('Wait until the sidecar of the new pod runs.', poll)];
  const listed = view?.members.find((each) => each === member);
  const stray = view && listed && strayOf(listed, view);
  const moveData =
    stray && prefixed(`${execInSidecar(unit, pod)} /bin/busybox`, setAsideClusterCommand(`${VOLUME_PATH}/data`, stray.clusterId));
  // Kubernetes would delete the PVC of a running pod later, at its next restart.
  const isPending = `[ "$(${kubectl('get', 'pod', pod, '-o', 'jsonpath={.status.phase}')})" = Pending ]`;
  return [
    {
      title: `replace ${pod}: it gets a new member ID, and resyncs from the other members`,
      where: KUBECTL_HOST,
      why,
      commands: [
        // A new pod also has no restart backoff, which grows to five minutes.
        ...(member.reachable !== true ? recreate : []),
        ...(moveData === undefined ? [] : [moveData, ...recreate]),
        inSidecar(unit, pod, warden('member', 'replace', pod, ...flags)),
      ],
      answer: `"${pod} was replaced"`,
      notes: sidecar.volumes?.has(pod)
        ? []
        : [
            noteWith(
              'if the pod stays Pending because its volume or node is permanently lost, delete its PVC first',
              and(isPending, kubectl('delete', 'pvc', `data-${pod}`, '--wait=false')),
            ),
          ],
    },
  ];
}

/** Only the operator knows how another chart starts its pods. */
function manualReplacement(
  member: Pick<Member, 'id' | 'name'>,
  flags: readonly string[],
  why: string,
  { warden, host }: AdviceFacts,
): Step[] {
  const label = labelOf(member);
  return [
    { ...recoverPodsStep(host?.unit ?? 'NAMESPACE/NAME', `replace ${label} with one command`), why },
    {
      title: `or make sure that the pod of ${label} starts with an empty data directory and --initial-cluster-state=existing`,
      commands: [],
      notes: ["in the chart's `sidecar` mode, run `etcd-warden doctor` in one of the pods instead: it prints all commands"],
      decision: true,
    },
    {
      title: `replace ${label}: it resyncs from the other members`,
      commands: [warden('member', 'replace', argumentOf(member), ...flags, '--data-moved', '--platform', 'plain')],
      answer: `"${label} was replaced"`,
    },
  ];
}
