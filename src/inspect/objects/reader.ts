/** Renders stored Kubernetes objects as text. Loaded lazily, because the field table is large. */
import { decodeStored } from '../../kubernetes/decode.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject, StoredObject } from '../../kubernetes/types.ts';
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
