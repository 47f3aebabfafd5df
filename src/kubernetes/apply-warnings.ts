/** Finds what goes wrong when the manifest of an object is applied, although the manifest is valid. */
import { command } from '../util/quote.ts';
import { objectOrEmpty, objectsOf, partOf, textOf } from './json.ts';
import type { Instruction } from './manifest-draft.ts';
import { isUninstallingRelease, type KubernetesObject, type PodSpec } from './objects.ts';
import { isBuiltInGroup } from './resources.ts';
import type { JsonObject, StoredObject } from './types.ts';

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

// Recognizes custom resources that ask an operator for one operation, such as a restore. Only their status says that it has run.

const COMPLETION_TIME_FIELDS = [
  'completed',
  'completedAt',
  'completionTime',
  'completionTimestamp',
  'endTime',
  'finishedAt',
  'finishTime',
  'stoppedAt',
  'timeCompleted',
];
const STATE_FIELDS = ['state', 'phase', 'status'];
const FINAL_STATE = /^(succeeded|success(ful)?|completed?|finished|done|(partially)?failed|failedvalidation|error|cancell?ed|aborted)$/i;
const LIVE_STATE = /^(running|ready|active|pending|progressing|inprogress)$/i;
/** Stash and KubeStash have `RestoreSession`, Stash `RestoreBatch`, K8ssandra `MedusaRestoreJob`, and Kasten `RestoreAction`. A `RestorePoint` is no request. */
const RESTORE_KIND = /Restore(Session|Batch|Job|Action|Request)?$/;
/** Go writes its zero time, in the year 1, for a time that is not set. */
const TIME = /^[1-9]\d{3}-\d\d-\d\dT/;

/** A final state alone is not enough: long-lived resources report `Succeeded` too. */
export function isFinishedOperation(object: StoredObject): boolean {
  if (isBuiltInGroup(object.apiVersion)) return false;
  const status = objectOrEmpty(object.data['status']);
  const hasCompletionTime = COMPLETION_TIME_FIELDS.some((field) => TIME.test(textOf(status[field])));
  return hasCompletionTime && (hasFinalState(object.kind, status) || hasFinalCondition(status));
}

export function isRestoreRequest({ apiVersion, kind }: StoredObject): boolean {
  return !isBuiltInGroup(apiVersion) && RESTORE_KIND.test(kind);
}

function hasFinalState(kind: string, status: JsonObject): boolean {
  const states = STATE_FIELDS.map((field) => textOf(status[field]));
  // Percona's operator for MongoDB calls a finished request `ready`. Most other kinds are ready while they run.
  const isReadyFinal = /(Backup|Restore)$/.test(kind);
  return states.some((state) => FINAL_STATE.test(state) || (isReadyFinal && state.toLowerCase() === 'ready'));
}

/** A Job has the conditions `Complete` and `Failed`. Tekton has only `Succeeded`, which is `Unknown` until the end. */
function hasFinalCondition(status: JsonObject): boolean {
  // The condition of a resource that is still at work is about an earlier run.
  if (STATE_FIELDS.some((field) => LIVE_STATE.test(textOf(status[field])))) return false;
  return objectsOf(status['conditions']).some(({ type, status: value }) => {
    if (type === 'Succeeded') return value === 'True' || value === 'False';
    return value === 'True' && FINAL_STATE.test(textOf(type));
  });
}
