/** Recognizes the sidecar of an etcd pod, and describes what it reports about its member's volume. */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import type { ClusterConfig, Config } from '../config/types.ts';
import { hasData } from '../data-dir/data-dir.ts';
import { type DiskRoom, parseDiskRoom, readDiskRoom } from '../data-dir/disk.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { ignoreErrno } from '../util/errno.ts';
import { sendRequest } from '../util/net/http-request.ts';
import { withTimeout } from '../util/timeouts.ts';

// Recognizes the etcd-warden container in a pod of the chart's `sidecar` mode. docs/contributing/decisions/sidecar.md explains the design.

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

// What a sidecar reports about its member's volume, and how the other pods query it.

/** The response of `GET /volume`. */
export interface VolumeReport {
  readonly pod: string;
  readonly data: 'present' | 'none';
  /** A random ID that a volume has only until it gets its first data. */
  readonly id?: string | undefined;
  /** The IDs of the volumes with which the cluster was created. */
  readonly founders?: readonly string[] | undefined;
  /** Absent if it cannot be measured. */
  readonly disk?: DiskRoom | undefined;
}

/** Files next to the data directory. */
export const VOLUME_FILES = { id: 'volume-id', founders: 'founders', consent: 'new-cluster' } as const;

const TIMEOUT_MS = 3_000;
const MAX_RESPONSE_BYTES = 16_384;

export function volumeFile(dataDir: string, file: keyof typeof VOLUME_FILES): string {
  return join(dirname(dataDir), VOLUME_FILES[file]);
}

/** @throws if the volume is unreadable, which must not look as if it were empty */
export async function readVolume({ name: pod, dataDir }: SidecarPod): Promise<VolumeReport> {
  const read = async (): Promise<VolumeReport> => {
    // Reads in the reverse order of the writes, so that a report of data includes the founders.
    const data = (await hasData(dataDir)) ? 'present' : 'none';
    const [id] = (await readLines(volumeFile(dataDir, 'id'))) ?? [];
    const founders = await readLines(volumeFile(dataDir, 'founders'));
    return { pod, data, id, founders };
  };
  const report = await withDiskTimeout(dataDir, read, { timeoutMs: TIMEOUT_MS });
  // A new volume has no data directory yet.
  return { ...report, disk: (await readDiskRoom(dataDir)) ?? (await readDiskRoom(dirname(dataDir))) };
}

async function readLines(path: string): Promise<string[] | undefined> {
  const text = await readFile(path, 'utf8').catch(ignoreErrno('ENOENT'));
  return text?.split('\n').filter((line) => line !== '');
}

/**
 * Queries all pods of the StatefulSet, and omits those that do not respond.
 * @param listen `http.listen`, which is the same in all pods
 */
export async function fetchVolumes(own: SidecarPod, listen: string | undefined, signal: AbortSignal): Promise<Map<string, VolumeReport>> {
  const port = /:(\d+)$/.exec(listen ?? '')?.[1];
  const reports = await Promise.all(
    [...own.peerUrls].map(async ([pod, peerUrl]) => {
      try {
        if (pod === own.name) return await readVolume(own);
        if (port === undefined) return undefined;
        return parseVolumeReport(await fetchText(`http://${new URL(peerUrl).hostname}:${port}/volume`, signal), pod);
      } catch {
        return undefined;
      }
    }),
  );
  signal.throwIfAborted();
  return new Map(reports.flatMap((report) => (report === undefined ? [] : [[report.pod, report]])));
}

/** @param pod the pod that was queried; a stale DNS record can lead to a different one */
export function parseVolumeReport(text: string, pod: string): VolumeReport | undefined {
  const { pod: name, data, id, founders, disk } = JSON.parse(text) as Record<string, unknown>;
  const isValid =
    name === pod &&
    ['present', 'none'].includes(data as string) &&
    (id === undefined || typeof id === 'string') &&
    (founders === undefined || (Array.isArray(founders) && founders.every((each) => typeof each === 'string')));
  return isValid ? ({ pod, data, id, founders, disk: parseDiskRoom(disk) } as VolumeReport) : undefined;
}

/** Returns the body for any status. Unlike `fetch`, this ignores the proxy in the environment. */
async function fetchText(url: string, signal: AbortSignal): Promise<string> {
  const { body, isTooLarge } = await withTimeout(TIMEOUT_MS, signal, (inner) =>
    sendRequest(url, { signal: inner, maxBytes: MAX_RESPONSE_BYTES }),
  );
  if (isTooLarge) throw new Error(`the response of ${url} is too long`);
  return body.toString();
}
