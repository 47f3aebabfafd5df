/** Builds the manifest of a helper pod from that of a restore Job, so it has the same identity, stores and keys. Pure. */
import { isObject, listOf, objectsOf } from '../../kubernetes/json.ts';
import type { NodeAffinity, ObjectMeta, PodSpec } from '../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { temporaryResourcesOf, type Sizing } from '../../platform/statefulset/pod-resources.ts';
import { jobOf } from '../../restore/plan/statefulset/job-manifest.ts';
import { etcdAccessOf } from '../../restore/plan/statefulset/jobs.ts';
import type { JobInput, PodMember } from '../../restore/plan/statefulset/types.ts';
import { HELPER_DIRECTORY, HELPER_VARIABLE } from './protocol.ts';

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

export interface HelperParts extends Placement, Sizing {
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

export function helperManifestOf(input: HelperInput, parts: HelperParts): JsonObject {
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
