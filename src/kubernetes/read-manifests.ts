/** Reads Kubernetes manifests in the forms that users supply: YAML or JSON, one object, several documents, or a list from `kubectl get`. */
import { parseAllDocuments } from 'yaml';
import { usageError } from '../errors.ts';
import { isObject, listOf, textOf } from './manifest-draft.ts';
import type { Json, JsonObject } from './types.ts';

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
  // YAML forbids some of the whitespace that JSON allows.
  if (/^\s*[[{]/.test(text))
    try {
      return [JSON.parse(text) as Json];
    } catch {
      // YAML flow style starts with the same characters.
    }
  // Kubernetes reads YAML 1.1: `defaultMode: 0440` is octal.
  return [...parseAllDocuments(text, { version: '1.1' })].map((document) => {
    const [error] = document.errors;
    if (error !== undefined) throw usageError(`${name} is neither YAML nor JSON: ${error.message.split('\n')[0]!.replace(/:$/, '')}`);
    // The JSON round trip converts dates back to strings.
    return JSON.parse(JSON.stringify(document.toJS() ?? null)) as Json;
  });
}

function objectsIn(value: Json): JsonObject[] {
  if (Array.isArray(value)) return (value as readonly Json[]).flatMap(objectsIn);
  if (!isObject(value)) return [];
  const kind = textOf(value['kind']);
  if (kind.endsWith('List') && Array.isArray(value['items'])) return listOf(value['items']).flatMap(objectsIn);
  return kind === '' ? [] : [value];
}
