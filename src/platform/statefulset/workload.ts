/** Reads the workload that a flag such as `--statefulset` names, and what else runs in its namespace. */
import { usageError } from '../../errors.ts';
import type { KubernetesObject } from '../../kubernetes/objects.ts';
import { command } from '../../util/quote.ts';
import { closest } from '../../util/suggestions.ts';
import { Kubectl, nameOf } from './kubectl.ts';
import { cpuShareOf } from './pod-resources.ts';

const TYPES = {
  statefulset: { kind: 'StatefulSet', spellings: /^(?:sts|statefulsets?)(?:\.apps)?$/ },
  cronjob: { kind: 'CronJob', spellings: /^(?:cj|cronjobs?)(?:\.batch)?$/ },
} as const;

export interface WorkloadReference {
  readonly type: keyof typeof TYPES;
  /** Undefined for the namespace of the kubectl context. */
  readonly namespace: string | undefined;
  readonly name: string;
}

/**
 * Accepts NAME and NAMESPACE/NAME, also with the type as kubectl prints it.
 * @throws WardenError `usage`
 */
export function parseReference(type: WorkloadReference['type'], text: string): WorkloadReference {
  const parts = text.trim().toLowerCase().split('/');
  const hasType = TYPES[type].spellings.test(parts.at(-2) ?? '');
  const path = (hasType ? parts.toSpliced(-2, 1) : parts).join('/');
  const [, namespace, name] = /^(?:([a-z0-9-]+)\/)?([a-z0-9][a-z0-9.-]*)$/.exec(path) ?? [];
  if (name === undefined) throw usageError(`--${type} must be NAMESPACE/NAME, not ${JSON.stringify(text)}`, listHint(type));
  return { type, namespace, name };
}

/** @throws WardenError `usage` if it does not exist */
export async function fetchWorkload(
  kubectl: Kubectl,
  type: WorkloadReference['type'],
  name: string,
  signal: AbortSignal,
): Promise<KubernetesObject> {
  const [object] = await kubectl.get([`${type}/${name}`], signal);
  if (object !== undefined) return object;
  const others = await kubectl.get([type], signal).catch(() => []);
  const near = closest(name, others.map(nameOf));
  throw usageError(
    `the namespace ${kubectl.namespace} has no ${TYPES[type].kind} ${name} (context ${kubectl.context})`,
    near === undefined ? listHint(type) : `did you mean ${near}?`,
  );
}

/**
 * Lists the workloads that may run etcd-warden for a StatefulSet, as far as the user may list them. Other StatefulSets
 * are left out, because their sidecars have the stores of another etcd.
 */
export async function fetchNeighbors(kubectl: Kubectl, signal: AbortSignal): Promise<KubernetesObject[]> {
  const lists = await Promise.all(['deployments', 'cronjobs'].map((type) => kubectl.get([type], signal).catch(() => [])));
  return lists.flat();
}

/** Returns the CPU limit with which this many more pods fit into the quotas, if the user may list those. */
export async function fetchCpuShare(kubectl: Kubectl, pods: number, signal: AbortSignal): Promise<number | undefined> {
  return cpuShareOf(await kubectl.get(['resourcequotas'], signal).catch(() => []), pods);
}

function listHint(type: WorkloadReference['type']): string {
  return `\`${command('kubectl', 'get', `${type}s`, '-A')}\` lists them`;
}
