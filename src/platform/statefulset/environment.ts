/** Resolves the environment variables of a container in one pod of a StatefulSet. */
import { isObject, listOf, objectsOf, textOf } from '../../kubernetes/json.ts';
import type { ConfigMap, Container, EnvVarSource, LocalObjectReference, PodTemplateSpec } from '../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { unknown } from './unknown-values.ts';

export interface PodIdentity {
  readonly pod: string;
  readonly ordinal: string;
  readonly namespace: string | undefined;
  /** The pod template, whose labels and annotations every pod has. */
  readonly template: PodTemplateSpec | null | undefined;
  readonly configMaps: readonly ConfigMap[];
}

export type Variables = ReadonlyMap<string, string>;

export function variablesOf(container: Container, identity: PodIdentity): Variables {
  const variables = new Map<string, string>();
  for (const source of listOf(container.envFrom))
    for (const [key, value] of Object.entries(dataOf(source?.configMapRef, identity)))
      variables.set(`${textOf(source?.prefix)}${key}`, textOf(value));
  for (const entry of objectsOf(container.env)) {
    const name = textOf(entry.name);
    const from = entry.valueFrom;
    variables.set(name, isObject(from) ? referenced(from, name, identity) : withReferences(textOf(entry.value), variables));
  }
  return variables;
}

/** Expands `$(NAME)` as Kubernetes does in arguments and environment variables. Unknown names are left as they are. */
export function withReferences(text: string, variables: Variables): string {
  return text.replaceAll(/\$(?:\$|\(([^()\s]+)\))/g, (whole, name: string | undefined) =>
    name === undefined ? '$' : (variables.get(name) ?? whole),
  );
}

function referenced(from: EnvVarSource, name: string, identity: PodIdentity): string {
  const field = textOf(from.fieldRef?.fieldPath);
  const reference = from.configMapKeyRef;
  const value = isObject(reference) ? dataOf(reference, identity)[textOf(reference.key)] : fieldOf(field, identity);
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
    'spec.serviceAccountName': template?.spec?.serviceAccountName,
  };
  const [, kind, key = ''] = /^metadata\.(labels|annotations)\['(.+)'\]$/.exec(field) ?? [];
  const entries = kind === 'labels' || kind === 'annotations' ? template?.metadata?.[kind] : undefined;
  return known[field] ?? (isObject(entries) ? entries[key] : undefined);
}

function dataOf(reference: LocalObjectReference | null | undefined, { configMaps }: PodIdentity): JsonObject {
  const data = configMaps.find((each) => each.metadata?.name === reference?.name)?.data;
  return isObject(data) ? data : {};
}

function sourceText(from: JsonObject): string {
  const [[kind, source] = ['elsewhere', null]] = Object.entries(from);
  const object = isObject(source) ? textOf(source['name']) : '';
  return `${kind.startsWith('secret') ? 'the Secret' : kind.startsWith('configMap') ? 'the ConfigMap' : kind} ${object}`.trim();
}
