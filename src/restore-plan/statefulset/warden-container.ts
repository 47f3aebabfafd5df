/** Finds an etcd-warden container in the manifests: an etcd sidecar, or a container of another workload in the same namespace. */
import { basename } from 'node:path/posix';
import { isObject, listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { imageOf } from '../../platform/statefulset/image.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import type { WardenContainer } from './types.ts';

/** The paths to the pod in a StatefulSet or Deployment, in a CronJob, and in a Pod. */
const PODS = [['spec', 'template'], ['spec', 'jobTemplate', 'spec', 'template'], []];

export function findWardenContainer(objects: readonly JsonObject[], set: EtcdStatefulSet): WardenContainer | undefined {
  const sameNamespace = objects.filter((object) => {
    const namespace = textOf(partOf(object, 'metadata', 'namespace')) || undefined;
    return namespace === undefined || set.namespace === undefined || namespace === set.namespace;
  });
  const found = [set.object, ...sameNamespace.filter((object) => object !== set.object)].flatMap((object): WardenContainer[] => {
    const pod = PODS.map((path) => partOf(object, ...path)).find((each) => Array.isArray(partOf(each, 'spec', 'containers')));
    const podSpec = partOf(pod, 'spec');
    if (!isObject(podSpec)) return [];
    const container = listOf(podSpec['containers']).filter(isObject).find(isWarden);
    if (container === undefined) return [];
    return [
      {
        workload: workloadOf(object),
        container,
        podSpec,
        podMetadata: partOf(pod, 'metadata'),
        image: textOf(container['image']),
        config: configOf(container),
        isSidecar: object === set.object,
      },
    ];
  });
  return found[0];
}

/**
 * Returns the environment variables whose secret values are inline in the manifest, and therefore in the Job manifests.
 * File paths are not secrets.
 */
export function inlineSecretNames({ container }: WardenContainer): string[] {
  return listOf(container['env']).flatMap((entry) => {
    const [name, value] = [textOf(partOf(entry, 'name')), textOf(partOf(entry, 'value'))];
    const isNamed = /(?:secret|password|token|key|connection_string)$/i.test(name) && value !== '' && !value.startsWith('/');
    return isNamed || /:\/\/[^/\s]*:[^/\s]*@/.test(value) ? [name] : [];
  });
}

function workloadOf(object: JsonObject): string {
  return `${textOf(object['kind']).toLowerCase()}/${textOf(partOf(object, 'metadata', 'name'))}`;
}

function isWarden(container: JsonObject): boolean {
  const image = imageOf(textOf(container['image'])).name;
  return container['name'] === 'etcd-warden' || image === 'etcd-warden' || argvOf(container).some((arg) => basename(arg) === 'etcd-warden');
}

function argvOf(container: JsonObject): string[] {
  return [...listOf(container['command']), ...listOf(container['args'])].map(textOf);
}

function configOf(container: JsonObject): string {
  const argv = argvOf(container);
  const variable = listOf(container['env']).find((entry) => partOf(entry, 'name') === 'ETCD_WARDEN_CONFIG');
  const joined = argv.find((arg) => arg.startsWith('--config='))?.slice('--config='.length);
  const at = argv.indexOf('--config');
  return joined ?? (at < 0 ? undefined : argv[at + 1]) ?? (textOf(partOf(variable, 'value')) || DEFAULT_FILE);
}
