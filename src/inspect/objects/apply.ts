/**
 * How to apply Kubernetes objects: the order in which `kubectl apply` succeeds, the objects that Kubernetes creates itself,
 * and the instructions for the user.
 */
import { isFinishedOperation } from '../../kubernetes/apply-warnings.ts';
import { objectOrEmpty, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { Instruction } from '../../kubernetes/manifest-draft.ts';
import type { KubernetesObject, Pod } from '../../kubernetes/objects.ts';
import { isBuiltInGroup } from '../../kubernetes/resources.ts';
import type { StoredObject } from '../../kubernetes/types.ts';
import { getOrCreate } from '../../util/values.ts';

/** Dependencies come first. */
const FIRST = [
  'Namespace',
  'CustomResourceDefinition',
  'PriorityClass',
  'RuntimeClass',
  'StorageClass',
  'ServiceAccount',
  'ClusterRole',
  'ClusterRoleBinding',
  'Role',
  'RoleBinding',
  'ResourceQuota',
  'LimitRange',
  'NetworkPolicy',
  'Secret',
  'ConfigMap',
  'PersistentVolume',
  'PersistentVolumeClaim',
  'Service',
  'Endpoints',
  'EndpointSlice',
  'PodDisruptionBudget',
  'DaemonSet',
  'StatefulSet',
  'Deployment',
  'ReplicaSet',
  'ReplicationController',
  'Pod',
  'CronJob',
  'Job',
  'HorizontalPodAutoscaler',
  'IngressClass',
  'Ingress',
] as const;

/** These kinds can reject other objects while their backing services are not running yet. */
const LAST = [
  'ValidatingAdmissionPolicy',
  'ValidatingAdmissionPolicyBinding',
  'MutatingAdmissionPolicy',
  'MutatingAdmissionPolicyBinding',
  'APIService',
  'MutatingWebhookConfiguration',
  'ValidatingWebhookConfiguration',
] as const;

const RANKS: ReadonlyMap<string, number> = new Map<string, number>([
  ...FIRST.map((kind, index) => [kind, index - FIRST.length] as const),
  ...LAST.map((kind, index) => [kind, index + 1] as const),
]);

/** @param kind undefined for custom resources */
export function rankOf(kind: string | undefined): number {
  return RANKS.get(kind ?? '') ?? 0;
}

/** Records of past events, and of nodes and addresses that register themselves. */
const CREATED_BY_KUBERNETES: ReadonlySet<string> = new Set([
  'Event',
  'Lease',
  'LeaseCandidate',
  'Node',
  'CSINode',
  'CSIStorageCapacity',
  'VolumeAttachment',
  'IPAddress',
  'ResourceSlice',
  'StorageVersion',
  'ComponentStatus',
]);

/** API groups whose controllers recreate the objects that they own. */
const CONTROLLERS: ReadonlySet<string> = new Set(['v1', 'apps/v1', 'batch/v1']);

/** The built-in kinds that those controllers create. Anyone can give another object such an owner, but nothing recreates it. */
const CREATED_BY_CONTROLLERS: ReadonlySet<string> = new Set([
  'Pod',
  'ReplicaSet',
  'ControllerRevision',
  'Job',
  'Endpoints',
  'EndpointSlice',
]);

function isRecreatedByOwner({ kind, apiVersion, data }: StoredObject): boolean {
  if (kind === 'Secret') return false;
  const { metadata }: KubernetesObject = data;
  const owner = objectsOf(metadata?.ownerReferences).find(({ controller }) => controller === true);
  if (owner === undefined || !CONTROLLERS.has(textOf(owner.apiVersion))) return false;
  // What a pod owns, such as an ephemeral volume or a leader lock, is of no use to the next pod.
  if (owner.kind === 'Pod') return true;
  return CREATED_BY_CONTROLLERS.has(kind) || !isBuiltInGroup(apiVersion);
}

/** Whether a bulk apply should skip an object, because Kubernetes recreates it or because a finished job or request would run again. */
export function isSkippedOnApply(object: StoredObject): boolean {
  const { kind, name, apiVersion, data } = object;
  if (CREATED_BY_KUBERNETES.has(kind) && isBuiltInGroup(apiVersion)) return true;
  if (isRecreatedByOwner(object) || isFinishedOperation(object)) return true;
  const { metadata }: KubernetesObject = data;
  const [labels, annotations] = [objectOrEmpty(metadata?.labels), objectOrEmpty(metadata?.annotations)];
  switch (kind) {
    case 'ConfigMap':
      return name === 'kube-root-ca.crt';
    case 'Endpoints':
      return 'endpoints.kubernetes.io/managed-by' in labels || 'endpoints.kubernetes.io/last-change-trigger-time' in annotations;
    case 'EndpointSlice':
      return textOf(labels['endpointslice.kubernetes.io/managed-by']).endsWith('.k8s.io');
    case 'Job':
    case 'Pod':
      return hasFinished(data);
    default:
      return false;
  }
}

/** A pod has a phase. A Job has conditions of the same form as a pod's. */
function hasFinished(object: Pod): boolean {
  const { phase, conditions } = object.status ?? {};
  if (phase === 'Succeeded' || phase === 'Failed') return true;
  return objectsOf(conditions).some(({ type, status }) => status === 'True' && (type === 'Complete' || type === 'Failed'));
}

// Groups the instructions for many Kubernetes objects, so that each sentence is shown once.

/** The comments in the YAML have what exceeds these limits. */
const MAX_SENTENCES = 20;
const MAX_NAMES = 5;
const MAX_COMMANDS = 100;

interface Group {
  count: number;
  readonly names: string[];
  readonly commands: string[];
}

export interface InstructionSummary {
  readonly message: string;
  readonly commands: readonly string[];
}

export class Instructions {
  readonly #groups = new Map<string, Group>();
  #isCut = false;

  add({ sentence, command }: Instruction, name: string): void {
    if (!this.#groups.has(sentence) && this.#groups.size === MAX_SENTENCES) {
      this.#isCut = true;
      return;
    }
    const group = getOrCreate(this.#groups, sentence, () => ({ count: 0, names: [], commands: [] }));
    group.count += 1;
    if (group.names.length < MAX_NAMES) group.names.push(name);
    if (command === undefined) return;
    if (group.commands.length < MAX_COMMANDS) group.commands.push(command);
    else this.#isCut = true;
  }

  summaries(): InstructionSummary[] {
    const summaries = [...this.#groups].map(([sentence, { count, names, commands }]) => {
      const more = count > names.length ? ` and ${count - names.length} more` : '';
      return { message: `${names.join(', ')}${more}: ${sentence}${commands.length > 0 ? ':' : ''}`, commands };
    });
    if (!this.#isCut) return summaries;
    return [...summaries, { message: 'more objects need attention: read the comments in the YAML', commands: [] }];
  }
}
