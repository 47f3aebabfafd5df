/** Defines which Jobs a plan needs, what they run, and from which etcd-warden container they take their settings. */
import { basename, dirname } from 'node:path/posix';
import { DEFAULT_FILE } from '../../../config/load/default-file.ts';
import { isObject, listOf, objectsOf, textOf } from '../../../kubernetes/json.ts';
import type { Container, CronJob, KubernetesObject, PodSpec, PodTemplateSpec, StatefulSet } from '../../../kubernetes/objects.ts';
import type { JsonObject } from '../../../kubernetes/types.ts';
import { isTrue } from '../../../platform/settings.ts';
import { type EtcdStatefulSet, imageOf, podOf } from '../../../platform/statefulset/read.ts';
import { unknownIn } from '../../../platform/statefulset/unknown-values.ts';
import { readArgs, restoreArgv } from '../commands.ts';
import type { PlanInput } from '../types.ts';
import { jobOf, SECRETS_MOUNT_PATH } from './job-manifest.ts';
import type { JobInput, PlannedJob, PodMember, StatefulSetInput, WardenContainer } from './types.ts';

export const NODE = '/nodejs/bin/node';
/** A Job can fail because of a node or store failure. */
const RETRIES = 2;
/** `node -e` provides `fs` without an import. */
export const REMOVE_SCRIPT =
  'for (const path of fs.globSync(process.argv.slice(1))) { console.log(path); fs.rmSync(path, { recursive: true }) }';
export const MOVE_ASIDE_SCRIPT = 'const [, path, aside] = process.argv; if (fs.existsSync(path)) fs.renameSync(path, aside)';
export const ROLLBACK_VARIABLE = 'ROLLBACK';

export interface JobPlan {
  readonly input: PlanInput;
  readonly pods: StatefulSetInput;
  /** Used in the Job names. */
  readonly id: string;
}

export function restoreArguments({ input, pods }: JobPlan, { name, dataDir, walDir }: PodMember): readonly string[] {
  const inPod: PlanInput = { ...input, sourceFlags: pods.flags, owner: undefined };
  return [...restoreArgv(inPod, { members: [name], dataDir, walDir, here: true, replace: true }).slice(1), '--platform', 'statefulset'];
}

/** Reads what the restore Jobs will read, with their identity and files. It needs no etcd volume, so etcd can keep running. */
function readJob({ input, pods, id }: JobPlan): JsonObject {
  // The snapshot must not reach the log of the pod.
  const discard = ['/bin/sh', '-c', 'exec "$@" > /dev/null', 'sh'];
  return jobOf(pods, {
    name: `etcd-read-${id}`,
    command: [...discard, NODE, 'bin/etcd-warden', ...readArgs({ ...input, sourceFlags: pods.flags })],
    args: [],
    member: undefined,
    reads: true,
    retries: 0,
  });
}

export function restoreJobName({ id }: JobPlan, ordinal: string): string {
  return `etcd-restore-${id}-${ordinal}`;
}

export function restoreJob(plan: JobPlan, member: PodMember): JsonObject {
  const { pods } = plan;
  return jobOf(pods, {
    name: restoreJobName(plan, member.pod.ordinal),
    args: restoreArguments(plan, member),
    member,
    reads: true,
    retries: RETRIES,
    initContainer: removalLog(pods.set, member.dataDir),
  });
}

/** Runs the line in {@link ROLLBACK_VARIABLE}, which the command that creates the Job adds. */
export function rollbackJob({ pods, id }: JobPlan, member: PodMember): JsonObject {
  const withoutLine = 'echo nothing changed: no log of a restore Job names old data of this volume; exit 1';
  return jobOf(pods, {
    name: `etcd-rollback-${id}-${member.pod.ordinal}`,
    command: ['/bin/sh', '-c', `eval "\${${ROLLBACK_VARIABLE}:-${withoutLine}}"`],
    args: [],
    member,
    reads: false,
    retries: 0,
    initContainer: removalLog(pods.set, member.dataDir),
  });
}

/**
 * Older Bitnami charts remove a pod's member from the cluster when the pod stops, and record that in a file next to the
 * data. A pod that later finds this file deletes its data, even restored data.
 */
function removalLog({ isBitnami, container }: EtcdStatefulSet, dataDir: string): { name: string; command: readonly string[] } | undefined {
  if (!isBitnami || container.lifecycle?.preStop === undefined) return undefined;
  const logFile = `${dirname(dataDir)}/member_removal.log`;
  return { name: 'set-note-aside', command: [NODE, '-e', MOVE_ASIDE_SCRIPT, logFile, `${logFile}.before-restore`] };
}

export function cleanUpJob({ pods, id }: JobPlan, member: PodMember): JsonObject {
  const { dataDir, walDir, pod, mounts } = member;
  // The old data is inside the directory if that is a mount point, and next to it otherwise.
  const old = [dataDir, ...(walDir === undefined ? [] : [walDir])].map((path) =>
    mounts.some((mount) => mount.path === path) ? `${path}/*.before-restore-*` : `${path}.before-restore-*`,
  );
  return jobOf(pods, {
    name: `etcd-clean-${id}-${pod.ordinal}`,
    command: [NODE, '-e', REMOVE_SCRIPT, ...old],
    args: [],
    member,
    reads: false,
    sameNodeAs: pod.name,
    retries: 0,
  });
}

export function checkJob({ pods, id }: JobPlan): JsonObject {
  const { flags, password, paths } = etcdAccessOf(pods);
  const urls = pods.members.flatMap(({ clientUrls }) => clientUrls).join(',');
  return jobOf(pods, {
    name: `etcd-check-${id}`,
    args: ['restore', '--check', urls, ...pods.flags, ...(pods.flags.includes('--config') ? [] : flags)],
    member: undefined,
    reads: true,
    retries: 0,
    paths,
    password,
  });
}

interface Access {
  readonly flags: readonly string[];
  readonly password: JsonObject | undefined;
  /** The certificate paths in the pods. */
  readonly paths: readonly string[];
}

/** Takes the client credentials from the pods: certificates, and in the Bitnami chart the root password. */
export function etcdAccessOf({ set, members, access: given }: Pick<JobInput, 'set' | 'members' | 'access'>): Access {
  const pod = podOf(set, members[0]!.pod.ordinal);
  const knownSetting = (flag: string): string | undefined => {
    const value = pod.setting(flag);
    return value === undefined || value === '' || unknownIn(value) !== undefined ? undefined : value;
  };
  const isTls = members.some(({ clientUrls }) => clientUrls.some((url) => url.startsWith('https:')));
  const files =
    isTls && !isTrue(knownSetting('auto-tls'))
      ? { cacert: knownSetting('trusted-ca-file'), cert: knownSetting('cert-file'), key: knownSetting('key-file') }
      : {};
  const named = Object.entries(files).flatMap(([flag, path]) =>
    path === undefined || given.includes(`--${flag}`) ? [] : [{ flag, path }],
  );
  const unverified = isTls && !given.includes('--cacert') && !named.some(({ flag }) => flag === 'cacert');
  const file = knownSetting('root-password-file');
  const variable = listOf(set.container.env).find((entry) => entry?.name === 'ETCD_ROOT_PASSWORD');
  const secret = variable?.valueFrom?.secretKeyRef;
  const password = isObject(secret) ? { name: secret.name!, items: [{ key: secret.key!, path: 'etcd-password' }] } : undefined;
  const passwordFile = file ?? (password === undefined ? undefined : `${SECRETS_MOUNT_PATH}/etcd-password`);
  return {
    flags: [
      ...given,
      ...named.flatMap(({ flag, path }) => [`--${flag}`, path]),
      ...(unverified ? ['--insecure-skip-tls-verify'] : []),
      ...(passwordFile === undefined || given.includes('--user') ? [] : ['--user', 'root', '--password-file', passwordFile]),
    ],
    password: given.includes('--user') ? undefined : password,
    paths: [...named.map(({ path }) => path), ...(file === undefined ? [] : [file])],
  };
}

export function jobsOf(plan: JobPlan): PlannedJob[] {
  const { members, warden } = plan.pods;
  const each = (step: 'restore' | 'clean-up', manifest: (member: PodMember) => JsonObject): PlannedJob[] =>
    members.map((member) => ({ step, member: member.name, manifest: manifest(member) }));
  const canExec = warden?.isSidecar === true && plan.pods.flags.includes('--config');
  return [
    { step: 'read-backup', member: null, manifest: readJob(plan) },
    ...each('restore', (member) => restoreJob(plan, member)),
    ...(canExec ? [] : [{ step: 'check' as const, member: null, manifest: checkJob(plan) }]),
    ...each('clean-up', (member) => cleanUpJob(plan, member)),
  ];
}

// Finds an etcd-warden container in the manifests: an etcd sidecar, or a container of another workload in the same namespace.

export function findWardenContainer(
  objects: readonly KubernetesObject[],
  set: Pick<EtcdStatefulSet, 'object' | 'namespace'>,
): WardenContainer | undefined {
  const sameNamespace = objects.filter((object) => {
    const namespace = textOf(object.metadata?.namespace) || undefined;
    return namespace === undefined || set.namespace === undefined || namespace === set.namespace;
  });
  const found = [set.object, ...sameNamespace.filter((object) => object !== set.object)].flatMap((object): WardenContainer[] => {
    const pod = podTemplateOf(object);
    const podSpec = pod?.spec;
    if (!isObject(podSpec)) return [];
    const container = objectsOf(podSpec.containers).find(isWarden);
    if (container === undefined) return [];
    if (object !== set.object && isForControlPlane(podSpec)) return [];
    return [
      {
        workload: workloadOf(object),
        container,
        podSpec,
        podMetadata: pod?.metadata,
        image: textOf(container.image),
        config: configOf(container),
        isSidecar: object === set.object,
      },
    ];
  });
  // The chart's Jobs for maintenance alone may have no store.
  return found.find(({ container }) => container.name !== 'maintenance') ?? found[0];
}

/**
 * Returns the environment variables whose secret values are inline in the manifest, and therefore in the Job manifests.
 * File paths are not secrets.
 */
export function inlineSecretNames({ container }: WardenContainer): string[] {
  return listOf(container.env).flatMap((entry) => {
    const [name, value] = [textOf(entry?.name), textOf(entry?.value)];
    const isNamed = /(?:secret|password|token|key|connection_string)$/i.test(name) && value !== '' && !value.startsWith('/');
    return isNamed || /:\/\/[^/\s]*:[^/\s]*@/.test(value) ? [name] : [];
  });
}

/** Finds the pod in a StatefulSet or Deployment, in a CronJob, or in a Pod. */
function podTemplateOf(object: KubernetesObject): PodTemplateSpec | undefined {
  const workload: StatefulSet = object;
  const cronJob: CronJob = object;
  const pod: PodTemplateSpec = object;
  const candidates = [workload.spec?.template, cronJob.spec?.jobTemplate?.spec?.template, pod];
  return candidates.find((each) => Array.isArray(each?.spec?.containers)) ?? undefined;
}

function workloadOf(object: KubernetesObject): string {
  return `${textOf(object.kind).toLowerCase()}/${textOf(object.metadata?.name)}`;
}

/** It mounts the etcd certificates of its node, so its stores have the backups of another etcd. */
function isForControlPlane({ volumes }: PodSpec): boolean {
  return objectsOf(volumes).some(({ hostPath }) => /\/(?:pki|tls)\/etcd(?:\/|$)/.test(textOf(hostPath?.path)));
}

function isWarden(container: Container): boolean {
  const image = imageOf(textOf(container.image)).name;
  return container.name === 'etcd-warden' || image === 'etcd-warden' || argvOf(container).some((arg) => basename(arg) === 'etcd-warden');
}

function argvOf(container: Container): string[] {
  return [...listOf(container.command), ...listOf(container.args)].map(textOf);
}

function configOf(container: Container): string {
  const variable = listOf(container.env).find((entry) => entry?.name === 'ETCD_WARDEN_CONFIG');
  return flagValuesOf(container, '--config')[0] ?? (textOf(variable?.value) || DEFAULT_FILE);
}

/** Reads `--flag value` and `--flag=value` from the container's command line. */
export function flagValuesOf(container: Container, flag: string): string[] {
  return argvOf(container).flatMap((arg, index, argv) => {
    if (arg === flag) return argv[index + 1] ?? [];
    return arg.startsWith(`${flag}=`) ? arg.slice(flag.length + 1) : [];
  });
}
