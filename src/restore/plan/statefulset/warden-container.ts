/** Finds an etcd-warden container in the manifests: an etcd sidecar, or a container of another workload in the same namespace. */
import { basename } from 'node:path/posix';
import { isObject, listOf, objectsOf, textOf } from '../../../kubernetes/json.ts';
import type { Container, CronJob, KubernetesObject, PodSpec, PodTemplateSpec, StatefulSet } from '../../../kubernetes/objects.ts';
import { DEFAULT_FILE } from '../../../config/load/default-file.ts';
import { type EtcdStatefulSet, imageOf } from '../../../platform/statefulset/read.ts';
import type { WardenContainer } from './types.ts';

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
