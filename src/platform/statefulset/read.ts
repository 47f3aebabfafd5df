/** Reads how a StatefulSet runs etcd: the settings and volumes of each pod. */
import { basename } from 'node:path/posix';
import { usageError } from '../../errors.ts';
import { listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap, Container, KubernetesObject, PodSpec, StatefulSet } from '../../kubernetes/objects.ts';
import { givenSettings, settingOf } from '../settings.ts';
import { type Variables, variablesOf, withReferences } from './environment.ts';
import { argumentsIn, etcdArgsInScript, isEtcd } from './script.ts';
import { unknown, unknownIn } from './unknown-values.ts';

export interface EtcdStatefulSet {
  /** Undefined if the manifest has no namespace, as in manifests that Helm renders. */
  readonly namespace: string | undefined;
  readonly name: string;
  readonly object: StatefulSet;
  readonly podSpec: PodSpec;
  readonly container: Container;
  /** This is 0 after a scale-down. */
  readonly replicas: number;
  readonly firstOrdinal: number;
  /** The etcd release, if the image tag shows it. */
  readonly release: string | undefined;
  readonly isBitnami: boolean;
  /** The ConfigMaps of the same namespace that came with the manifest. */
  readonly configMaps: readonly ConfigMap[];
}

/** The configuration of one pod. Values can have unknown parts: see {@link unknownIn}. */
export interface EtcdPod {
  readonly name: string;
  readonly ordinal: string;
  /** Returns undefined for a setting that is not passed to etcd. */
  setting(flag: string): string | undefined;
  readonly mounts: readonly PodVolumeMount[];
}

export interface PodVolumeMount {
  readonly volume: string;
  readonly path: string;
  readonly subPath: string | undefined;
  /** Undefined unless the volume is a PVC. */
  readonly claim: string | undefined;
  /** The volume type, such as `emptyDir`. */
  readonly kind: string;
}

/** @throws WardenError `usage` unless exactly one StatefulSet runs etcd */
export function findEtcdStatefulSet(objects: readonly KubernetesObject[]): EtcdStatefulSet {
  const sets: StatefulSet[] = objects.filter(({ kind }) => kind === 'StatefulSet');
  const found = sets.flatMap((object) => {
    const container = etcdContainerOf(object);
    return container === undefined ? [] : [{ object, container }];
  });
  const [first, another] = found;
  if (first === undefined)
    throw usageError(
      sets.length === 0
        ? `the manifest contains no StatefulSet, only ${kindsText(objects)}`
        : `no container of the StatefulSet ${sets.map(nameOf).join(', ')} runs etcd`,
      'pass the etcd StatefulSet: kubectl get statefulset NAME -n NAMESPACE -o yaml',
    );
  if (another !== undefined)
    throw usageError(
      `several StatefulSets in the manifest run etcd: ${found.map(({ object }) => nameOf(object)).join(', ')}`,
      'pass only the StatefulSet to restore',
    );
  const { object, container } = first;
  const podSpec = object.spec?.template?.spec ?? {};
  const replicas = object.spec?.replicas;
  const start = object.spec?.ordinals?.start;
  const namespace = textOf(object.metadata?.namespace) || undefined;
  return {
    namespace,
    name: nameOf(object),
    object,
    podSpec,
    container,
    replicas: typeof replicas === 'number' ? replicas : 1,
    firstOrdinal: typeof start === 'number' ? start : 0,
    release: /^v?(3\.\d+(?:\.\d+)?)(?![\d.])/.exec(imageOf(textOf(container.image)).tag)?.[1],
    isBitnami: listOf(container.env).some((entry) => entry?.name === 'ETCD_ON_K8S'),
    configMaps: objects.filter((each) => each.kind === 'ConfigMap' && (each.metadata?.namespace ?? namespace) === namespace),
  };
}

/** Returns `NAMESPACE/NAME`. */
export function unitOf({ namespace = '', name }: Pick<EtcdStatefulSet, 'namespace' | 'name'>): string {
  return `${namespace}/${name}`;
}

/** @param ordinal a number or a placeholder */
export function podOf(found: EtcdStatefulSet, ordinal: string): EtcdPod {
  const { container, namespace, object, configMaps } = found;
  const name = `${found.name}-${ordinal}`;
  const variables = variablesOf(container, { pod: name, ordinal, namespace, template: object.spec?.template, configMaps });
  const assignments = [...variables].map(([variable, value]) => `${variable}=${value}`);
  const settings = givenSettings(etcdArgsOf(container, variables, name), assignments);
  return {
    name,
    ordinal,
    setting: (flag) => settingOf({ settings }, flag),
    mounts: mountsOf(found, name, variables),
  };
}

/** Mirrors add a prefix, as in `mirrored-coreos-etcd`, and older images name their architecture. */
const ETCD_IMAGE = /(?:^|-)etcd(?:-(?:amd64|arm64|ppc64le|s390x))?$/;

/** The etcd image has an entrypoint, so the container often has neither a command nor arguments. */
function etcdContainerOf(object: StatefulSet): Container | undefined {
  const containers = objectsOf(object.spec?.template?.spec?.containers);
  const runs = (container: Container): boolean => {
    const argv = [...listOf(container.command), ...listOf(container.args)].map(textOf);
    if (argv.some((arg) => isEtcd(arg) || /(?:^|[\s/])etcd\s+-/.test(arg))) return true;
    return ETCD_IMAGE.test(imageOf(textOf(container.image)).name) && !argv.some((arg) => /etcd-warden|etcdctl|sleep/.test(arg));
  };
  return containers.find((container) => container.name === 'etcd' && runs(container)) ?? containers.find(runs);
}

function etcdArgsOf(container: Container, variables: Variables, pod: string): readonly string[] {
  const command = listOf(container.command).map((arg) => withReferences(textOf(arg), variables));
  const args = listOf(container.args).map((arg) => withReferences(textOf(arg), variables));
  const argv = [...command, ...args];
  const shell = argv.findIndex((arg) => /^(?:ba|da|a|k|z)?sh$/.test(basename(arg)));
  const flag = shell < 0 ? -1 : argv.findIndex((arg, index) => index > shell && /^-[a-z]*c$/i.test(arg));
  // The container runtime sets HOSTNAME, so Kubernetes cannot expand it.
  if (flag >= 0) return etcdArgsInScript(argv[flag + 1] ?? '', new Map([['HOSTNAME', pod], ...variables])) ?? [];
  // Without a command, the arguments go to the entrypoint of the image.
  return command.length === 0 && args[0]?.startsWith('-') === true ? args : (argumentsIn(argv) ?? (command.length === 0 ? args : []));
}

function mountsOf({ object, podSpec, container }: EtcdStatefulSet, pod: string, variables: Variables): PodVolumeMount[] {
  const templates = listOf(object.spec?.volumeClaimTemplates).map(nameOf);
  return objectsOf(container.volumeMounts).map((mount) => {
    const volume = textOf(mount.name);
    const source = objectsOf(podSpec.volumes).find((each) => each.name === volume);
    const claimed = templates.includes(volume) ? `${volume}-${pod}` : textOf(source?.persistentVolumeClaim?.claimName);
    const subPath = textOf(mount.subPath) || withReferences(textOf(mount.subPathExpr), variables);
    return {
      volume,
      path: textOf(mount.mountPath).replace(/(?<=.)\/+$/, ''),
      subPath: subPath || undefined,
      claim: claimed || undefined,
      kind: Object.keys(source ?? {}).find((key) => key !== 'name') ?? 'volume',
    };
  });
}

function nameOf(object: KubernetesObject | null): string {
  return textOf(object?.metadata?.name);
}

function kindsText(objects: readonly KubernetesObject[]): string {
  return [...new Set(objects.map(({ kind }) => textOf(kind)))].slice(0, 5).join(', ');
}

/**
 * @param remedy a hint with the flag that supplies the value instead
 * @throws WardenError `usage` if the setting is missing or unknown
 */
export function requireSetting(pod: EtcdPod, flag: string, remedy: string): string {
  const value = pod.setting(flag) ?? unknown(`--${flag}, which the pod does not set`);
  const gap = unknownIn(value);
  if (gap === undefined) return value;
  throw usageError(`cannot determine the ${flag} of ${pod.name} from the manifest: it depends on ${gap}`, remedy);
}

// Parses container image references: `[REGISTRY[:PORT]/][PATH/]NAME[:TAG][@DIGEST]`.

export function imageOf(reference: string): { readonly name: string; readonly tag: string } {
  const [repository = ''] = reference.trim().split('@');
  const [name = '', tag = ''] = repository.slice(repository.lastIndexOf('/') + 1).split(':');
  return { name, tag };
}
