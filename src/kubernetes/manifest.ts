/** Converts a stored object to a manifest that `kubectl apply` accepts in a cluster where the object does not exist. */
import { applyWarningsOf } from './apply-warnings.ts';
import { isObject, textOf } from './json.ts';
import { Draft, type Instruction } from './manifest-draft.ts';
import { rulesFor } from './manifest-rules.ts';
import { toServedVersion } from './served-version.ts';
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
