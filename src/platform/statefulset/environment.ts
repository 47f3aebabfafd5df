/** Resolves the environment variables of a container in one pod of a StatefulSet. */
import { isObject, listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { unknown } from './unknown-values.ts';

export interface PodIdentity {
  readonly pod: string;
  readonly ordinal: string;
  readonly namespace: string | undefined;
  /** The pod template, whose labels and annotations every pod has. */
  readonly template: Json | undefined;
  readonly configMaps: readonly JsonObject[];
}

export type Variables = ReadonlyMap<string, string>;

export function variablesOf(container: JsonObject, identity: PodIdentity): Variables {
  const variables = new Map<string, string>();
  for (const source of listOf(container['envFrom']))
    for (const [key, value] of Object.entries(dataOf(partOf(source, 'configMapRef'), identity)))
      variables.set(`${textOf(partOf(source, 'prefix'))}${key}`, textOf(value));
  for (const entry of listOf(container['env'])) {
    if (!isObject(entry)) continue;
    const name = textOf(entry['name']);
    const from = entry['valueFrom'];
    variables.set(name, isObject(from) ? referenced(from, name, identity) : withReferences(textOf(entry['value']), variables));
  }
  return variables;
}

/** Expands `$(NAME)` as Kubernetes does in arguments and environment variables. Unknown names are left as they are. */
export function withReferences(text: string, variables: Variables): string {
  return text.replaceAll(/\$(?:\$|\(([^()\s]+)\))/g, (whole, name: string | undefined) =>
    name === undefined ? '$' : (variables.get(name) ?? whole),
  );
}

function referenced(from: JsonObject, name: string, identity: PodIdentity): string {
  const field = textOf(partOf(from, 'fieldRef', 'fieldPath'));
  const reference = from['configMapKeyRef'];
  const value = isObject(reference) ? dataOf(reference, identity)[textOf(reference['key'])] : fieldOf(field, identity);
  if (value !== undefined) return textOf(value);
  return unknown(`the environment variable ${name}, which comes from ${field === '' ? sourceText(from) : field}`);
}

/** A label or annotation that the template lacks is unknown, not empty: a controller or a webhook can add it. */
function fieldOf(field: string, { pod, ordinal, namespace, template }: PodIdentity): Json | undefined {
  const known: Readonly<Record<string, Json | undefined>> = {
    'metadata.name': pod,
    'metadata.namespace': namespace,
    "metadata.labels['statefulset.kubernetes.io/pod-name']": pod,
    "metadata.labels['apps.kubernetes.io/pod-index']": ordinal,
    'spec.serviceAccountName': partOf(template, 'spec', 'serviceAccountName'),
  };
  const [, kind, key = ''] = /^metadata\.(labels|annotations)\['(.+)'\]$/.exec(field) ?? [];
  return known[field] ?? (kind === undefined ? undefined : partOf(template, 'metadata', kind, key));
}

function dataOf(reference: Json | undefined, { configMaps }: PodIdentity): JsonObject {
  const data = configMaps.find((each) => partOf(each, 'metadata', 'name') === partOf(reference, 'name'))?.['data'];
  return isObject(data) ? data : {};
}

function sourceText(from: JsonObject): string {
  const [[kind, source] = ['elsewhere', null]] = Object.entries(from);
  const object = isObject(source) ? textOf(source['name']) : '';
  return `${kind.startsWith('secret') ? 'the Secret' : kind.startsWith('configMap') ? 'the ConfigMap' : kind} ${object}`.trim();
}
