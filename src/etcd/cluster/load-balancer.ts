/**
 * Detects whether an address is a load balancer (`etcd gateway`, HAProxy, a Kubernetes Service). Each new connection
 * may then reach a different member, so calls for a specific member must not use that address.
 */
import { getOrCreate } from '../../util/values.ts';
import { withMember } from '../client/member-client.ts';
import type { ClusterAccess, ListedMember } from '../types.ts';

/** With three members, a random balancer goes undetected once in 27 times. A round-robin balancer is always detected. */
const PROBE_CONNECTIONS = 3;
/** Results are cached because probes are frequent: a daemon runs for months, and maintenance probes every second. */
const CACHE_TTL_MS = 5 * 60_000;

interface CacheEntry {
  readonly balances: boolean;
  readonly atMs: number;
}

const caches = new WeakMap<ClusterAccess, Map<string, CacheEntry>>();

/**
 * @param endpoint the address at which `member` has just responded
 * @param listed all members of the cluster
 */
export async function detectLoadBalancer(
  access: ClusterAccess,
  endpoint: string,
  member: ListedMember,
  listed: readonly ListedMember[],
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (listed.length < 2 || advertises(member, endpoint)) return false;
  const cache = getOrCreate(caches, access, () => new Map<string, CacheEntry>());
  const cached = cache.get(endpoint);
  if (cached !== undefined && performance.now() - cached.atMs < CACHE_TTL_MS) return cached.balances;
  const ids = await Promise.all(Array.from({ length: PROBE_CONNECTIONS }, () => fetchMemberId(access, endpoint, signal)));
  const balances = ids.some((id) => id !== undefined && id !== member.id);
  if (ids.some((id) => id !== undefined)) cache.set(endpoint, { balances, atMs: performance.now() });
  return balances;
}

export function advertises({ clientUrls }: ListedMember, endpoint: string): boolean {
  return clientUrls.some((url) => url.replace(/\/$/, '') === endpoint);
}

/** Opens a new connection for each call. */
async function fetchMemberId(access: ClusterAccess, endpoint: string, signal: AbortSignal | undefined): Promise<bigint | undefined> {
  // The member responded a moment ago, so a failure leaves the decision to the next probe.
  const status = await withMember(access, endpoint, (client) => client.status(signal)).catch(() => undefined);
  return status?.memberId;
}
