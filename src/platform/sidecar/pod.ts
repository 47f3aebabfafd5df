/** Recognizes the etcd-warden container in a pod of the chart's `sidecar` mode. docs/contributing/decisions/sidecar.md explains the design. */
import { hostname } from 'node:os';
import type { ClusterConfig, Config } from '../../config/types.ts';

export interface SidecarPod {
  /** The name of the pod and of its member. */
  readonly name: string;
  /** The etcd data directory in this container. */
  readonly dataDir: string;
  /** The peer URL of each pod of the StatefulSet, in the order of their ordinals. */
  readonly peerUrls: ReadonlyMap<string, string>;
}

/** The names lack the prefix `ETCD_WARDEN_`, because they are not options. */
export const DATA_DIR_VARIABLE = 'SIDECAR_DATA_DIR';
export const INITIAL_CLUSTER_VARIABLE = 'SIDECAR_INITIAL_CLUSTER';
export const VOLUME_PATH = '/var/lib/etcd-volume';

export interface Container {
  readonly env: NodeJS.ProcessEnv;
  readonly hostname: string;
}

/** @returns undefined unless this process runs in an etcd pod */
export function detectSidecarPod({ env, hostname: name }: Container = { env: process.env, hostname: hostname() }): SidecarPod | undefined {
  const dataDir = env[DATA_DIR_VARIABLE] || undefined;
  const initialCluster = env[INITIAL_CLUSTER_VARIABLE];
  if (dataDir === undefined || initialCluster === undefined) return undefined;
  const peerUrls = new Map(initialCluster.split(',').map((pair) => pair.split('=', 2) as [string, string]));
  return peerUrls.has(name) ? { name, dataDir, peerUrls } : undefined;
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
  const pod = detectSidecarPod();
  return pod !== undefined && (Object.keys(clusters).length === 1 || isClusterOfPod(cluster, pod)) ? pod : undefined;
}

export function isClusterOfPod({ endpoints }: Pick<ClusterConfig, 'endpoints'>, { peerUrls }: SidecarPod): boolean {
  const hosts = [...peerUrls.values()].map((url) => new URL(url).hostname);
  return endpoints.some((endpoint) => {
    const host = endpoint.replace(/^\w+:\/\//, '').replace(/:\d+\/?$/, '');
    return hosts.some((each) => host === each || host.startsWith(`${each}.`));
  });
}
