/**
 * Builds the Jobs of a StatefulSet plan. Each Job runs with the privileges of the etcd pods, so that it passes the same
 * admission checks in the namespace and its files belong to the same user. The volume determines the node, so
 * tolerations are the only scheduling constraints that are copied.
 */
import { isDeepStrictEqual } from 'node:util';
import { ERRORS, usageError } from '../../../errors.ts';
import { isObject, listOf, objectsOf, textOf } from '../../../kubernetes/json.ts';
import type { Job, SecurityContext, VolumeMount } from '../../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../../kubernetes/types.ts';
import { shortYamlOf } from '../../../kubernetes/yaml.ts';
import { DATA_DIR_VARIABLE, INITIAL_CLUSTER_VARIABLE } from '../../../platform/sidecar.ts';
import type { PodVolumeMount } from '../../../platform/statefulset/read.ts';
import type { Command } from '../../../step.ts';
import { described, enclosed, loop, or, pipe, sequence } from '../../../util/script.ts';
import { type JobInput, ORDINAL, type PodMember } from './types.ts';

/** Labels the Jobs and their pods. No etcd Service may select them. */
export const JOB_LABEL = 'etcd-warden/restore';
/** Where the Jobs mount the Secrets that the plan references or creates. */
export const SECRETS_MOUNT_PATH = '/etc/etcd-restore';
const SCRATCH = '/tmp';
/** Exit codes that need an operator, so the Job is not retried: a usage error, no such backup, a missing key, damage or a refusal. */
const PERMANENT_EXIT_CODES = (['usage', 'nothing-found', 'key-missing', 'verification-failed', 'refused'] as const).map(
  (code) => ERRORS[code].exit,
);
const JOB_TTL_SECONDS = 7 * 86_400;
/**
 * Only a daemon needs the change log segments that are waiting for upload. Their PVC can be on another node, where the
 * Job could not start.
 */
export const CHANGE_LOG_SPOOL_PATH = '/var/lib/etcd-warden-changes';

const INHERITED_POD_FIELDS = ['imagePullSecrets', 'priorityClassName', 'runtimeClassName', 'tolerations', 'hostAliases', 'dnsConfig'];

export interface JobParts {
  readonly name: string;
  /** The arguments for the image's entrypoint. Ignored if `command` is set. */
  readonly args: readonly string[];
  readonly command?: readonly string[] | undefined;
  /** Undefined if the Job needs no etcd volume. */
  readonly member: PodMember | undefined;
  /** Whether to mount the configuration, the Secrets and the certificates. */
  readonly reads: boolean;
  /** The pod on whose node the Job runs, because only that node can mount the volume. */
  readonly sameNodeAs?: string;
  readonly retries: number;
  /** Paths in the etcd pods that the Job's volumes must provide. */
  readonly paths?: readonly string[];
  /** The Secret projection that holds the etcd password. */
  readonly password?: JsonObject | undefined;
  /** An init container, which gets the same volumes. */
  readonly initContainer?: { readonly name: string; readonly command: readonly string[] } | undefined;
}

export function jobOf(input: JobInput, parts: JobParts): Job {
  const { set, warden } = input;
  const label = { [JOB_LABEL]: set.name.slice(0, 63) };
  const volumes = new Map<string, JsonObject>();
  const mounts = volumeMounts(input, parts, volumes);
  const source = parts.reads ? warden : undefined;
  const podSpec = {
    ...set.podSpec,
    ...pickNonEmpty(source?.podSpec, ['serviceAccountName', 'imagePullSecrets', 'hostAliases', 'dnsConfig']),
  };
  const imageFields = { image: input.image, ...pickNonEmpty(warden?.container, ['imagePullPolicy']) };
  const containerFields = { securityContext: containerSecurity(input), resources: resourcesOf(input), volumeMounts: mounts };
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: parts.name, ...(set.namespace === undefined ? {} : { namespace: set.namespace }), labels: label },
    spec: {
      backoffLimit: parts.retries,
      podFailurePolicy: { rules: [{ action: 'FailJob', onExitCodes: { operator: 'In', values: PERMANENT_EXIT_CODES } }] },
      ttlSecondsAfterFinished: JOB_TTL_SECONDS,
      template: {
        metadata: podMetadata(input, parts, label),
        spec: {
          restartPolicy: 'Never',
          ...pickNonEmpty(podSpec, ['serviceAccountName']),
          automountServiceAccountToken: false,
          enableServiceLinks: false,
          ...pickNonEmpty(podSpec, INHERITED_POD_FIELDS),
          ...(parts.sameNodeAs === undefined ? {} : { affinity: sameNodeAffinity(parts.sameNodeAs) }),
          ...pickNonEmpty({ securityContext: withoutEmptyFields(podSpec.securityContext) }, ['securityContext']),
          ...(parts.initContainer === undefined
            ? {}
            : {
                initContainers: [
                  { name: parts.initContainer.name, ...imageFields, command: parts.initContainer.command, ...containerFields },
                ],
              }),
          containers: [
            {
              name: 'etcd-warden',
              ...imageFields,
              ...(parts.command === undefined ? { args: parts.args } : { command: parts.command }),
              ...environmentOf(input, parts),
              ...containerFields,
            },
          ],
          volumes: [...volumes].map(([name, volume]) => ({ name, ...volume })),
        },
      },
    },
  };
}

/** Azure Workload Identity, kube2iam and kiam give an identity only to pods with these labels or annotations. */
export const IDENTITY = /^(?:azure\.workload\.identity|iam\.amazonaws\.com)\//;
/** The network policies of Bitnami's charts admit pods with the label `NAME-client`. */
const CLIENT = /-client$/;

/** Other labels are not copied, because a Service could select them. */
function podMetadata({ set, warden, azureIdentity }: JobInput, { reads }: JobParts, label: JsonObject): JsonObject {
  const pods = reads ? [set.object.spec?.template?.metadata, warden?.podMetadata] : [];
  const copied = (kind: 'labels' | 'annotations', ...patterns: readonly RegExp[]): JsonObject => {
    const entries = pods.map((pod) => pod?.[kind]).flatMap((each) => (isObject(each) ? Object.entries(each) : []));
    return Object.fromEntries(entries.filter(([name]) => patterns.some((pattern) => pattern.test(name))));
  };
  const labels = {
    ...label,
    ...copied('labels', IDENTITY, CLIENT),
    ...(reads && azureIdentity === true ? { 'azure.workload.identity/use': 'true' } : {}),
    ...(reads && set.isBitnami ? { [`${set.name}-client`]: 'true' } : {}),
    // With a sidecar proxy, the Job would never complete.
    'sidecar.istio.io/inject': 'false',
  };
  return { labels, ...pickNonEmpty({ annotations: copied('annotations', IDENTITY) }, ['annotations']) };
}

/**
 * The files of a Secret belong to root, and to the pod's `fsGroup`. Without that group, only their mode lets another
 * user read them. Setting `fsGroup` instead would change the owner of all files on the etcd volume.
 */
function readableBy(input: JobInput, volume: JsonObject): JsonObject {
  const pod = input.set.podSpec.securityContext;
  const user = containerSecurity(input).runAsUser ?? pod?.runAsUser;
  const kind = ['secret', 'configMap', 'projected'].find((each) => isObject(volume[each]));
  if (kind === undefined || user === 0 || typeof pod?.fsGroup === 'number') return volume;
  return { [kind]: { ...(withoutModes(volume[kind]!) as JsonObject), defaultMode: 0o444 } };
}

function withoutModes(value: Json): Json {
  if (Array.isArray(value)) return listOf(value).map(withoutModes);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).flatMap(([name, each]) => (name === 'mode' ? [] : [[name, withoutModes(each)]])));
}

function sameNodeAffinity(pod: string): JsonObject {
  const labelSelector = { matchLabels: { 'statefulset.kubernetes.io/pod-name': pod } };
  return {
    podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'kubernetes.io/hostname', labelSelector }] },
  };
}

/** Returns the named fields that are not empty. Charts render many empty fields. */
function pickNonEmpty(object: JsonObject | null | undefined, names: readonly string[]): JsonObject {
  return Object.fromEntries(
    names.flatMap((name) => {
      const value = object?.[name];
      const isEmpty =
        value === undefined || value === null || value === '' || (typeof value === 'object' && Object.keys(value).length === 0);
      return isEmpty ? [] : [[name, value]];
    }),
  );
}

function withoutEmptyFields(object: Json | undefined): JsonObject {
  return isObject(object) ? pickNonEmpty(object, Object.keys(object)) : {};
}

/** @throws WardenError `usage` if only the etcd image defines the user */
function containerSecurity({ set, owner }: JobInput): SecurityContext {
  const context = withoutEmptyFields(set.container.securityContext);
  if (owner !== undefined) return { ...context, runAsUser: owner.uid, runAsGroup: owner.gid };
  const configured = (name: 'runAsUser' | 'runAsNonRoot'): Json | undefined => context[name] ?? set.podSpec.securityContext?.[name];
  if (configured('runAsUser') !== undefined) return context;
  // The etcd images run as root, but the etcd-warden image does not.
  if (configured('runAsNonRoot') !== true) return { ...context, runAsUser: 0 };
  throw usageError(
    `the StatefulSet ${set.name} has runAsNonRoot, but no runAsUser: only its image defines which user owns the files`,
    'specify the numeric user and group IDs: --owner 1001:1001',
  );
}

/** A restore needs less than 256 MiB, regardless of the database size. */
function resourcesOf({ set, warden }: JobInput): JsonObject {
  if (warden !== undefined && isObject(warden.container.resources)) return warden.container.resources;
  const cpu = (kind: 'requests' | 'limits'): JsonObject => pickNonEmpty(set.container.resources?.[kind], ['cpu']);
  return { requests: { ...cpu('requests'), memory: '256Mi' }, limits: { ...cpu('limits'), memory: '512Mi' } };
}

function environmentOf({ warden, secret }: JobInput, { reads }: JobParts): JsonObject {
  if (!reads) return {};
  const omitted = [DATA_DIR_VARIABLE, INITIAL_CLUSTER_VARIABLE, ...(secret === undefined ? [] : ['CREDENTIALS_DIRECTORY'])];
  const given = listOf(warden?.container.env).filter((entry) => !omitted.includes(textOf(entry?.name)));
  const env = [...given, ...(secret === undefined ? [] : [{ name: 'CREDENTIALS_DIRECTORY', value: SECRETS_MOUNT_PATH }])];
  return { ...(env.length === 0 ? {} : { env }), ...pickNonEmpty(warden?.container, ['envFrom']) };
}

/** @param volumes receives the volumes that the mounts need */
function volumeMounts(input: JobInput, parts: JobParts, volumes: Map<string, JsonObject>): VolumeMount[] {
  const { set, warden } = input;
  const mounts: VolumeMount[] = [];
  const add = (mount: VolumeMount, volume: JsonObject): void => {
    if (mounts.some(({ mountPath }) => mountPath === mount.mountPath)) return;
    const readable = readableBy(input, volume);
    // The etcd pods and the etcd-warden pods can use the same name for different volumes.
    const given = textOf(mount.name);
    const name = volumes.has(given) && !isDeepStrictEqual(volumes.get(given), readable) ? `restore-volume-${mounts.length}` : given;
    mounts.push({ ...mount, name });
    volumes.set(name, readable);
  };
  for (const { volume, path, subPath, claim } of parts.member?.mounts ?? [])
    add({ name: volume, mountPath: path, ...(subPath === undefined ? {} : { subPath }) }, { persistentVolumeClaim: { claimName: claim! } });
  if (parts.reads) {
    for (const mount of objectsOf(warden?.container.volumeMounts)) {
      const volume = listOf(warden?.podSpec.volumes).find((each) => each?.name === mount.name);
      if (isObject(volume) && mount.mountPath !== CHANGE_LOG_SPOOL_PATH) add(mount, withoutName(volume));
    }
    for (const { volume, path } of certificateMounts(input, parts.paths ?? [])) {
      const source = listOf(set.podSpec.volumes).find((each) => each?.name === volume);
      if (isObject(source)) add({ name: volume, mountPath: path, readOnly: true }, withoutName(source));
    }
    const sources = secretSources(input, parts.password);
    if (sources.length > 0)
      add({ name: 'restore-files', mountPath: SECRETS_MOUNT_PATH, readOnly: true }, { projected: { defaultMode: 0o440, sources } });
  }
  if (!mounts.some(({ mountPath }) => mountPath === SCRATCH)) add({ name: 'restore-scratch', mountPath: SCRATCH }, { emptyDir: {} });
  return mounts;
}

function certificateMounts({ members: [first] }: JobInput, paths: readonly string[]): readonly PodVolumeMount[] {
  return (first?.pod.mounts ?? []).filter((mount) => mount.claim === undefined && paths.some((path) => path.startsWith(`${mount.path}/`)));
}

function secretSources(
  { secret, files, set, filesSecret = restoreSecretName(set.name) }: JobInput,
  password: JsonObject | undefined,
): JsonObject[] {
  return [
    ...(secret === undefined ? [] : [{ secret: { name: secret } }]),
    ...(files.length === 0 ? [] : [{ secret: { name: filesSecret } }]),
    ...(password === undefined ? [] : [{ secret: password }]),
  ];
}

export function restoreSecretName(set: string): string {
  return `${set}-restore`;
}

function withoutName({ name: _name, ...volume }: JsonObject): JsonObject {
  return volume;
}

// Builds the commands that create Jobs. Their YAML can be pasted with any indentation.

/** `replace --force` also replaces a failed Job. */
const CREATE = 'kubectl replace --force -f -';

/**
 * @param manifests one manifest for each ordinal
 * @param pattern the same manifest, with {@link ORDINAL} as the ordinal
 * @param filter builds a command through which the manifest of an ordinal is piped
 * @returns a single command if the manifests differ only by ordinal, otherwise one command for each
 */
export function createCommands(
  manifests: ReadonlyMap<string, JsonObject>,
  pattern: JsonObject | undefined,
  filter?: (ordinal: string) => Command,
): Command[] {
  const create = (ordinal: string): Command[] => (filter === undefined ? [CREATE] : [filter(ordinal), CREATE]);
  const texts = new Map([...manifests].map(([ordinal, manifest]) => [ordinal, shortYamlOf(manifest)]));
  const common = pattern && shortYamlOf(pattern);
  if (common === undefined || [...texts].some(([ordinal, text]) => text !== common.replaceAll(ORDINAL, ordinal)))
    return [...texts].map(([ordinal, text]) => described('Create the Job.', pipe(`printf %s ${quoted(text)}`, ...create(ordinal))));
  const createOne = pipe(`printf %s ${quoted(common)}`, `sed "s/${ORDINAL}/$n/g"`, ...create('$n'));
  return [described('Create one Job for each volume.', loop(`for n in ${[...texts.keys()].join(' ')}`, [createOne]))];
}

/** Starts on a new line, so that all lines get the same indentation when pasted and the YAML stays valid. */
function quoted(text: string): string {
  return `'\n${text.replaceAll("'", `'\\''`)}'`;
}

/**
 * Builds a command that shows the Jobs every few seconds until all have finished, for at most an hour, and fails unless
 * all are complete. It fails immediately if a Job was not created.
 * @param kubectl builds a kubectl command for the namespace
 * @param then runs after the polling and before the final check
 */
export function waitCommand(
  names: readonly string[],
  kubectl: (...args: readonly string[]) => string,
  then: readonly Command[] = [],
): Command {
  const finishedCount = pipe(kubectl('get', ...names, '-o', 'jsonpath={..conditions[*].type}'), "grep -owE 'Complete|Failed'", 'wc -l');
  const poll = loop('for i in $(seq 720)', [
    or(kubectl('get', ...names), 'break'),
    or(enclosed('[ "$(', finishedCount, `)" -lt ${names.length} ]`), 'break'),
    'sleep 5',
  ]);
  const check = kubectl('wait', '--for=condition=complete', ...names, '--timeout=5s');
  return described('Wait up to an hour, and fail unless each Job is complete.', sequence([poll, ...then, check]));
}

export function nameOfJob(manifest: Job): string {
  return `job/${textOf(manifest.metadata?.name)}`;
}
