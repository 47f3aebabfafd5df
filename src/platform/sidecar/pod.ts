/** Recognizes the etcd-warden container in a pod of the chart's `sidecar` mode. docs/contributing/decisions/sidecar.md explains the design. */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import type { ClusterConfig, Config } from '../../config/types.ts';

/**
 * - `guarded`: etcd starts only with data, and this container has the volume.
 * - `unguarded`: an earlier chart, whose etcd bootstraps whenever it has no data.
 * - `patched`: an earlier chart, guarded for the duration of a member replacement.
 */
export const POD_KINDS = ['guarded', 'unguarded', 'patched'] as const;
export type PodKind = (typeof POD_KINDS)[number];

export interface SidecarPod {
  /** The name of the pod and of its member. */
  readonly name: string;
  readonly kind: PodKind;
  /** The etcd data directory in this container. Undefined if the pod is `unguarded`. */
  readonly dataDir: string | undefined;
  /** The peer URL of each pod of the StatefulSet, in the order of their ordinals. */
  readonly peerUrls: ReadonlyMap<string, string>;
}

/** The names lack the prefix `ETCD_WARDEN_`, because they are not options, and every image must ignore or accept them. */
export const DATA_DIR_VARIABLE = 'SIDECAR_DATA_DIR';
export const INITIAL_CLUSTER_VARIABLE = 'SIDECAR_INITIAL_CLUSTER';
export const VOLUME_PATH = '/var/lib/etcd-volume';
/** Every version of the chart mounts this subdirectory of the member's volume. */
export const CHANGES_PATH = '/var/lib/etcd-warden-changes';

/**
 * etcd exits if it cannot open a log output, and this path leads to /dev/null only if the WAL directory exists.
 * Creating that directory therefore lets an etcd without data start.
 */
export const START_GUARD = {
  ETCD_INITIAL_CLUSTER_STATE: 'existing',
  // The default logger of etcd 3.4 accepts only one output.
  ETCD_LOGGER: 'zap',
  ETCD_LOG_OUTPUTS: 'stderr,/var/lib/etcd/data/member/wal/../../../../../../dev/null',
} as const;

export interface Container {
  readonly env: NodeJS.ProcessEnv;
  readonly hostname: string;
  readonly exists: (path: string) => boolean;
}

const CHART_CLIENT_URL = /^(https?):\/\/(([a-z0-9-]+)-\d+)\.\3:2379$/;

/** @returns undefined unless this process runs in an etcd pod */
export function detectSidecarPod(
  { endpoints }: Pick<ClusterConfig, 'endpoints'>,
  { env, hostname: name, exists }: Container = { env: process.env, hostname: hostname(), exists: existsSync },
): SidecarPod | undefined {
  const dataDir = env[DATA_DIR_VARIABLE] || undefined;
  const initialCluster = env[INITIAL_CLUSTER_VARIABLE];
  if (dataDir !== undefined && initialCluster !== undefined) {
    const peerUrls = new Map(initialCluster.split(',').map((pair) => pair.split('=', 2) as [string, string]));
    return peerUrls.has(name) ? { name, kind: 'guarded', dataDir, peerUrls } : undefined;
  }
  const peerUrls = new Map(
    endpoints.flatMap((endpoint) => {
      const [, scheme, pod, service] = CHART_CLIENT_URL.exec(endpoint) ?? [];
      return pod === undefined ? [] : [[pod, `${scheme}://${pod}.${service}:2380`] as const];
    }),
  );
  if (!peerUrls.has(name) || !exists(CHANGES_PATH)) return undefined;
  return { name, kind: dataDir === undefined ? 'unguarded' : 'patched', dataDir, peerUrls };
}

export function initialClusterOfPods({ peerUrls }: Pick<SidecarPod, 'peerUrls'>): string {
  return [...peerUrls].map(([name, url]) => `${name}=${url}`).join(',');
}

/** @returns the pod that has one of these peer URLs */
export function podWithPeerUrl({ peerUrls }: Pick<SidecarPod, 'peerUrls'>, urls: readonly string[]): string | undefined {
  return [...peerUrls].find(([, url]) => urls.includes(url))?.[0];
}

/** Like {@link detectSidecarPod}, but undefined for the other clusters that a release backs up. */
export function sidecarPodOf(cluster: ClusterConfig, { clusters }: Pick<Config, 'clusters'>): SidecarPod | undefined {
  const pod = detectSidecarPod(cluster);
  return pod !== undefined && (Object.keys(clusters).length === 1 || isClusterOfPod(cluster, pod)) ? pod : undefined;
}

export function isClusterOfPod({ endpoints }: Pick<ClusterConfig, 'endpoints'>, { peerUrls }: SidecarPod): boolean {
  const hosts = [...peerUrls.values()].map((url) => new URL(url).hostname);
  return endpoints.some((endpoint) => {
    const host = endpoint.replace(/^\w+:\/\//, '').replace(/:\d+\/?$/, '');
    return hosts.some((each) => host === each || host.startsWith(`${each}.`));
  });
}
