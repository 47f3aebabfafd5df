/**
 * Per-kind rules for fields that a new object must not have: fields that the API server would reject, and references to
 * resources that may no longer exist or may now belong to another object.
 */
import { command } from '../util/quote.ts';
import { isObject, listOf, objectsOf, textOf } from './json.ts';
import { type Draft, EACH } from './manifest-draft.ts';
import type { Job, PersistentVolume, PersistentVolumeClaim, Pod, Service } from './objects.ts';
import type { Json, JsonObject, StoredObject } from './types.ts';

type Rule = (draft: Draft) => void;

const RULES: Readonly<Record<string, readonly Rule[]>> = {
  '/Service': [service],
  '/Pod': [pod, tokenVolumes],
  '/Namespace': [(draft) => void draft.remove('spec', 'finalizers'), (draft) => draft.removeEmpty('spec')],
  '/Node': [(draft) => draft.comment('the kubelet of a running node creates this object automatically')],
  '/ServiceAccount': [serviceAccount],
  '/Secret': [tokenSecret],
  '/PersistentVolume': [persistentVolume],
  '/PersistentVolumeClaim': [persistentVolumeClaim],
  'batch/Job': [job],
  'apps/Deployment': [(draft) => void draft.remove('metadata', 'annotations', 'deployment.kubernetes.io/revision')],
  'apps/StatefulSet': [(draft) => draft.change(['spec', 'volumeClaimTemplates', EACH, 'status'], () => undefined)],
  'apiextensions.k8s.io/CustomResourceDefinition': [convertCrd],
  'autoscaling/HorizontalPodAutoscaler': [autoscaler],
};

export function rulesFor({ apiVersion, kind }: Pick<StoredObject, 'apiVersion' | 'kind'>): readonly Rule[] {
  const group = apiVersion.includes('/') ? apiVersion.slice(0, apiVersion.indexOf('/')) : '';
  return RULES[`${group}/${kind}`] ?? [];
}

/** Another Service may have the IP address by now. If the address is omitted, the API server assigns one. */
function service(draft: Draft): void {
  const { spec }: Service = draft.data;
  const address = spec?.clusterIP;
  if (typeof address !== 'string' || address === '' || address === 'None') return;
  draft.remove('spec', 'clusterIP');
  draft.remove('spec', 'clusterIPs');
  draft.comment(`the cluster IP ${address} was omitted because another Service may have it; to request it, add spec.clusterIP`);
}

function pod(draft: Draft): void {
  if (draft.get('metadata', 'annotations', 'kubernetes.io/config.mirror') !== undefined)
    draft.instruct('the kubelet creates this pod automatically from a file on its node; do not apply it');
  const node = draft.remove('spec', 'nodeName');
  if (typeof node === 'string') draft.comment(`the node ${node} was omitted so that the scheduler chooses a node`);
  if (draft.remove('spec', 'ephemeralContainers') !== undefined)
    draft.comment('ephemeral containers were omitted because a new pod must not have any');
  // The API server computes these fields from the pod's PriorityClass and RuntimeClass, and rejects other values.
  for (const name of ['priority', 'preemptionPolicy', 'overhead']) draft.remove('spec', name);
}

const TOKEN_PATH = '/var/run/secrets/kubernetes.io/serviceaccount';

/** The API server adds a volume with the service account token. An old volume may refer to a Secret that no longer exists. */
function tokenVolumes(draft: Draft): void {
  const { spec }: Pod = draft.data;
  const names = objectsOf(spec?.volumes).map(({ name }) => textOf(name));
  const isToken = (name: string): boolean => name.startsWith('kube-api-access-') || isGenerated(name, spec?.serviceAccountName, 'token');
  const generated = new Set(names.filter(isToken));
  if (generated.size === 0) return;
  const without = (value: Json): Json =>
    listOf(value).filter(
      (each) => !isObject(each) || !generated.has(textOf(each['name'])) || (each['mountPath'] ?? TOKEN_PATH) !== TOKEN_PATH,
    );
  for (const containers of ['containers', 'initContainers'] as const) {
    draft.change(['spec', containers, EACH, 'volumeMounts'], without);
    draft.change(['spec', containers, EACH, 'volumeMounts'], (mounts) => (listOf(mounts).length === 0 ? undefined : mounts));
    // Keep a volume that is also mounted at another path.
    const edited: Pod = draft.data;
    const otherMounts = objectsOf(edited.spec?.[containers]).flatMap(({ volumeMounts }) => objectsOf(volumeMounts));
    for (const { name } of otherMounts) generated.delete(textOf(name));
  }
  draft.change(['spec', 'volumes'], without);
  draft.removeEmpty('spec', 'volumes');
}

/** Matches names such as `default-token-x7k2p`. */
function isGenerated(name: Json | undefined, account: Json | undefined, kind: string): boolean {
  return typeof name === 'string' && typeof account === 'string' && name.startsWith(`${account}-${kind}-`) && /-[a-z0-9]{5}$/.test(name);
}

function serviceAccount(draft: Draft): void {
  const account = draft.get('metadata', 'name');
  const isOld = (each: Json): boolean => isObject(each) && ['token', 'dockercfg'].some((kind) => isGenerated(each['name'], account, kind));
  if (!listOf(draft.get('secrets')).some(isOld)) return;
  draft.change(['secrets'], (secrets) => listOf(secrets).filter((each) => !isOld(each)));
  draft.removeEmpty('secrets');
  draft.comment('the names of generated token Secrets were omitted');
}

/** A token is valid only for the UID of its service account. The control plane deletes a Secret with a different UID. */
function tokenSecret(draft: Draft): void {
  if (draft.get('type') !== 'kubernetes.io/service-account-token') return;
  draft.remove('metadata', 'annotations', 'kubernetes.io/service-account.uid');
  for (const name of ['token', 'ca.crt', 'namespace']) draft.remove('data', name);
  draft.removeEmpty('data');
  draft.comment('the old token was omitted; Kubernetes writes a new one into this Secret');
}

function persistentVolume(draft: Draft): void {
  draft.remove('metadata', 'annotations', 'pv.kubernetes.io/bound-by-controller');
  const { spec }: PersistentVolume = draft.data;
  const claim = spec?.claimRef;
  if (!isObject(claim)) return;
  draft.remove('spec', 'claimRef', 'uid');
  draft.remove('spec', 'claimRef', 'resourceVersion');
  draft.comment(`the volume is reserved for the PVC ${textOf(claim.namespace)}/${textOf(claim.name)}; the PVC's old UID was omitted`);
}

const PVC_BINDING_ANNOTATIONS = [
  'pv.kubernetes.io/bind-completed',
  'pv.kubernetes.io/bound-by-controller',
  'volume.kubernetes.io/selected-node',
  'volume.kubernetes.io/storage-provisioner',
  'volume.beta.kubernetes.io/storage-provisioner',
];

const PENDING_PVC =
  'a PVC stays Pending until its old volume is available. If the volume is gone, create the PVC without spec.volumeName to get a new, empty one. If it is Released, remove the old UID from its claimRef';
/** The name stays, so that no other PVC can take the volume. */
const FORGET_OLD_PVC = '{"spec":{"claimRef":{"uid":null}}}';

/** The volume name is kept: without it, an application could start with an empty volume while its data still exists. */
function persistentVolumeClaim(draft: Draft): void {
  for (const name of PVC_BINDING_ANNOTATIONS) draft.remove('metadata', 'annotations', name);
  const { spec }: PersistentVolumeClaim = draft.data;
  const volume = spec?.volumeName;
  if (typeof volume !== 'string' || volume === '') return;
  draft.instruct(PENDING_PVC, command('kubectl', 'patch', 'pv', volume, '--type=merge', '--patch', FORGET_OLD_PVC));
}

const JOB_LABELS = ['controller-uid', 'batch.kubernetes.io/controller-uid', 'job-name', 'batch.kubernetes.io/job-name'];

function job(draft: Draft): void {
  const { spec, status }: Job = draft.data;
  const conditions = objectsOf(status?.conditions);
  if (conditions.some((each) => each.status === 'True' && (each.type === 'Complete' || each.type === 'Failed')))
    draft.instruct('this job had finished; if you apply it, it runs again');
  draft.remove('metadata', 'annotations', 'batch.kubernetes.io/job-tracking');
  if (spec?.manualSelector === true) return;
  // The API server generates the selector and these labels from the new UID, and rejects the old values.
  draft.remove('spec', 'selector');
  for (const label of JOB_LABELS) {
    draft.remove('metadata', 'labels', label);
    draft.remove('spec', 'template', 'metadata', 'labels', label);
  }
  draft.removeEmpty('spec', 'template', 'metadata', 'labels');
}

/** autoscaling/v1 stores parts of the status in annotations. */
function autoscaler(draft: Draft): void {
  for (const name of ['conditions', 'current-metrics']) draft.remove('metadata', 'annotations', `autoscaling.alpha.kubernetes.io/${name}`);
}

const V1BETA1 = 'apiextensions.k8s.io/v1beta1';
const ANY_OBJECT: JsonObject = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };

/** API servers still store a CustomResourceDefinition as v1beta1, and have accepted only v1 since 1.22. */
export function convertCrd(draft: Draft): void {
  if (draft.get('apiVersion') !== V1BETA1) return;
  if (draft.get('spec', 'preserveUnknownFields') === true)
    draft.instruct('this definition preserved unknown fields in its objects; v1 keeps only the fields that the schema allows');
  draft.change(['apiVersion'], () => 'apiextensions.k8s.io/v1');
  draft.change(['spec'], (spec) => (isObject(spec) ? converted(spec) : spec));
}

/** Settings shared by all versions are top-level fields in v1beta1, and are repeated in each version in v1. */
function converted(old: JsonObject): JsonObject {
  const { version, versions, validation, subresources, additionalPrinterColumns, selectableFields, ...more } = old;
  const { conversion, preserveUnknownFields: _, ...spec } = more;
  const common = present({ schema: validation, subresources, additionalPrinterColumns, selectableFields });
  const all: readonly Json[] = listOf(versions).length > 0 ? listOf(versions) : [{ name: version ?? '', served: true, storage: true }];
  return {
    ...spec,
    versions: all.filter(isObject).map((each) => {
      const merged = { schema: ANY_OBJECT, ...each, ...common };
      return { ...merged, ...present({ additionalPrinterColumns: columns(merged) }) };
    }),
    ...(isObject(conversion) ? { conversion: convertedWebhook(conversion) } : {}),
  };
}

function columns({ additionalPrinterColumns: old }: JsonObject): Json | undefined {
  if (old === undefined) return undefined;
  return listOf(old)
    .filter(isObject)
    .map(({ JSONPath: jsonPath, ...column }) => ({ ...column, ...present({ jsonPath }) }));
}

function convertedWebhook({ strategy, webhookClientConfig: clientConfig, conversionReviewVersions }: JsonObject): JsonObject {
  const webhook = strategy === 'Webhook' ? present({ clientConfig, conversionReviewVersions }) : undefined;
  return present({ strategy, webhook });
}

function present(fields: Readonly<Record<string, Json | undefined>>): JsonObject {
  return Object.fromEntries(Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])));
}
