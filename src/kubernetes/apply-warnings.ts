/** Finds what goes wrong when the manifest of an object is applied, although the manifest is valid. */
import { command } from '../util/quote.ts';
import { isUninstallingRelease } from './helm.ts';
import { objectOrEmpty, objectsOf, partOf, textOf } from './json.ts';
import type { Instruction } from './manifest-draft.ts';
import type { KubernetesObject, PodSpec } from './objects.ts';
import { isFinishedOperation, isRestoreRequest } from './operations.ts';
import { isBuiltInGroup } from './resources.ts';
import type { StoredObject } from './types.ts';

export function applyWarningsOf(object: StoredObject): Instruction[] {
  return [repeatedOperation(object), unmanagedSealedSecret(object), uninstallingRelease(object), duplicateListKey(object)].filter(
    (each) => each !== undefined,
  );
}

function repeatedOperation(object: StoredObject): Instruction | undefined {
  if (isFinishedOperation(object)) return { sentence: 'this request had finished; if you apply it, its operator may run it again' };
  if (isRestoreRequest(object)) return { sentence: 'if you apply this restore request, its operator may run it, and overwrite data' };
  return undefined;
}

const SEALED_MANAGED = 'sealedsecrets.bitnami.com/managed';
const SEALED_PATCH = 'sealedsecrets.bitnami.com/patch';

/** The controller updates only a Secret that it owns, or one with either annotation. */
function unmanagedSealedSecret({ kind, name, namespace, data }: StoredObject): Instruction | undefined {
  const { metadata }: KubernetesObject = data;
  const annotations = objectOrEmpty(metadata?.annotations);
  const isSealed = kind === 'Secret' && objectsOf(metadata?.ownerReferences).some((owner) => owner.kind === 'SealedSecret');
  if (!isSealed || annotations[SEALED_MANAGED] === 'true' || annotations[SEALED_PATCH] === 'true') return undefined;
  return {
    sentence: 'Sealed Secrets does not update a Secret that has lost its owner. After you apply it, let the controller adopt it',
    command: command('kubectl', 'annotate', 'secret', name, '-n', namespace, `${SEALED_MANAGED}=true`),
  };
}

function uninstallingRelease(object: StoredObject): Instruction | undefined {
  const { kind, namespace, data } = object;
  if (kind !== 'Secret' || !isUninstallingRelease(object)) return undefined;
  const { metadata }: KubernetesObject = data;
  const { name, version } = objectOrEmpty(metadata?.labels);
  return {
    sentence: 'Helm had begun to uninstall this release, and refuses to upgrade it. After you apply it, mark it as deployed again',
    command: command('helm', 'rollback', textOf(name), textOf(version), '-n', namespace, '--no-hooks'),
  };
}

const POD_SPEC_PATHS = [
  ['spec'],
  ['spec', 'template', 'spec'],
  ['spec', 'jobTemplate', 'spec', 'template', 'spec'],
  ['template', 'spec'],
] as const;

/** Server-side apply identifies the items of these lists by a key. The API server's validation does not require it to be unique. */
function duplicateListKey({ apiVersion, data }: StoredObject): Instruction | undefined {
  if (!isBuiltInGroup(apiVersion)) return undefined;
  const lists = POD_SPEC_PATHS.flatMap((path) => listKeysOf(objectOrEmpty(partOf(data, ...path))));
  const duplicated = lists.find(({ keys }) => new Set(keys).size < keys.length);
  if (duplicated === undefined) return undefined;
  return { sentence: `server-side apply rejects a duplicate ${duplicated.item}; pipe the manifests into \`kubectl create -f -\` instead` };
}

function listKeysOf(spec: PodSpec): { readonly item: string; readonly keys: readonly string[] }[] {
  const containers = [...objectsOf(spec.initContainers), ...objectsOf(spec.containers)];
  return [
    ...containers.flatMap(({ env, ports }) => [
      { item: 'environment variable', keys: objectsOf(env).map(({ name }) => textOf(name)) },
      {
        item: 'port',
        keys: objectsOf(ports).map(({ containerPort, protocol }) => `${Number(containerPort)}/${textOf(protocol) || 'TCP'}`),
      },
    ]),
    { item: 'image pull secret', keys: objectsOf(spec.imagePullSecrets).map(({ name }) => textOf(name)) },
    { item: 'host alias', keys: objectsOf(spec.hostAliases).map(({ ip }) => textOf(ip)) },
  ];
}
