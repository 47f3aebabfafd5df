/** Creates one helper pod, and waits until it runs. */
import { asError, refused, WardenError } from '../../errors.ts';
import { listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ContainerStatus, Event, Pod } from '../../kubernetes/objects.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { type HelperParts, type HelperInput, helperManifestOf } from './helper-manifest.ts';
import { conditionOf, findStartError } from './pod-state.ts';
import { waitUntil } from './pods.ts';

/** The volume cannot be mounted. The message is the reason. */
export class MountError extends WardenError {
  /** The kubelet has reported on the pod. */
  readonly isNodeUp: boolean;

  constructor(reason: string, isNodeUp: boolean) {
    super('timeout', reason);
    this.isNodeUp = isNodeUp;
  }
}

/** etcd-warden does not run in this image, but may in another. The message is the reason. */
export class UnfitImage extends WardenError {
  constructor(reason: string) {
    super('refused', reason);
  }
}

/** This covers pulling two images and attaching a disk. */
const START_TIMEOUT_MS = 180_000;
/** A cluster autoscaler may still add a node. */
const UNSCHEDULABLE_MS = 30_000;
const QUOTA_RELEASE_MS = 20_000;

/**
 * @returns the user of etcd's image, if an init container has run in it
 * @throws MountError, UnfitImage, or WardenError `refused`
 */
export async function startHelperPod(
  kubectl: Kubectl,
  input: HelperInput,
  parts: Omit<HelperParts, 'reservesResources'>,
  signal: AbortSignal,
): Promise<HelperInput['owner']> {
  const create = (reservesResources: boolean): Promise<string> =>
    kubectl.run(['create', '--validate=false', '-f', '-'], { signal, input: helperManifestOf(input, { ...parts, reservesResources }) });
  // A new volume needs a node with room. And a LimitRange or a policy may reject a pod without requests.
  await withinQuota(() => (parts.isNewVolume === true ? create(true) : create(false).catch(() => create(true))), signal);
  const pod = await waitUntilRunning(kubectl, parts.name, signal);
  const inEtcdImage = listOf(pod?.status?.initContainerStatuses).find((each) => each?.name === 'etcd');
  const ids = /^(\d+) (\d+)/.exec(textOf(inEtcdImage?.state?.terminated?.message));
  return ids === null ? undefined : { uid: Number(ids[1]), gid: Number(ids[2]) };
}

/**
 * Retries the creation of a pod, because a ResourceQuota counts deleted pods for a while.
 * @throws WardenError if the quota stays full
 */
export async function withinQuota(create: () => Promise<string>, signal: AbortSignal): Promise<void> {
  let reason = '';
  const isCreated = async (): Promise<boolean> => {
    const result = await create().catch(asError);
    if (!(result instanceof Error)) return true;
    const [exceeded] = /exceeded quota.*/.exec(result.message) ?? [];
    if (exceeded === undefined) throw result;
    reason = exceeded;
    return false;
  };
  if (await waitUntil(isCreated, QUOTA_RELEASE_MS, signal)) return;
  throw new WardenError('failed', `the ResourceQuota has no room for a helper pod: ${reason}`, {
    hint: 'raise the quota, and run the same command again',
  });
}

/** @throws MountError, UnfitImage, or WardenError `refused` */
export async function waitUntilRunning(kubectl: Kubectl, name: string, signal: AbortSignal): Promise<Pod | undefined> {
  const startedMs = performance.now();
  let pod: Pod | undefined;
  const isRunning = async (): Promise<boolean> => {
    [pod] = await kubectl.get([`pod/${name}`], signal);
    refuseFullNode(pod);
    objectsOf(pod?.status?.initContainerStatuses).forEach(refuseFailedContainer);
    objectsOf(pod?.status?.containerStatuses).forEach(refuseFailedContainer);
    const isStuck = conditionOf(pod, 'PodScheduled') === 'False' && performance.now() - startedMs > UNSCHEDULABLE_MS;
    const phase = pod?.status?.phase;
    if (isStuck || phase === 'Failed' || pod === undefined) throw await explain(kubectl, name, pod, signal);
    return phase === 'Running';
  };
  if (await waitUntil(isRunning, START_TIMEOUT_MS, signal)) return pod;
  throw await explain(kubectl, name, pod, signal);
}

/** That says nothing about the volume, so `--lost` would be the wrong advice. */
function refuseFullNode(pod: Pod | undefined): void {
  if (!textOf(pod?.status?.reason).startsWith('OutOf')) return;
  const node = textOf(pod?.spec?.nodeName);
  throw refused(`the node ${node} has no room for a helper pod: ${textOf(pod?.status?.message)}`, 'move another pod off that node');
}

function refuseFailedContainer(container: ContainerStatus): void {
  const reason = findStartError(container) ?? findFailedExit(container);
  if (reason === undefined) return;
  if (container.name !== 'etcd') throw new UnfitImage(reason);
  throw refused(
    `a helper pod cannot run the image ${textOf(container.image)}: ${reason}`,
    'the etcd pods need this image too: correct it in the StatefulSet',
  );
}

/** For a missing command, containerd reports an exit, and CRI-O an error of the creation. */
function findFailedExit(container: ContainerStatus): string | undefined {
  const waiting = container.state?.waiting;
  if (waiting?.reason === 'CreateContainerError') return textOf(waiting.message);
  const terminated = container.state?.terminated;
  const exitCode = Number(terminated?.exitCode ?? 0);
  return exitCode === 0 ? undefined : textOf(terminated?.message) || `it exits with code ${exitCode}`;
}

async function explain(kubectl: Kubectl, name: string, pod: Pod | undefined, signal: AbortSignal): Promise<MountError> {
  const selector = `--field-selector=involvedObject.name=${name},type=Warning`;
  const events: Event[] = await kubectl.get(['events', selector], signal).catch(() => []);
  return mountErrorOf(name, pod, events);
}

/** The kubelet sets the start time before it mounts the volumes. Some failures of a mount are only in its log. */
export function mountErrorOf(name: string, pod: Pod | undefined, warnings: readonly Event[]): MountError {
  if (pod === undefined) return new MountError(`the helper pod ${name} was deleted before it started`, false);
  const isNodeUp = pod.status?.startTime !== undefined;
  const reported = conditionOf(pod, 'PodScheduled', 'message') || textOf(pod.status?.message ?? warnings.at(-1)?.message);
  const node = textOf(pod.spec?.nodeName);
  const inferred = isNodeUp ? `it still waits for a volume or an image; the kubelet log on ${node} shows why` : 'its node does not report';
  return new MountError(`the helper pod ${name} does not start (${reported || inferred})`, isNodeUp);
}
