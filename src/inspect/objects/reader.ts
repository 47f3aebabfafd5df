/** Renders and compares stored Kubernetes objects. Loaded lazily, because the field table is large. */
import { decodeStored } from '../../kubernetes/decode.ts';
import { isObject, partOf, textOf } from '../../kubernetes/json.ts';
import type { Json, JsonObject, StoredObject } from '../../kubernetes/types.ts';
import { contentOf } from '../../kubernetes/writes.ts';
import { yamlOf } from '../../kubernetes/yaml.ts';

/** @returns undefined for a value that is not an object, or that Kubernetes has encrypted */
export function readObject(value: Buffer): StoredObject | undefined {
  const stored = decodeStored(value);
  return stored?.sealed === undefined ? stored : undefined;
}

/** @returns undefined unless the deletion of the object has begun */
export function deletionTimeOf({ data }: StoredObject): string | undefined {
  return textOf(partOf(data, 'metadata', 'deletionTimestamp')) || undefined;
}

/** Formats like `kubectl get -o yaml`, which hides managedFields. */
export function objectLines(data: JsonObject): string[] {
  const { metadata } = data;
  const { managedFields: _hidden, ...shown } = (metadata ?? {}) as JsonObject;
  return yamlOf(metadata === undefined ? data : { ...data, metadata: shown })
    .trimEnd()
    .split('\n');
}

// Compares two versions of an object field by field. Ignores fields that change on every write.

export interface ChangedField {
  /** The field path, such as `spec.template.spec.containers[web].image`. */
  readonly path: string;
  /** Undefined if the field was added. */
  readonly before: Json | undefined;
  /** Undefined if the field was removed. */
  readonly after: Json | undefined;
}

export function changedFields(before: StoredObject, after: StoredObject): ChangedField[] {
  return [...between(contentOf(before), contentOf(after), '')];
}

function* between(before: Json | undefined, after: Json | undefined, path: string): Generator<ChangedField, void, undefined> {
  if (before === after) return;
  const [old, next] = [partsOf(before), partsOf(after)];
  if (old === undefined || next === undefined || old.list !== next.list) {
    yield { path, before, after };
    return;
  }
  for (const name of new Set([...old.parts.keys(), ...next.parts.keys()]))
    yield* between(old.parts.get(name), next.parts.get(name), pathTo(path, name, old.list));
}

interface Parts {
  readonly list: boolean;
  readonly parts: ReadonlyMap<string, Json>;
}

/**
 * Returns the fields of an object, or list elements keyed by name, so that a container that only moves within its list
 * counts as unchanged.
 */
function partsOf(value: Json | undefined): Parts | undefined {
  if (isObject(value)) return { list: false, parts: new Map(Object.entries(value)) };
  if (!Array.isArray(value)) return undefined;
  const elements = value as readonly Json[];
  const names = elements.map((each, index) => (isObject(each) && typeof each['name'] === 'string' ? each['name'] : String(index)));
  const unique = new Set(names).size === names.length;
  return { list: true, parts: new Map(elements.map((each, index) => [unique ? names[index]! : String(index), each])) };
}

function pathTo(path: string, name: string, list: boolean): string {
  if (list) return `${path}[${name}]`;
  if (!/^[\w-]+$/u.test(name)) return `${path}[${JSON.stringify(name)}]`;
  return path === '' ? name : `${path}.${name}`;
}
