/** Converts a stored object to a manifest that `kubectl apply` accepts in a cluster where the object does not exist. */
import { applyWarningsOf } from './apply-warnings.ts';
import { isObject, listOf, textOf } from './json.ts';
import { Draft, EACH, type Instruction } from './manifest-draft.ts';
import { rulesFor } from './manifest-rules.ts';
import type { Json, JsonObject, StoredObject } from './types.ts';
import { yamlComment, yamlOf } from './yaml.ts';

export interface ObjectManifest {
  readonly data: JsonObject;
  /** One sentence each, for the operator who applies the manifest. */
  readonly comments: readonly string[];
  /** The comments that need attention. */
  readonly instructions: readonly Instruction[];
}

/** The API server sets these fields, and rejects or ignores them in a new object. */
const SET_BY_SERVER = [
  'uid',
  'resourceVersion',
  'creationTimestamp',
  'generation',
  'managedFields',
  'selfLink',
  'deletionTimestamp',
  'deletionGracePeriodSeconds',
] as const;

/** These finalizers control a deletion in progress. If kept, they would affect the next deletion. */
const DELETION_FINALIZERS: ReadonlySet<Json> = new Set(['foregroundDeletion', 'orphan']);

export function manifestOf(object: StoredObject, { asStored }: { readonly asStored: boolean }): ObjectManifest {
  const draft = new Draft(object.data);
  if (asStored) {
    if (object.unknown.length > 0)
      draft.comment(`fields from a newer Kubernetes version are shown as base64-encoded bytes: ${object.unknown.join(', ')}`);
    return draft;
  }
  if (draft.get('metadata', 'deletionTimestamp') !== undefined) draft.comment('the object was being deleted');
  for (const name of SET_BY_SERVER) draft.remove('metadata', name);
  draft.change(['metadata', 'finalizers'], (value) =>
    Array.isArray(value) ? (value as Json[]).filter((each) => !DELETION_FINALIZERS.has(each)) : value,
  );
  // kubectl rewrites this copy of the manifest.
  draft.remove('metadata', 'annotations', 'kubectl.kubernetes.io/last-applied-configuration');
  const owners = draft.remove('metadata', 'ownerReferences');
  if (Array.isArray(owners) && owners.length > 0)
    draft.comment(`owner references were omitted because they refer to the old UID of ${(owners as Json[]).map(ownerText).join(', ')}`);
  toServedVersion(draft);
  for (const rule of rulesFor({ apiVersion: textOf(draft.get('apiVersion')), kind: object.kind })) rule(draft);
  for (const { sentence, command } of applyWarningsOf(object)) draft.instruct(sentence, command);
  draft.remove('status');
  draft.removeEmptyTimes();
  if (object.unknown.length > 0) {
    if (/\.openshift\.io\//.test(object.apiVersion))
      draft.instruct(
        'etcd-warden does not know the fields of this OpenShift kind; write the object back unchanged with --put --kubernetes',
      );
    omitUnknown(draft, object.unknown);
  }
  draft.removeEmpty('metadata', 'annotations');
  draft.removeEmpty('metadata', 'labels');
  draft.removeEmpty('metadata', 'finalizers');
  return draft;
}

/** Each object becomes a separate YAML document. */
export function toYaml(manifests: readonly Pick<ObjectManifest, 'data' | 'comments'>[]): string {
  return manifests.map(({ data, comments }) => `${comments.map((each) => `${yamlComment(each)}\n`).join('')}${yamlOf(data)}`).join('---\n');
}

function ownerText(owner: Json): string {
  return isObject(owner) ? `${textOf(owner['kind'])} ${textOf(owner['name'])}` : 'an unknown owner';
}

/** kubectl rejects fields that its API server does not know. */
function omitUnknown(draft: Draft, unknown: readonly string[]): void {
  const removed = draft.removeUnknown();
  if (removed.size > 0)
    draft.instruct('fields that etcd-warden does not know are missing; --put --kubernetes restores an object unchanged');
  for (const [path, value] of removed)
    draft.comment(`a field from a newer Kubernetes version was omitted: ${path}, with the base64-encoded bytes ${textOf(value)}`);
  const damaged = unknown.filter((path) => !/#\d+$/.test(path));
  if (damaged.length > 0) draft.instruct(`check these fields, which are damaged in the database: ${damaged.join(', ')}`);
}

// API servers keep an object in the version in which it was last written, even years after they stop serving that
// version. This code converts such an object to the served version. Source: the Deprecated API Migration Guide
// (kubernetes.io/docs/reference/using-api/deprecation-guide).

type Row = readonly [from: string, kinds: string, to: string, since: string];

/**
 * Versions whose fields are the same, or that a rule below converts. `since` is the first Kubernetes release that
 * serves the new version.
 */
const SERVED: readonly Row[] = [
  ['extensions/v1beta1 apps/v1beta1 apps/v1beta2', 'Deployment DaemonSet ReplicaSet StatefulSet ControllerRevision', 'apps/v1', '1.9'],
  ['extensions/v1beta1', 'NetworkPolicy', 'networking.k8s.io/v1', '1.8'],
  ['extensions/v1beta1 networking.k8s.io/v1beta1', 'Ingress', 'networking.k8s.io/v1', '1.19'],
  ['networking.k8s.io/v1beta1', 'IngressClass', 'networking.k8s.io/v1', '1.19'],
  ['batch/v1beta1 batch/v2alpha1', 'CronJob', 'batch/v1', '1.21'],
  ['policy/v1beta1', 'PodDisruptionBudget', 'policy/v1', '1.21'],
  ['autoscaling/v2beta2', 'HorizontalPodAutoscaler', 'autoscaling/v2', '1.23'],
  [
    'rbac.authorization.k8s.io/v1beta1 rbac.authorization.k8s.io/v1alpha1',
    'ClusterRole ClusterRoleBinding Role RoleBinding',
    'rbac.authorization.k8s.io/v1',
    '1.8',
  ],
  ['coordination.k8s.io/v1beta1', 'Lease', 'coordination.k8s.io/v1', '1.14'],
  ['scheduling.k8s.io/v1beta1 scheduling.k8s.io/v1alpha1', 'PriorityClass', 'scheduling.k8s.io/v1', '1.14'],
  ['storage.k8s.io/v1beta1', 'StorageClass', 'storage.k8s.io/v1', '1.6'],
  ['storage.k8s.io/v1beta1', 'VolumeAttachment', 'storage.k8s.io/v1', '1.13'],
  ['storage.k8s.io/v1beta1', 'CSINode', 'storage.k8s.io/v1', '1.17'],
  ['storage.k8s.io/v1beta1', 'CSIDriver', 'storage.k8s.io/v1', '1.19'],
  ['storage.k8s.io/v1beta1', 'CSIStorageCapacity', 'storage.k8s.io/v1', '1.24'],
  ['node.k8s.io/v1beta1', 'RuntimeClass', 'node.k8s.io/v1', '1.20'],
  ['apiregistration.k8s.io/v1beta1', 'APIService', 'apiregistration.k8s.io/v1', '1.10'],
  [
    'admissionregistration.k8s.io/v1beta1',
    'MutatingWebhookConfiguration ValidatingWebhookConfiguration',
    'admissionregistration.k8s.io/v1',
    '1.16',
  ],
  ['certificates.k8s.io/v1beta1', 'CertificateSigningRequest', 'certificates.k8s.io/v1', '1.19'],
  [
    'flowcontrol.apiserver.k8s.io/v1beta1 flowcontrol.apiserver.k8s.io/v1beta2 flowcontrol.apiserver.k8s.io/v1beta3',
    'FlowSchema',
    'flowcontrol.apiserver.k8s.io/v1',
    '1.29',
  ],
  ['flowcontrol.apiserver.k8s.io/v1beta3', 'PriorityLevelConfiguration', 'flowcontrol.apiserver.k8s.io/v1', '1.29'],
];

/** Versions whose fields differ, so an operator must rewrite the object. */
const NEEDS_REWRITE: readonly Row[] = [
  ['autoscaling/v2beta1', 'HorizontalPodAutoscaler', 'autoscaling/v2', '1.23'],
  ['discovery.k8s.io/v1beta1', 'EndpointSlice', 'discovery.k8s.io/v1', '1.21'],
  ['events.k8s.io/v1beta1', 'Event', 'events.k8s.io/v1', '1.19'],
  [
    'flowcontrol.apiserver.k8s.io/v1beta1 flowcontrol.apiserver.k8s.io/v1beta2',
    'PriorityLevelConfiguration',
    'flowcontrol.apiserver.k8s.io/v1',
    '1.29',
  ],
];

const CONVERSIONS: Readonly<Record<string, (draft: Draft) => void>> = {
  Deployment: (draft) => void draft.remove('spec', 'rollbackTo'),
  DaemonSet: (draft) => void draft.remove('spec', 'templateGeneration'),
  Ingress: ingress,
  // Before v1, an empty selector selected no pods. In v1 it selects all pods, and a missing selector selects none.
  PodDisruptionBudget: (draft) => draft.removeEmpty('spec', 'selector'),
  MutatingWebhookConfiguration: webhooks,
  ValidatingWebhookConfiguration: webhooks,
};

function toServedVersion(draft: Draft): void {
  const [version, kind] = [draft.get('apiVersion'), draft.get('kind')];
  if (typeof version !== 'string' || typeof kind !== 'string') return;
  const matches = ([from, kinds]: Row): boolean => from.split(' ').includes(version) && kinds.split(' ').includes(kind);
  const served = SERVED.find(matches);
  if (served !== undefined) {
    const [, , to, since] = served;
    draft.change(['apiVersion'], () => to);
    CONVERSIONS[kind]?.(draft);
    draft.comment(`stored as ${version}, which newer Kubernetes releases reject; ${to} needs Kubernetes ${since} or later`);
  }
  const other = NEEDS_REWRITE.find(matches);
  if (other !== undefined)
    draft.instruct(
      `newer Kubernetes releases reject ${version}: rewrite the object as ${other[2]}, whose fields differ (Kubernetes ${other[3]} or later)`,
    );
  if (kind === 'PodSecurityPolicy') draft.instruct('Kubernetes 1.25 and later have no PodSecurityPolicy; use Pod Security Admission');
}

function ingress(draft: Draft): void {
  draft.change(['spec'], (spec) => {
    if (!isObject(spec) || spec['backend'] === undefined) return spec;
    const { backend, ...rest } = spec;
    return { defaultBackend: ingressBackend(backend), ...rest };
  });
  draft.change(['spec', 'rules', EACH, 'http', 'paths', EACH], (path) =>
    isObject(path) ? { pathType: 'ImplementationSpecific', ...path, backend: ingressBackend(path['backend']) } : path,
  );
}

function ingressBackend(backend: Json | undefined): JsonObject {
  if (!isObject(backend)) return {};
  const { serviceName, servicePort, ...rest } = backend;
  if (serviceName === undefined || serviceName === '') return rest;
  const isNumber = typeof servicePort === 'number' || /^\d+$/.test(textOf(servicePort));
  return { service: { name: serviceName, port: isNumber ? { number: Number(servicePort) } : { name: servicePort ?? '' } }, ...rest };
}

function webhooks(draft: Draft): void {
  const isRejected = (each: Json): boolean => isObject(each) && !['None', 'NoneOnDryRun'].includes(textOf(each['sideEffects']));
  if (listOf(draft.get('webhooks')).some(isRejected))
    draft.instruct('set sideEffects of each webhook to None or NoneOnDryRun, as v1 requires');
}
