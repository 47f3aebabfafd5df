/** The parts that the screens of a StatefulSet share, and their confirmation. */
import { findOutsiders, findUndeclaredPods } from '../../../recover/decide/pods.ts';
import type { Refusal } from '../../../recover/decide/refusal.ts';
import type { OldCluster, OldMember } from '../../../recover/decide/types.ts';
import { statusOf } from '../../../recover/statefulset/pod-state.ts';
import { claimsOf } from '../../../recover/statefulset/pods.ts';
import type { ExaminedPod } from '../../../recover/statefulset/steps.ts';
import type { Step } from '../../../step.ts';
import type { CommandResult } from '../../command.ts';
import { ask, type Screen, type Subject } from '../call.ts';
import { asOldMember } from './examine.ts';
import { requirePermissions, type Session } from './session.ts';

const OBJECTIONS = { 'other-history': ', but not the history of the backups', superseded: ', of a cluster that was superseded' };

export function subjectOf({ invocation }: Session, cluster: string, { name, member }: Pick<ExaminedPod, 'name' | 'member'>): Subject {
  const context = { signal: invocation.context.signal, cluster: { name: cluster } };
  return { invocation, context, member: { name, platform: 'statefulset', dataDir: member.dataDir } };
}

export function placeOf({ kubectl: { context, namespace }, set }: Session): string {
  return `the StatefulSet ${namespace}/${set.name}, through ${context === undefined ? "this pod's service account" : `the context ${context}`}`;
}

/** @param successor the cluster that a recovery has built */
export function podsText(pods: readonly ExaminedPod[], successor?: string): string[] {
  return pods.map((pod) => podText(pod, successor));
}

function podText(pod: ExaminedPod, successor: string | undefined): string {
  const { name, node, claim, volume } = pod;
  const status = `${name}${node === undefined ? '' : ` on ${node}`}`;
  if (volume.kind === 'unknown') return `${status}: UNKNOWN; ${claim} cannot be read, because ${volume.reason}`;
  if (volume.kind !== 'data') return `${status}: ${statusOf(pod)}; ${claim} has no ${volume.kind === 'absent' ? 'volume' : 'data'}`;
  if (successor !== undefined && volume.disk.clusterId === successor) return `${status}: ${statusOf(pod)}; ${claim} has the new data`;
  const { unfit, reconstructed, revision, term, index, doubts } = volume.disk;
  const doubt = volume.objection === undefined ? (reconstructed === true ? ', and a damaged database' : '') : OBJECTIONS[volume.objection];
  const data =
    unfit === true ? `is unusable: ${doubts.at(-1)}` : `has revision ${revision} and raft index ${index} in term ${term}${doubt}`;
  return `${status}: ${statusOf(pod)}; ${claim} ${data}`;
}

export function podsJson({ kubectl, set }: Session, pods: readonly ExaminedPod[]): Record<string, unknown> {
  const listed = pods.map(({ name, node, claim, volume }) => ({ name, node: node ?? null, claim, volume: volume.kind }));
  return {
    statefulSet: { context: kubectl.context ?? null, namespace: kubectl.namespace, name: set.name, pods: listed },
    mustDeclareLost: pods.flatMap(({ name, volume }) => (volume.kind === 'unknown' ? [name] : [])),
  };
}

export function needsNewClaim({ volume }: ExaminedPod): boolean {
  return volume.kind === 'absent' || volume.kind === 'unknown';
}

/** Checks now that PVCs can be replaced later. @returns the warnings for the screen */
export async function checkNewClaims({ kubectl, set, invocation }: Session, pods: readonly ExaminedPod[]): Promise<string[]> {
  const renewed = pods.filter(needsNewClaim);
  const lost = renewed.filter(({ volume }) => volume.kind === 'unknown');
  for (const { member, claims, volume } of renewed) if (volume.kind === 'unknown' || claims.length === 0) claimsOf(set, member);
  const release = [
    ['delete', 'persistentvolumeclaims'],
    ['get', 'persistentvolumes', ''],
    ['patch', 'persistentvolumes', ''],
  ] as const;
  if (renewed.length > 0)
    await requirePermissions(
      kubectl,
      [['create', 'persistentvolumeclaims'], ...(lost.length > 0 ? release : [])],
      invocation.context.signal,
    );
  return lost.map(
    ({ name, claim }) => `${name} gets a new PVC ${claim}. Its PersistentVolume is kept, but \`--undo\` does not bind it again`,
  );
}

export function retainedSteps({ kubectl }: Session, volumes: readonly string[]): Step[] {
  const title = 'delete the PersistentVolumes of the lost members, when you no longer need their data';
  return volumes.length === 0 ? [] : [{ title, commands: [kubectl.line('get', 'pv', ...volumes)], decision: true }];
}

interface PodQuestion {
  readonly what: string;
  readonly pods: readonly ExaminedPod[];
  /** The pods that the steps stop or write to. */
  readonly touched: readonly ExaminedPod[];
  /** As a helper pod has seen them. */
  readonly clusters?: readonly OldCluster[];
  /** The members that an earlier run has accepted in `--lost`. */
  readonly declared?: readonly string[];
}

/** @returns the result of a dry run, or the names of the members that the operator declared off */
export async function askAboutPods(subject: Subject, screen: Screen, question: PodQuestion): Promise<CommandResult | string[]> {
  const { what, pods, touched, clusters: seen = [], declared = [] } = question;
  const responds = ({ name }: ExaminedPod): boolean =>
    seen[0]?.members.some((each) => each.name === name && each.state === 'responds') === true;
  // A member that responds from a node that is not ready is not off.
  const members = pods.map((pod) => ({
    ...asOldMember(pod),
    ...(pod.volume.kind === 'unknown' && responds(pod) && { state: 'responds' as const }),
  }));
  const listed = seen[0]?.members ?? [];
  const isPod = ({ name, peerUrls }: OldMember): boolean =>
    pods.some((pod) => pod.name === name || pod.member.peerUrls.some((url) => peerUrls.includes(url)));
  const outsiders = listed.filter((each) => !each.learner && !isPod(each));
  const earlier = declared.map((name): OldMember => ({ id: name, name, peerUrls: [], clientUrls: [], learner: false, state: 'unknown' }));
  const clusters = [
    { clusterId: undefined, members: [...members, ...outsiders, ...earlier] },
    ...seen.map(({ clusterId }) => ({ clusterId, members: [] })),
  ];
  const findRefusal = (lost: readonly OldMember[]): Refusal | undefined => {
    const names = lost.map(({ name }) => name);
    return findOutsiders(outsiders, listed, names) ?? findUndeclaredPods(touched, names);
  };
  const answer = await ask(subject, screen, { what, clusters, findRefusal });
  return Array.isArray(answer) ? [...new Set(answer.map(({ name }) => name))] : answer;
}
