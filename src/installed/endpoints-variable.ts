/** Notices that the shell's etcdctl points at another cluster than the configuration does. */
import { tryParseEndpoint } from '../config/formats/endpoint.ts';
import type { ClusterConfig } from '../config/types.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeEndpoints } from '../etcd/cluster/address-probes.ts';
import { haveSharedEndpoint } from '../platform/instances/endpoints.ts';

const PROBE_TIMEOUT_MS = 2_000;

export function targetText({ name, endpoints }: ClusterConfig): string {
  return `cluster ${name} at ${endpoints.join(',')}`;
}

/**
 * Never connects to the addresses in the variable, which must not get the credentials of the file.
 * @param variable the value of ETCDCTL_ENDPOINTS
 */
export async function findEndpointsWarning(
  variable: string,
  clusters: readonly ClusterConfig[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const parsed = variable.split(/[\s,"']+/).map((address) => tryParseEndpoint(address, false));
  const named = parsed.flatMap((endpoint) => ('problem' in endpoint ? [] : endpoint.url));
  const configured = clusters.flatMap(({ endpoints }) => endpoints);
  if (await haveSharedEndpoint(named, configured)) return undefined;
  const advertised = await Promise.all(clusters.map((cluster) => fetchClientUrls(cluster, signal).catch(() => [])));
  if (await haveSharedEndpoint(named, advertised.flat())) return undefined;
  const shown = named.length === 0 ? '' : ` (${named.map((url) => url.replace(/^https?:\/\//, '')).join(',')})`;
  return `ETCDCTL_ENDPOINTS${shown} is ignored, and names no known member: this command works on ${clusters.map(targetText).join(' and ')}. For another cluster, use --endpoints without a configuration file`;
}

async function fetchClientUrls(cluster: ClusterConfig, signal: AbortSignal): Promise<string[]> {
  const observations = await probeEndpoints(accessOf(cluster), { signal, timeoutMs: PROBE_TIMEOUT_MS });
  return observations.flatMap(({ members = [] }) => members.flatMap(({ clientUrls }) => clientUrls));
}
