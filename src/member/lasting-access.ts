/** Keeps a command connected to the cluster after it has stopped or removed the member at the given endpoints. */
import { credentialsOf } from '../etcd/client/credentials.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { detectLoadBalancer } from '../etcd/cluster/load-balancer.ts';
import { healthyOf } from '../etcd/cluster/voters.ts';
import type { ClusterAccess, ClusterView, Member } from '../etcd/types.ts';
import { abortAfter } from '../util/timeouts.ts';

/** Returns the addresses at which the healthy voters other than `leaving` have responded. */
export function otherEndpointsOf(view: ClusterView, leaving: Pick<Member, 'id'> | undefined): string[] {
  return healthyOf(view).flatMap(({ id, endpoint }) => (id === leaving?.id ? [] : (endpoint ?? [])));
}

/** Also queries these discovered addresses. They do not receive the password, and discovery stays as configured. */
export function lastingAccessOf(access: ClusterAccess, discovered: readonly string[]): ClusterAccess {
  return { ...access, endpoints: [...access.endpoints, ...discovered], configured: access.configured ?? access.endpoints };
}

/** Whether a configured endpoint leads to a healthy voter other than `leaving`, directly or through a load balancer. */
export async function reachesOtherVoter(access: ClusterAccess, view: ClusterView, leaving: Member, signal: AbortSignal): Promise<boolean> {
  const urls = credentialsOf(access).endpoints.map(({ url }) => url);
  if (otherEndpointsOf(view, leaving).some((url) => urls.includes(url))) return true;
  async function leadsElsewhere(url: string): Promise<boolean> {
    const limited = abortAfter(access.dialTimeoutMs, signal);
    const status = await withMember(access, url, (client) => client.status(limited)).catch(() => undefined);
    if (status?.clusterId !== view.clusterId) return false;
    if (status.memberId === leaving.id) return detectLoadBalancer(access, url, leaving, view.members, signal);
    return healthyOf(view).some(({ id }) => id === status.memberId);
  }
  const results = await Promise.all(urls.map(leadsElsewhere));
  signal.throwIfAborted();
  return results.includes(true);
}

/** False if a user is configured, but the cluster has authentication disabled. */
export async function needsLogin(access: ClusterAccess, signal: AbortSignal): Promise<boolean> {
  const credentials = credentialsOf(access);
  const tokens = await Promise.all(credentials.endpoints.map((at) => credentials.fetchToken(at, { signal, optional: true })));
  return tokens.some((token) => token !== undefined);
}
