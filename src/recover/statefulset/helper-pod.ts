/** Creates one helper pod, and waits until it runs. */
import { asError, refused, WardenError } from '../../errors.ts';
import { isObject, listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ContainerStatus, Event, NodeAffinity, ObjectMeta, Pod, PodSpec } from '../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { temporaryResourcesOf, type Kubectl, type Sizing } from '../../platform/statefulset/kubectl.ts';
import { jobOf } from '../../restore/plan/statefulset/job-manifest.ts';
import { etcdAccessOf } from '../../restore/plan/statefulset/jobs.ts';
import type { JobInput, PodMember } from '../../restore/plan/statefulset/types.ts';
import { conditionOf, findStartError } from './pod-state.ts';
import { waitUntil } from './pods.ts';
import { HELPER_DIRECTORY, HELPER_VARIABLE } from './protocol.ts';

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

// Builds the manifest of a helper pod from that of a restore Job, so it has the same identity, stores and keys. Pure.

/** Its value is the StatefulSet. */
export const HELPER_LABEL = 'etcd-warden/recover';
const VOLUME_LABEL = 'etcd-warden/recover-volume';
const BUSYBOX = '/bin/busybox';
const TOOLS = `${HELPER_DIRECTORY}/tools`;
/** The pod of a command that was killed releases its volume after this time. */
const LIFETIME_SECONDS = 6 * 3_600;
/** Stands in for the user of etcd's image until that is known. */
const NON_ROOT = { uid: 65_532, gid: 65_532 };

/** `own`: it has etcd-warden. The program is sent into the others. */
export interface HelperImage {
  readonly kind: 'own' | 'etcd' | 'base';
  readonly name: string;
}

export interface Placement {
  /** The node of the member's pod, which alone can mount its volume. */
  readonly node: string | undefined;
  /** The helper is the first pod of the PVC, and so decides where its volume is created. */
  readonly isNewVolume?: boolean;
}

interface HelperParts extends Placement, Sizing {
  readonly name: string;
  readonly image: HelperImage;
  /** Undefined for a pod without a volume. */
  readonly member: PodMember | undefined;
  /** The value of `kubernetes.io/arch` on the nodes that can run the program. Undefined if all can. */
  readonly architecture: string | undefined;
}

export type HelperInput = Omit<JobInput, 'image'>;

/** The official etcd images have neither a shell nor `cp`, so the helper's image lends them. */
interface LentTools {
  readonly install: readonly string[];
  readonly sh: readonly string[];
  readonly cp: readonly string[];
}

const FROM_BUSYBOX: LentTools = {
  install: [BUSYBOX, 'cp', BUSYBOX, HELPER_DIRECTORY],
  sh: [`${HELPER_DIRECTORY}/busybox`, 'sh'],
  cp: [`${HELPER_DIRECTORY}/busybox`, 'cp'],
};

/** The tools of a base image also need its libraries and their loader. */
const COPY_WITH_LIBRARIES = `set -e; mkdir ${TOOLS}
  for tool in /bin/sh /bin/cp; do
    cp -L $tool ${TOOLS}
    for word in $(LD_TRACE_LOADED_OBJECTS=1 $tool); do
      case $word in /*/ld-*) cp -Lf $word ${TOOLS}/loader;; /*) cp -Lf $word ${TOOLS};; esac
    done
  done
  test -x ${TOOLS}/loader`;
const LOADER = [`${TOOLS}/loader`, '--library-path', TOOLS];
const FROM_BASE_IMAGE: LentTools = {
  install: ['/bin/sh', '-c', COPY_WITH_LIBRARIES],
  sh: [...LOADER, `${TOOLS}/sh`],
  cp: [...LOADER, `${TOOLS}/cp`],
};

/** The pod's status then shows `UID GID`. */
const REPORT_USER = `while read -r field id rest; do case $field in Uid:|Gid:) printf '%s ' "$id";; esac; done </proc/self/status >/dev/termination-log`;

/** Whether only etcd's image says as which user it runs. */
export function runsAsImageUser({ set, owner }: HelperInput): boolean {
  return owner === undefined && securitySettingOf(set, 'runAsUser') === undefined;
}

function securitySettingOf(
  { container, podSpec }: HelperInput['set'],
  name: 'runAsUser' | 'runAsGroup' | 'runAsNonRoot',
): Json | undefined {
  return container.securityContext?.[name] ?? podSpec.securityContext?.[name];
}

/** Returns the user of a helper pod while that of etcd's image is unknown. The official images run as root. */
export function assumedOwnerOf({ set }: HelperInput): NonNullable<JobInput['owner']> {
  return securitySettingOf(set, 'runAsNonRoot') === true ? NON_ROOT : { uid: 0, gid: 0 };
}

function helperManifestOf(input: HelperInput, parts: HelperParts): JsonObject {
  const { set } = input;
  const { name, member, node, image } = parts;
  const { metadata, spec } = jobTemplateOf(input, parts);
  const [ofJob = {}] = objectsOf(spec.containers);
  const mount = { name: 'recover', mountPath: HELPER_DIRECTORY };
  const resources = temporaryResourcesOf(ofJob, parts);
  const inEtcdImage = {
    image: set.container.image ?? null,
    imagePullPolicy: set.container.imagePullPolicy ?? null,
    securityContext: (runsAsImageUser(input) ? set.container : ofJob).securityContext ?? null,
    resources,
  };
  const inOtherImage = {
    image: image.name,
    imagePullPolicy: image.kind === 'own' ? (ofJob.imagePullPolicy ?? null) : 'IfNotPresent',
    securityContext: ofJob.securityContext ?? null,
    resources,
  };
  const tools = image.kind === 'own' ? FROM_BUSYBOX : FROM_BASE_IMAGE;
  const initContainers = [
    { name: 'tools', ...inOtherImage, command: tools.install, volumeMounts: [mount] },
    { name: 'etcd', ...inEtcdImage, command: copyEtcdCommandOf(tools), volumeMounts: [mount] },
  ];
  const container = {
    ...ofJob,
    ...(image.kind === 'etcd' ? inEtcdImage : inOtherImage),
    env: [...listOf(ofJob.env), { name: HELPER_VARIABLE, value: '1' }],
    volumeMounts: [...listOf(ofJob.volumeMounts), mount],
  };
  const labels = { ...metadata.labels, [HELPER_LABEL]: set.name, ...(member && { [VOLUME_LABEL]: set.name }) };
  const pullSecrets = [spec, set.podSpec].flatMap((each) => listOf(each.imagePullSecrets));
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { ...metadata, name, labels },
    spec: {
      ...spec,
      ...(node === undefined ? placementOf(input, parts) : { nodeName: node }),
      // With etcd's priority, even a dry run could evict other pods.
      priorityClassName: null,
      imagePullSecrets: [...new Map(pullSecrets.map((each) => [each?.name, each])).values()],
      terminationGracePeriodSeconds: 1,
      ...(member !== undefined && image.kind !== 'etcd' && { initContainers }),
      containers: [container],
      volumes: [...listOf(spec.volumes), { name: mount.name, emptyDir: {} }],
    },
  };
}

function jobTemplateOf(input: HelperInput, { name, member, image }: HelperParts): { metadata: ObjectMeta; spec: PodSpec } {
  const { paths, password } = etcdAccessOf(input);
  const applet = image.kind === 'own' ? [BUSYBOX] : [];
  const sleep = [...applet, 'sleep', LIFETIME_SECONDS].join(' ');
  const command = [...applet, 'sh', '-c', `trap 'exit 0' TERM; ${sleep} & wait $!`];
  // etcd's image keeps its user, so the mounted Secrets must be readable by any.
  const assumed = image.kind === 'etcd' ? NON_ROOT : assumedOwnerOf(input);
  const owner = runsAsImageUser(input) ? assumed : input.owner;
  const job = jobOf({ ...input, owner, image: image.name }, { name, args: [], command, member, reads: true, retries: 0, paths, password });
  const template = job.spec?.template;
  return { metadata: template?.metadata ?? {}, spec: template?.spec ?? {} };
}

/** Without the binary, the screen says that the end of a raft log is lost. */
function copyEtcdCommandOf({ sh, cp }: LentTools): string[] {
  const copy = `${cp.join(' ')} "$(command -v etcd)" ${HELPER_DIRECTORY}/etcd`;
  return [...sh, '-c', `PATH=$PATH:/usr/local/bin; ${REPORT_USER}; ${copy} || true`];
}

/** It is only preferred: a pod on another node reports the cause, but one that is never scheduled would look like a lost volume. */
function withArchitecture(nodeAffinity: NodeAffinity | null, architecture: string | undefined): Json {
  if (architecture === undefined) return nodeAffinity;
  const field = 'preferredDuringSchedulingIgnoredDuringExecution';
  const preference = { matchExpressions: [{ key: 'kubernetes.io/arch', operator: 'In', values: [architecture] }] };
  const terms = [...listOf(nodeAffinity?.[field]), { weight: 100, preference }];
  return { ...(isObject(nodeAffinity) && nodeAffinity), [field]: terms };
}

/** A new volume is created where its first pod runs. The helpers therefore spread as the etcd pods would. */
function placementOf({ set }: HelperInput, { member, architecture }: HelperParts): JsonObject {
  const { nodeSelector = null, affinity, topologySpreadConstraints } = set.podSpec;
  const nodeAffinity = withArchitecture(affinity?.nodeAffinity ?? null, architecture);
  if (member === undefined) return { nodeSelector, affinity: { nodeAffinity } };
  const amongHelpers = (value: Json | undefined = null): Json => {
    if (Array.isArray(value)) return listOf(value).map(amongHelpers);
    if (!isObject(value)) return value;
    if ('topologyKey' in value) return { ...value, labelSelector: { matchLabels: { [VOLUME_LABEL]: set.name } }, matchLabelKeys: null };
    return Object.fromEntries(Object.entries(value).map(([field, each]) => [field, amongHelpers(each)]));
  };
  return {
    nodeSelector,
    affinity: { nodeAffinity, podAntiAffinity: amongHelpers(affinity?.podAntiAffinity) },
    topologySpreadConstraints: amongHelpers(topologySpreadConstraints),
  };
}
