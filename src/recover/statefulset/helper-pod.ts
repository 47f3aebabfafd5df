/** Creates one helper pod, and waits until it runs. */
import { WardenError } from '../../errors.ts';
import { listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { refused } from '../../restore-build/errors.ts';
import { type HelperInput, helperManifestOf, type HelperParts } from './helper-manifest.ts';
import { conditionOf, findStartError } from './pod-state.ts';
import { poll } from './pods.ts';

/** The volume cannot be mounted. The message is the reason. */
export class MountError extends WardenError {}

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
  if (parts.isNewVolume === true) await create(true);
  else await create(false).catch(() => create(true));
  const pod = await waitUntilRunning(kubectl, parts.name, signal);
  const inEtcdImage = listOf(partOf(pod, 'status', 'initContainerStatuses')).find((each) => partOf(each, 'name') === 'etcd');
  const ids = /^(\d+) (\d+)/.exec(textOf(partOf(inEtcdImage, 'state', 'terminated', 'message')));
  return ids === null ? undefined : { uid: Number(ids[1]), gid: Number(ids[2]) };
}

async function waitUntilRunning(kubectl: Kubectl, name: string, signal: AbortSignal): Promise<JsonObject | undefined> {
  const startedMs = performance.now();
  let pod: JsonObject | undefined;
  const isRunning = async (): Promise<boolean> => {
    [pod] = await kubectl.get([`pod/${name}`], signal);
    refuseFullNode(pod);
    for (const field of ['initContainerStatuses', 'containerStatuses']) listOf(partOf(pod, 'status', field)).forEach(refuseFailedContainer);
    const isStuck = conditionOf(pod, 'PodScheduled') === 'False' && performance.now() - startedMs > UNSCHEDULABLE_MS;
    const phase = partOf(pod, 'status', 'phase');
    if (isStuck || phase === 'Failed' || pod === undefined) throw await explain(kubectl, name, pod, signal);
    return phase === 'Running';
  };
  if (await poll(isRunning, START_TIMEOUT_MS, signal)) return pod;
  throw await explain(kubectl, name, pod, signal);
}

/** That says nothing about the volume, so `--lost` would be the wrong advice. */
function refuseFullNode(pod: JsonObject | undefined): void {
  if (!textOf(partOf(pod, 'status', 'reason')).startsWith('OutOf')) return;
  const node = textOf(partOf(pod, 'spec', 'nodeName'));
  throw refused(
    `the node ${node} has no room for a helper pod: ${textOf(partOf(pod, 'status', 'message'))}`,
    'move another pod off that node',
  );
}

function refuseFailedContainer(container: Json): void {
  const reason = findStartError(container) ?? findFailedExit(container);
  if (reason === undefined) return;
  if (partOf(container, 'name') !== 'etcd') throw new UnfitImage(reason);
  throw refused(
    `a helper pod cannot run the image ${textOf(partOf(container, 'image'))}: ${reason}`,
    'the etcd pods need this image too: correct it in the StatefulSet',
  );
}

/** For a missing command, containerd reports an exit, and CRI-O an error of the creation. */
function findFailedExit(container: Json): string | undefined {
  const waiting = partOf(container, 'state', 'waiting');
  if (partOf(waiting, 'reason') === 'CreateContainerError') return textOf(partOf(waiting, 'message'));
  const terminated = partOf(container, 'state', 'terminated');
  const exitCode = Number(partOf(terminated, 'exitCode') ?? 0);
  return exitCode === 0 ? undefined : textOf(partOf(terminated, 'message')) || `it exits with code ${exitCode}`;
}

async function explain(kubectl: Kubectl, name: string, pod: JsonObject | undefined, signal: AbortSignal): Promise<MountError> {
  const selector = `--field-selector=involvedObject.name=${name},type=Warning`;
  const events = await kubectl.get(['events', selector], signal).catch(() => []);
  const reason = conditionOf(pod, 'PodScheduled', 'message') || textOf(partOf(pod, 'status', 'message') ?? events.at(-1)?.['message']);
  return new MountError('timeout', `the helper pod ${name} does not start (${reason || 'its node does not report'})`);
}
