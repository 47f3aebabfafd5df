/** Detects how the members' hosts run etcd, as far as this host shows it. */
import { hex } from '../../etcd/ids.ts';
import { type DetectedPlatform, detectPlatform } from '../../platform/platform.ts';
import { readOwnNamespace } from '../../platform/statefulset/hosts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { type MemberHost, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { readRancherNode } from '../../platform/instances/distributions.ts';
import type { CheckContext } from '../types.ts';

/**
 * Members usually run in the same way, so one host is representative of all. A host without a member is not.
 * @throws only when the signal aborts
 */
export async function detectHostSetup(checkContext: Pick<CheckContext, 'cluster' | 'view' | 'context'>, root = '/'): Promise<MemberHost> {
  const { platform = 'plain', openshift, unit } = (await detectMemberPlatform(checkContext, root)) ?? {};
  return openshift === true ? { platform: 'openshift' } : { platform, ...(unit === undefined ? {} : { unit }) };
}

/**
 * @returns undefined if no etcd on this host is a member, `restore.platform` is not set, and the members are not pods
 * @throws only when the signal aborts
 */
export async function detectMemberPlatform(
  {
    cluster,
    view,
    context: { signal },
  }: Pick<CheckContext, 'cluster' | 'view'> & { readonly context: Pick<CheckContext['context'], 'signal'> },
  root = '/',
): Promise<DetectedPlatform | undefined> {
  const configured = cluster.restore.platform;
  // If no member responds, only the endpoints are known.
  const urls = view.members.length === 0 ? cluster.endpoints : view.members.flatMap(({ peerUrls }) => peerUrls);
  const pods = statefulSetOfUrls(urls);
  if (pods !== undefined) {
    const namespace = pods.namespace ?? (await readOwnNamespace(root)) ?? '';
    return { platform: 'statefulset', unit: `${namespace}/${pods.name}`, reason: 'the member addresses name its pods' };
  }
  const { members } = view;
  const dataDir = cluster.restore.dataDir ?? cluster.dataDir;
  const query = {
    clusterIds: members.length === 0 ? [] : [hex(view.clusterId)],
    members,
    endpoints: cluster.endpoints,
    platform: configured,
    dataDirs: dataDir === undefined ? [] : [dataDir],
  };
  const found = await detectPlatform(query, signal, root);
  const { rancher } = PLATFORM_TABLE[found.platform];
  if (rancher !== undefined) return { ...found, rancherNode: await readRancherNode(rancher, root) };
  return configured === 'auto' && found.local === undefined ? undefined : found;
}
