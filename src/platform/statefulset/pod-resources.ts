/** Sizes the temporary pods of a command, so that they fit on a full node and into a ResourceQuota. Pure. */
import { partOf, textOf } from '../../kubernetes/json.ts';
import type { Container } from '../../kubernetes/objects.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { minimum } from '../../util/values.ts';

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
