/** The parts that the screens of a StatefulSet share, and their confirmation. */
import type { WardenError } from '../../../errors.ts';
import { declarationsOf } from '../../../recover/decide/pods/declarations.ts';
import type { SetChange } from '../../../recover/decide/pods/types.ts';
import type { Readings } from '../../../recover/statefulset/plan.ts';
import { type ExaminedPod, statusOf } from '../../../recover/statefulset/pod-state.ts';
import type { Confirmation } from '../../../recover/statefulset/run.ts';
import type { Session } from '../../../recover/statefulset/session.ts';
import type { Step } from '../../../step.ts';
import type { CommandResult } from '../../command.ts';
import { confirmScreen, type Screen, type Subject } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';

const OBJECTIONS = { 'other-history': ', but not the history of the backups', superseded: ', of a cluster that was superseded' };

export interface SetCall {
  readonly invocation: RecoverInvocation;
  readonly session: Session;
  readonly readings: Readings;
}

export function subjectOf({ invocation, session }: SetCall, cluster: string, name: string): Subject {
  const { signal, members, command } = session;
  const { dataDir = '' } = members.find((each) => each.name === name) ?? {};
  return {
    invocation: { ...invocation, context: { ...invocation.context, signal }, options: { ...invocation.options, lost: [...command.lost] } },
    context: { signal, cluster: { name: cluster } },
    member: { name, platform: 'statefulset', dataDir },
  };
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

export function retainedSteps({ kubectl }: Session, volumes: readonly string[]): Step[] {
  const title = 'delete the PersistentVolumes of the lost members, when you no longer need their data';
  return volumes.length === 0 ? [] : [{ title, commands: [kubectl.line('get', 'pv', ...volumes)], decision: true }];
}

interface PodQuestion {
  /** Completes `confirmation required: ...`. */
  readonly what: string;
  readonly subject: Subject;
  readonly screen: Screen;
  /** It applies once everything is declared. */
  readonly refusal?: WardenError | undefined;
}

type Answer = { readonly kind: 'dry-run'; readonly result: CommandResult } | ({ readonly kind: 'confirmed' } & Confirmation);

export async function confirmPlan(
  { session, readings }: SetCall,
  plan: SetChange,
  { what, subject, screen, refusal }: PodQuestion,
): Promise<Answer> {
  const { clusters, findRefusal } = declarationsOf(plan, readings.pods, session.journal);
  const answer = await confirmScreen(subject, screen, { what, clusters, findRefusal: (lost) => findRefusal(lost) ?? refusal });
  if (answer.kind === 'dry-run') return answer;
  return { kind: 'confirmed', loss: screen.loss, lost: answer.lost.map(({ name }) => name) };
}
