/** Detects how the members' hosts run etcd, as far as this host shows it. */
import { isOfThisMachine } from '../../etcd/peers.ts';
import { type DetectedPlatform, detectPlatform } from '../../platform/platform.ts';
import { etcdUnitFiles } from '../../platform/systemd-unit.ts';
import { ownNamespace, setOfPods } from '../../platform/statefulset/hosts.ts';
import type { Machine } from '../../platform/table.ts';
import type { Scene } from '../types.ts';

const PATIENCE_MS = 2_000;

/**
 * Members usually run in the same way, so one host is representative of all. A host without a member is not.
 * @throws only when the signal aborts
 */
export async function machineOf(scene: Pick<Scene, 'cluster' | 'view' | 'context'>, root = '/'): Promise<Machine> {
  const { platform = 'plain', openshift, unit: pods } = (await platformOfMembers(scene, root)) ?? {};
  if (openshift === true) return { platform: 'openshift' };
  if (platform === 'statefulset' && pods !== undefined) return { platform, unit: pods };
  if (platform !== 'systemd') return { platform };
  const unit = await etcdUnitFiles(root);
  return unit === undefined ? { platform: 'plain' } : { platform, unit: unit.name, files: unit.files };
}

/**
 * @returns undefined if this host has no member, `restore.platform` is not set, and the members are not pods
 * @throws only when the signal aborts
 */
export async function platformOfMembers(
  { cluster, view, context: { signal } }: Pick<Scene, 'cluster' | 'view'> & { readonly context: Pick<Scene['context'], 'signal'> },
  root = '/',
): Promise<DetectedPlatform | undefined> {
  const configured = cluster.restore.platform;
  // If no member responds, only the endpoints are known.
  const urls = view.members.length === 0 ? cluster.endpoints : view.members.flatMap(({ peerUrls }) => peerUrls);
  const pods = setOfPods(urls);
  if (pods !== undefined) {
    const namespace = pods.namespace ?? (await ownNamespace(root)) ?? '';
    return { platform: 'statefulset', unit: `${namespace}/${pods.name}`, reason: 'the member addresses name its pods' };
  }
  if (configured === 'auto' && !(await isHere(urls, signal))) return undefined;
  const found = await detectPlatform(signal, root);
  return configured === 'auto' || configured === found.platform ? found : { platform: configured, reason: 'restore.platform is set' };
}

async function isHere(urls: readonly string[], signal: AbortSignal): Promise<boolean> {
  const here = await Promise.all(urls.map((url) => isOfThisMachine(url, { signal, patienceMs: PATIENCE_MS }).catch(() => false)));
  signal.throwIfAborted();
  return here.includes(true);
}
