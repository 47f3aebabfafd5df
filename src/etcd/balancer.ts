/**
 * Detects whether an address is a load balancer (`etcd gateway`, HAProxy, a Kubernetes Service). Each new connection
 * may then reach a different member, so calls for a specific member must not use that address.
 */
import { withMember } from './member.ts';
import type { ClusterAccess, ListedMember } from './types.ts';

/** With three members, a random balancer goes undetected once in 27 times. A round-robin balancer is always detected. */
const CONNECTIONS = 3;
/** Results are cached because probes are frequent: a daemon runs for months, and maintenance probes every second. */
const REMEMBERED_MS = 5 * 60_000;

interface Known {
  readonly balances: boolean;
  readonly atMs: number;
}

const known = new WeakMap<ClusterAccess, Map<string, Known>>();

/**
 * @param endpoint the address at which `member` has just responded
 * @param listed all members of the cluster
 */
export async function isBalancer(
  access: ClusterAccess,
  endpoint: string,
  member: ListedMember,
  listed: readonly ListedMember[],
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (listed.length < 2 || advertises(member, endpoint)) return false;
  const remembered = known.get(access) ?? new Map<string, Known>();
  known.set(access, remembered);
  const before = remembered.get(endpoint);
  if (before !== undefined && performance.now() - before.atMs < REMEMBERED_MS) return before.balances;
  const ids = await Promise.all(Array.from({ length: CONNECTIONS }, () => idAt(access, endpoint, signal)));
  const balances = ids.some((id) => id !== undefined && id !== member.id);
  if (ids.some((id) => id !== undefined)) remembered.set(endpoint, { balances, atMs: performance.now() });
  return balances;
}

export function advertises({ clientUrls }: ListedMember, endpoint: string): boolean {
  return clientUrls.some((url) => url.replace(/\/$/, '') === endpoint);
}

/** Opens a new connection for each call. */
async function idAt(access: ClusterAccess, endpoint: string, signal: AbortSignal | undefined): Promise<bigint | undefined> {
  try {
    return (await withMember(access, endpoint, (client) => client.status(signal))).memberId;
  } catch {
    return undefined; // it responded a moment ago, so leave the decision to the next probe
  }
}
