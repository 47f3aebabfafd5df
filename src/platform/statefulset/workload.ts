/** Reads the workload that a flag such as `--statefulset` names, and sizes the temporary pods that run beside it. */
import { usageError } from '../../errors.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { Container, KubernetesObject } from '../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { minimum } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { closest } from '../../util/suggestions.ts';
import { type Kubectl, nameOf } from './kubectl.ts';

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

// Sizes the temporary pods of a command, so that they fit on a full node and into a ResourceQuota. Pure.

export interface Sizing {
  /** Otherwise the pod requests nothing, so that it fits next to etcd on a full node. */
  readonly reservesResources: boolean;
  /** The highest CPU limit that the quotas leave for each pod, in millicores. */
  readonly cpuShare?: number | undefined;
}

/** A slower pod would run into timeouts. The API server's refusal is then clearer. */
const MIN_MILLICORES = 100;

/** @returns undefined if no quota on `limits.cpu` applies to all pods */
export function cpuShareOf(quotas: readonly JsonObject[], pods: number): number | undefined {
  const rooms = quotas.flatMap((quota) => {
    const isScoped = ['scopes', 'scopeSelector'].some((field) => partOf(quota, 'spec', field) !== undefined);
    const [hard, used = 0] = ['hard', 'used'].map((field) => millicoresOf(partOf(quota, 'status', field, 'limits.cpu')));
    return isScoped || hard === undefined ? [] : [hard - used];
  });
  if (rooms.length === 0) return undefined;
  return Math.max(MIN_MILLICORES, Math.floor(minimum(rooms) / pods));
}

/** Less CPU only slows a pod down. Less memory would kill it, so that limit stays. */
export function temporaryResourcesOf({ resources }: Container, { reservesResources, cpuShare }: Sizing): JsonObject {
  const capped = (amounts: JsonObject | null | undefined): JsonObject => {
    const isAboveShare = cpuShare !== undefined && (millicoresOf(amounts?.['cpu']) ?? 0) > cpuShare;
    return { ...amounts, ...(isAboveShare && { cpu: `${cpuShare}m` }) };
  };
  return { limits: capped(resources?.limits), requests: reservesResources ? capped(resources?.requests) : { cpu: '0', memory: '0' } };
}

/** The API server writes CPU as `2`, `1500m` or `1k`. */
function millicoresOf(quantity: Json | undefined): number | undefined {
  const [, digits, suffix] = /^(\d+)([mk])?$/.exec(textOf(quantity)) ?? [];
  if (digits === undefined) return undefined;
  if (suffix === 'm') return Number(digits);
  return Number(digits) * (suffix === 'k' ? 1_000_000 : 1_000);
}
