/** Stops and starts the pods of a StatefulSet, and gives members new PVCs. Every call can be repeated. */
import { refused, WardenError } from '../../errors.ts';
import { isObject, listOf, textOf } from '../../kubernetes/json.ts';
import type { PersistentVolumeClaim, Pod, StatefulSet } from '../../kubernetes/objects.ts';
import { type Kubectl, nameOf } from '../../platform/statefulset/kubectl.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import type { PodMember } from '../../restore/plan/statefulset/types.ts';
import { poll, AGAIN } from '../../util/waiting.ts';
import { formatDurationShort } from '../../util/units.ts';

const POLL_MS = 500;
/** A pod has 30 seconds to exit by default, and a chart may give it minutes. */
const STOP_TIMEOUT_MS = 10 * 60_000;

/** @returns false if the time ran out */
export async function waitUntil(isDone: () => Promise<boolean>, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
  return poll({ timeoutMs, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    if (isOverdue()) return false;
    return (await isDone()) ? true : AGAIN;
  });
}

export async function scale(kubectl: Kubectl, set: EtcdStatefulSet, replicas: number, signal: AbortSignal): Promise<void> {
  await kubectl.patch(`statefulset/${set.name}`, { spec: { replicas } }, signal);
}

export async function listPods(kubectl: Kubectl, members: readonly PodMember[], signal: AbortSignal): Promise<Pod[]> {
  const podNames = members.map(({ pod }) => `pod/${pod.name}`);
  return kubectl.get(podNames, signal);
}

interface Stop {
  readonly all: readonly PodMember[];
  /** Their nodes are off, so nothing confirms that their processes have exited. */
  readonly lost: readonly PodMember[];
  readonly timeoutMs: number | undefined;
}

/** Returns when no pod is left. */
export async function stopPods(kubectl: Kubectl, set: EtcdStatefulSet, stop: Stop, signal: AbortSignal): Promise<void> {
  const { all, lost, timeoutMs = STOP_TIMEOUT_MS } = stop;
  const remove = async (pods: readonly Pod[], ...flags: readonly string[]): Promise<void> => {
    if (pods.length > 0)
      await kubectl.run(['delete', 'pod', ...pods.map(nameOf), '--ignore-not-found', '--wait=false', ...flags], { signal });
  };
  const isLost = (pod: Pod): boolean => lost.some((member) => member.pod.name === nameOf(pod));
  await scale(kubectl, set, 0, signal);
  let left: Pod[] = [];
  // Each round deletes again, because a controller that has not seen the new size yet creates the pod again.
  const isStopped = async (): Promise<boolean> => {
    await requireScaledDown(kubectl, set, signal);
    left = await listPods(kubectl, all, signal);
    // With OrderedReady, the controller deletes no pod while an earlier one is not ready.
    await remove(left.filter((pod) => pod.metadata?.deletionTimestamp === undefined));
    await remove(left.filter(isLost), '--force');
    return left.length === 0;
  };
  if (await waitUntil(isStopped, timeoutMs, signal)) return;
  throw new WardenError('timeout', `${left.map(nameOf).join(', ')} did not stop within ${formatDurationShort(timeoutMs)}`, {
    hint: 'raise --timeout. If its node is off and stays off, name it in --lost',
  });
}

export async function requireScaledDown(kubectl: Kubectl, { name }: EtcdStatefulSet, signal: AbortSignal): Promise<void> {
  const [object] = await kubectl.get<StatefulSet>([`statefulset/${name}`], signal);
  if (object?.spec?.replicas === 0) return;
  throw new WardenError('surprise', `something has scaled the StatefulSet ${name} up again`, {
    hint: 'pause the tool that manages it, such as Argo CD in another cluster',
  });
}

/** Returns when the processes of the pod have exited. The StatefulSet creates it again. */
export async function recreatePod(kubectl: Kubectl, { pod }: PodMember, signal: AbortSignal): Promise<void> {
  await kubectl.run(['delete', 'pod', pod.name, '--ignore-not-found'], { signal, timeoutMs: STOP_TIMEOUT_MS });
}

/**
 * Keeps the volumes of these PVCs when the PVCs go. One that is being deleted already goes with its pod.
 * @returns the PersistentVolumes
 */
export async function retainVolumes(kubectl: Kubectl, claims: readonly PersistentVolumeClaim[], signal: AbortSignal): Promise<string[]> {
  const bound = claims.flatMap((claim) => textOf(claim.spec?.volumeName) || []);
  const references = bound.map((name) => `pv/${name}`);
  const names = (await kubectl.get(references, signal)).map(nameOf);
  for (const name of names) await kubectl.patch(`pv/${name}`, { spec: { persistentVolumeReclaimPolicy: 'Retain' } }, signal);
  return names;
}

/** Deletes the PVCs of a lost member. Call {@link retainVolumes} first. */
export async function releaseClaims(
  kubectl: Kubectl,
  { member, claims }: { readonly member: PodMember; readonly claims: readonly PersistentVolumeClaim[] },
  signal: AbortSignal,
): Promise<void> {
  for (const claim of claims) {
    const object = `pvc/${nameOf(claim)}`;
    const isGone = async (): Promise<boolean> => (await kubectl.get([object], signal))[0]?.metadata?.uid !== claim.metadata?.uid;
    if (await isGone()) continue;
    await kubectl.run(['delete', object, '--wait=false'], { signal });
    // Every scheduled pod that names a PVC keeps it, also a helper that never started.
    for (const pod of await kubectl.get<Pod>(['pods'], signal)) {
      const uses = listOf(pod.spec?.volumes).some((each) => each?.persistentVolumeClaim?.claimName === nameOf(claim));
      const isOurs = nameOf(pod) === member.pod.name || nameOf(pod).startsWith(`${member.pod.name}-recover-`);
      if (uses && isOurs) await kubectl.run(['delete', 'pod', nameOf(pod), '--force', '--ignore-not-found', '--wait=false'], { signal });
    }
    if (!(await waitUntil(isGone, STOP_TIMEOUT_MS, signal)))
      throw new WardenError('timeout', `${object} is not deleted`, { hint: `\`${kubectl.line('describe', object)}\` shows what uses it` });
  }
}

/** Returns the PVCs that the StatefulSet would create for a member. @throws WardenError `refused` if it has no template for one */
export function claimsOf({ object }: EtcdStatefulSet, { mounts, pod }: PodMember): PersistentVolumeClaim[] {
  return mounts.map(({ volume, claim }) => {
    const template = listOf(object.spec?.volumeClaimTemplates).find((each) => each?.metadata?.name === volume);
    if (!isObject(template)) throw refused(`${pod.name} needs a new PVC ${claim}, and the StatefulSet has no template for it`, 'create it');
    const own = template.metadata;
    const labels = { ...own?.labels, ...object.spec?.selector?.matchLabels };
    return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { ...own, name: claim!, labels }, spec: template.spec! };
  });
}

export async function createPvcs(kubectl: Kubectl, set: EtcdStatefulSet, member: PodMember, signal: AbortSignal): Promise<void> {
  for (const input of claimsOf(set, member)) {
    const exists = async (): Promise<boolean> => (await kubectl.get([`pvc/${nameOf(input)}`], signal)).length > 0;
    if (await exists()) continue;
    await kubectl.run(['create', '-f', '-'], { signal, input }).catch(async (error: unknown) => {
      // The StatefulSet's controller was first.
      if (!(await exists())) throw error;
    });
  }
}
