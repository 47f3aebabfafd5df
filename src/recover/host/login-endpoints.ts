/** Finds where to log in while this host's member is down, if the operator has given a password but no endpoints. */
import type { ClusterConfig } from '../../config/types.ts';
import { isHttp, votersInSettings } from '../../doctor/host/addresses.ts';
import { accessOf, withoutLogin } from '../../etcd/client/access.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { isServing } from '../../platform/service/start.ts';
import { probeAddresses } from '../../backup/succession/member-responses.ts';
import { withHostOf } from './local-member.ts';

/**
 * Only configured endpoints get the password. The hosts in etcd's own `initial-cluster` count as such, but that setting
 * can be out of date. So a host must first present a certificate from the CA, and the cluster ID of this host's data.
 */
export async function withLoginEndpoints(cluster: ClusterConfig, instance: EtcdInstance, signal: AbortSignal): Promise<ClusterConfig> {
  const [localUrl = ''] = cluster.endpoints;
  const verifiesHosts = localUrl.startsWith('https:') && !cluster.tls.insecureSkipVerify;
  if (cluster.user === undefined || !verifiesHosts || (await isServing(localUrl, signal))) return cluster;
  const peers = votersInSettings(instance).filter(({ name }) => name !== instance.effective.name);
  const urls = peers.flatMap(({ peerUrls }) => peerUrls.filter((url) => isHttp(url))).map((url) => withHostOf(url, localUrl));
  const anonymous = withoutLogin(accessOf(cluster));
  const memberResponses = await probeAddresses(anonymous, urls, { keyPrefix: cluster.keyPrefix, signal });
  // A member without data has no cluster ID. Then the hosts must agree on one.
  const clusterId = instance.identity?.clusterId ?? memberResponses[0]?.clusterId;
  if (memberResponses.some((each) => each.clusterId !== clusterId)) return cluster;
  return { ...cluster, endpoints: [...cluster.endpoints, ...memberResponses.map(({ endpoint }) => endpoint)] };
}
