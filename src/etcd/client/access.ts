import type { ClusterConfig } from '../../config/types.ts';
import { getOrCreate } from '../../util/values.ts';
import { parseEndpoint } from '../transport/endpoint.ts';
import type { ClusterAccess } from '../types.ts';

/** Caches one access object per configuration, because clients share an auth token only if they use the same object. */
const accessCache = new WeakMap<ClusterConfig, ClusterAccess>();

export function accessOf(cluster: ClusterConfig): ClusterAccess {
  return getOrCreate(accessCache, cluster, () => toAccess(cluster));
}

/** Restricts the access to the given endpoints, whether they are configured or discovered. */
export function accessThrough(access: ClusterAccess, endpoints: readonly string[]): ClusterAccess {
  return { ...access, endpoints, configured: access.configured ?? access.endpoints, discover: false };
}

/** For calls that must work without a login, which needs a quorum. A client certificate is still sent. */
export function withoutLogin(access: ClusterAccess): ClusterAccess {
  return { ...access, user: undefined, password: undefined };
}

/**
 * Learners accept no writes and cannot grant the lock.
 * @returns access to the voters at their own addresses, if the configuration lists only learners
 */
export function voterFallbackAccess(
  access: ClusterAccess,
  members: readonly { readonly endpoint?: string | undefined; readonly voter: boolean; readonly reachable: boolean }[],
): ClusterAccess | undefined {
  const { caFile, certFile } = access.tls ?? {};
  const configured = access.endpoints.map((address) => parseEndpoint(address, (caFile ?? certFile) !== undefined).url);
  const configuredMembers = members.filter(({ endpoint = '' }) => configured.includes(endpoint));
  const voters = members.flatMap(({ voter, reachable, endpoint }) => (voter && reachable && endpoint !== undefined ? [endpoint] : []));
  if (configuredMembers.length === 0 || configuredMembers.some(({ voter }) => voter) || voters.length === 0) return undefined;
  return { ...accessThrough(access, voters), discover: access.discover };
}

function toAccess(cluster: ClusterConfig): ClusterAccess {
  const { password } = cluster;
  return {
    name: cluster.name,
    endpoints: cluster.endpoints,
    tls: cluster.tls,
    user: cluster.user,
    password: password === undefined ? undefined : () => password.read(),
    requestTimeoutMs: cluster.requestTimeoutMs,
    dialTimeoutMs: cluster.dialTimeoutMs,
    streamIdleTimeoutMs: cluster.streamIdleTimeoutMs,
    discover: cluster.discover,
    knownMembers: cluster.knownMembers,
    metrics: cluster.maintenance.metrics,
  };
}
