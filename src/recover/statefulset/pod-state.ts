/** Reads what Kubernetes knows about the pods, nodes and PVCs of the members. */
import { stripVTControlCharacters } from 'node:util';
import { lastRunOf, START_REMEDIES } from '../../etcd/log/diagnosis.ts';
import { listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ContainerStatus, KubernetesObject, Node, PersistentVolumeClaim, Pod } from '../../kubernetes/objects.ts';
import { type Kubectl, nameOf } from '../../platform/statefulset/kubectl.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import type { PodMember } from '../../restore/plan/statefulset/types.ts';
import type { PodFacts, Volume } from '../decide/pods/types.ts';
import type { GatheredFacts } from '../decide/types.ts';

export interface PodState {
  readonly name: string;
  readonly member: PodMember;
  /** The PVC of the data directory. */
  readonly claim: string;
  /** All its PVCs that exist. */
  readonly claims: readonly PersistentVolumeClaim[];
  readonly pod: Pod | undefined;
  /** Undefined unless the pod is scheduled. */
  readonly node: string | undefined;
  /** The status of its etcd container. */
  readonly container: ContainerStatus | undefined;
  /** Set if it is clear without a helper pod. */
  readonly volume: Volume | undefined;
}

export type ExaminedPod = Omit<PodState, 'volume'> & PodFacts;

/** The data is intact after these failures, and new data would fail in the same way. */
const FAULTS: ReadonlySet<string | undefined> = new Set([
  'setting-conflict',
  'setting-unknown',
  'setting-invalid',
  'permission-denied',
  'file-missing',
  'certificate-unusable',
  'binary-too-old',
] satisfies (keyof typeof START_REMEDIES)[]);

/** The kubelet keeps trying, but only an operator can end these. */
const START_ERRORS = new Set(['ImagePullBackOff', 'ErrImageNeverPull', 'InvalidImageName', 'CreateContainerConfigError']);
const MAX_LINE_LENGTH = 400;

export async function readPodStates(
  kubectl: Kubectl,
  set: EtcdStatefulSet,
  members: readonly PodMember[],
  signal: AbortSignal,
): Promise<PodState[]> {
  const names = members.flatMap(({ pod, mounts }) => [`pod/${pod.name}`, ...mounts.map(({ claim }) => `pvc/${claim}`)]);
  const objects = await kubectl.get(names, signal);
  const find = (kind: string, name: string | undefined): KubernetesObject | undefined =>
    objects.find((each) => each.kind === kind && nameOf(each) === name);
  const nodeOf = (pod: Pod | undefined): string | undefined => textOf(pod?.spec?.nodeName) || undefined;
  // Without this permission, a helper pod that does not start shows an unreachable node too, only later.
  const nodeNames = [...new Set(objects.flatMap((each) => nodeOf(each) ?? []))].map((name) => `node/${name}`);
  const nodes = await kubectl.get(nodeNames, signal).catch(() => []);
  return members.map((member) => {
    const pod = find('Pod', member.pod.name);
    const claims: PersistentVolumeClaim[] = member.mounts
      .map(({ claim }) => find('PersistentVolumeClaim', claim))
      .filter((claim) => claim !== undefined);
    const node = nodeOf(pod);
    const container = containerOf(pod, set);
    const bound = claims.filter((claim) => claim.spec?.volumeName !== undefined).length;
    const isPartial = bound > 0 && bound < member.mounts.length;
    const itsNode = nodes.find((each) => nameOf(each) === node);
    const reason = isPartial ? 'only one of the two PVCs of its pod has a volume' : findObstacle(claims, itsNode, node);
    const isNodeUp = conditionOf(itsNode, 'Ready') === 'True';
    const volume: Volume | undefined =
      reason !== undefined ? { kind: 'unknown', reason, isNodeUp } : bound > 0 ? undefined : { kind: 'absent' };
    return { name: member.name, member, claim: member.mounts[0]!.claim!, claims, pod, node, container, volume };
  });
}

function findObstacle(claims: readonly PersistentVolumeClaim[], node: Node | undefined, nodeName: string | undefined): string | undefined {
  if (node !== undefined && conditionOf(node, 'Ready') !== 'True') return `its node ${nodeName} is not ready`;
  if (claims.some((claim) => claim.metadata?.deletionTimestamp !== undefined)) return 'it is being deleted';
  if (claims.some((claim) => claim.status?.phase === 'Lost')) return 'its PersistentVolume is gone';
  const isExclusive = claims.some((claim) => listOf(claim.spec?.accessModes).includes('ReadWriteOncePod'));
  return isExclusive && nodeName !== undefined ? 'it is ReadWriteOncePod, and its etcd pod has it' : undefined;
}

export function conditionOf(object: Pod | Node | undefined, type: string, field: 'status' | 'message' = 'status'): string {
  const condition = objectsOf(object?.status?.conditions).find((each) => each.type === type);
  return textOf(condition?.[field]);
}

export function isRunning({ container }: Pick<PodState, 'container'>): boolean {
  return container?.state?.running !== undefined;
}

export function isReady(state: Pick<PodState, 'container'>): boolean {
  return isRunning(state) && state.container?.ready === true;
}

/** Returns what `kubectl get pods` would show, such as `CrashLoopBackOff`. */
export function statusOf({ pod, container }: Pick<PodState, 'pod' | 'container'>): string {
  if (pod === undefined) return 'no pod';
  if (isRunning({ container })) return isReady({ container }) ? 'running' : 'running, not ready';
  return textOf(container?.state?.waiting?.reason ?? container?.state?.terminated?.reason) || 'Pending';
}

/** Finds a fault that keeps the pod down whatever its data is. */
export async function diagnosePod(kubectl: Kubectl, state: PodState, signal: AbortSignal): Promise<GatheredFacts['diagnosis']> {
  const { pod, container, member } = state;
  const { name } = member.pod;
  if (pod === undefined || isRunning(state)) return { fault: undefined };
  const status = statusOf(state);
  const hasExited = status === 'CrashLoopBackOff' || container?.state?.terminated !== undefined;
  if (!hasExited) {
    const fix = `wait, or see why with \`${kubectl.line('describe', 'pod', name)}\``;
    return { fault: { message: `its pod has not started (${status})`, fix } };
  }
  const { message, fix } = await readLastExit(kubectl, name, container, signal);
  return { fault: fix === undefined ? undefined : { message, fix } };
}

/** @returns a `fix` if neither a restart nor new data would help */
export async function readLastExit(
  kubectl: Kubectl,
  pod: string,
  container: ContainerStatus | undefined,
  signal: AbortSignal,
): Promise<{ readonly message: string; readonly fix?: string }> {
  if ([container?.state, container?.lastState].some((run) => run?.terminated?.reason === 'OOMKilled'))
    return { message: 'its etcd is killed for memory', fix: 'raise the memory limit of the container' };
  const log = await kubectl.run(['logs', pod, '-c', textOf(container?.name), '--tail=200'], { signal }).catch(() => '');
  const lines = log.trim().split('\n');
  const { exit } = lastRunOf(lines);
  if (exit === undefined) {
    // A chart's script can fail before it starts etcd.
    const last = stripVTControlCharacters(lines.at(-1) ?? '').slice(0, MAX_LINE_LENGTH);
    return { message: last === '' ? 'its container keeps exiting' : `its container exits after ${JSON.stringify(last)}` };
  }
  if (exit.code === 'disk-full') return { message: 'its volume is full', fix: 'enlarge the PVC, or remove other files from it' };
  const message = `its etcd exits with "${exit.text}"`;
  if (exit.cause === undefined || !FAULTS.has(exit.cause)) return { message };
  return { message, fix: START_REMEDIES[exit.cause].replace(/\.$/, '') };
}

export function containerOf(pod: Pod | undefined, set: EtcdStatefulSet): ContainerStatus | undefined {
  return objectsOf(pod?.status?.containerStatuses).find((each) => each.name === set.container.name);
}

/** @returns why the kubelet cannot create the container with this status */
export function findStartError(container: ContainerStatus | undefined): string | undefined {
  const reason = textOf(container?.state?.waiting?.reason);
  if (!START_ERRORS.has(reason)) return undefined;
  return textOf(container?.state?.waiting?.message) || reason;
}
