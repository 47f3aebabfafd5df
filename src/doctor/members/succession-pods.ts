/** The steps after a recovery in a StatefulSet. Pods have no `--join`, and the host in the record is only a workstation. Pure. */
import type { Succession } from '../../format/succession.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import type { Step } from '../../step.ts';
import type { Side } from '../../backup/succession/types.ts';
import { command } from '../../util/quote.ts';
import { namesOf } from './dispute.ts';

const WORKSTATION = 'a host with kubectl and etcd-warden';

/** Returns `NAMESPACE/NAME`, or undefined for a recovery on hosts. Older records lack `statefulSet`, so only their addresses show pods. */
export function statefulSetOf({ statefulSet, members }: Succession): string | undefined {
  return statefulSet ?? statefulSetAt(members.flatMap(({ peerUrls }) => peerUrls));
}

export function statefulSetAt(urls: readonly string[]): string | undefined {
  const pods = statefulSetOfUrls(urls);
  return pods && `${pods.namespace ?? 'NAMESPACE'}/${pods.name}`;
}

export function recoverInPods(statefulSet: string, ...args: readonly string[]): Pick<Step, 'where' | 'commands'> {
  return { where: WORKSTATION, commands: [command('etcd-warden', 'recover', '--statefulset', statefulSet, ...args)] };
}

/** Names do not show whether both clusters share a StatefulSet: another Kubernetes cluster can have the same ones. */
export function rejoinPodsSteps(side: Side, winner: string, statefulSet: string): Step[] {
  return [
    {
      title: `if cluster ${winner} runs in the same StatefulSet: replace ${namesOf(side)}`,
      ...recoverInPods(statefulSet),
      answer: 'what each PVC has, what it would do and what is lost, then a question',
      decision: true,
    },
    {
      title: `if cluster ${winner} runs elsewhere: point the clients to it, and stop ${namesOf(side)}`,
      commands: [],
      notes: ['before you scale a StatefulSet to 0, check that it does not have `whenScaled: Delete`, which would delete its PVCs'],
      decision: true,
    },
  ];
}
