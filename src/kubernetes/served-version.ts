/**
 * API servers keep an object in the version in which it was last written, even years after they stop serving that
 * version. This code converts such an object to the served version. Source: the Deprecated API Migration Guide
 * (kubernetes.io/docs/reference/using-api/deprecation-guide).
 */
import { isObject, listOf, textOf } from './json.ts';
import { Draft, EACH } from './manifest-draft.ts';
import type { Json, JsonObject } from './types.ts';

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

export function toServedVersion(draft: Draft): void {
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
