/** Resolves the environment variables of a container in one pod of a StatefulSet. */
import { isObject, listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { unknown } from './unknown-values.ts';

export interface PodIdentity {
  readonly pod: string;
  readonly ordinal: string;
  readonly namespace: string | undefined;
}

export type Variables = ReadonlyMap<string, string>;

export function variablesOf(container: JsonObject, identity: PodIdentity): Variables {
  const variables = new Map<string, string>();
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

function referenced(from: JsonObject, name: string, { pod, ordinal, namespace }: PodIdentity): string {
  const field = textOf(partOf(from, 'fieldRef', 'fieldPath'));
  const known: Readonly<Record<string, string | undefined>> = {
    'metadata.name': pod,
    'metadata.namespace': namespace,
    "metadata.labels['statefulset.kubernetes.io/pod-name']": pod,
    "metadata.labels['apps.kubernetes.io/pod-index']": ordinal,
  };
  return known[field] ?? unknown(`the environment variable ${name}, which comes from ${field === '' ? sourceText(from) : field}`);
}

function sourceText(from: JsonObject): string {
  const [[kind, source] = ['elsewhere', null]] = Object.entries(from);
  const object = isObject(source) ? textOf(source['name']) : '';
  return `${kind.startsWith('secret') ? 'the Secret' : kind.startsWith('configMap') ? 'the ConfigMap' : kind} ${object}`.trim();
}
