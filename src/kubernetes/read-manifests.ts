/** Reads Kubernetes manifests in the forms that users supply: YAML or JSON, one object, several documents, or a list from `kubectl get`. */
import { asError, usageError } from '../errors.ts';
import { isObject, listOf, textOf } from './json.ts';
import type { Json, JsonObject } from './types.ts';
import { readYamlDocuments } from './read-yaml.ts';

/** Parsing takes over 100 bytes of memory per byte of YAML. etcd itself stores no object above 1.5 MiB by default. */
export const MAX_MANIFEST_BYTES = 2 * 2 ** 20;

/**
 * @param name the file name, for error messages
 * @throws WardenError `usage`
 */
export function readManifests(text: string, name: string): JsonObject[] {
  const found = documentsIn(text, name).flatMap(objectsIn);
  if (found.length > 0) return found;
  throw usageError(`${name} contains no Kubernetes object`, 'create the file with `kubectl get statefulset NAME -n NAMESPACE -o yaml`');
}

function documentsIn(text: string, name: string): Json[] {
  try {
    // Kubernetes reads YAML 1.1: `defaultMode: 0440` is octal.
    return readYamlDocuments(text, '1.1');
  } catch (error) {
    throw usageError(`${name} ${asError(error).message}`, 'create the file with `kubectl get statefulset NAME -n NAMESPACE -o yaml`');
  }
}

function objectsIn(value: Json): JsonObject[] {
  if (Array.isArray(value)) return (value as readonly Json[]).flatMap(objectsIn);
  if (!isObject(value)) return [];
  const kind = textOf(value['kind']);
  if (kind.endsWith('List') && Array.isArray(value['items'])) return listOf(value['items']).flatMap(objectsIn);
  return kind === '' ? [] : [value];
}
