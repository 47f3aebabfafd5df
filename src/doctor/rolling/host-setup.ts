/** Detects how the members' hosts run etcd, as far as this host shows it. */
import { resolvesToThisHost } from '../../etcd/cluster/address-probes.ts';
import { type DetectedPlatform, detectPlatform } from '../../platform/platform.ts';
import { readEtcdUnitFiles } from '../../platform/systemd-unit.ts';
import { readOwnNamespace, statefulSetOfUrls } from '../../platform/statefulset/hosts.ts';
import type { MemberHost } from '../../platform/platform-table.ts';
import type { CheckContext } from '../types.ts';

const DNS_LOOKUP_TIMEOUT_MS = 2_000;

/**
 * Members usually run in the same way, so one host is representative of all. A host without a member is not.
 * @throws only when the signal aborts
 */
export async function detectHostSetup(checkContext: Pick<CheckContext, 'cluster' | 'view' | 'context'>, root = '/'): Promise<MemberHost> {
  const { platform = 'plain', openshift, unit: pods } = (await detectMemberPlatform(checkContext, root)) ?? {};
  if (openshift === true) return { platform: 'openshift' };
  if (platform === 'statefulset' && pods !== undefined) return { platform, unit: pods };
  if (platform !== 'systemd') return { platform };
  const unit = await readEtcdUnitFiles(root);
  return unit === undefined ? { platform: 'plain' } : { platform, unit: unit.name, files: unit.files };
}

/**
 * @returns undefined if this host has no member, `restore.platform` is not set, and the members are not pods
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
  if (configured === 'auto' && !(await hasLocalMember(urls, signal))) return undefined;
  const found = await detectPlatform(signal, root);
  return configured === 'auto' || configured === found.platform ? found : { platform: configured, reason: 'restore.platform is set' };
}

async function hasLocalMember(urls: readonly string[], signal: AbortSignal): Promise<boolean> {
  const here = await Promise.all(
    urls.map((url) => resolvesToThisHost(url, { signal, timeoutMs: DNS_LOOKUP_TIMEOUT_MS }).catch(() => false)),
  );
  signal.throwIfAborted();
  return here.includes(true);
}
