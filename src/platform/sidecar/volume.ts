/** What a sidecar reports about its member's volume, and how the other pods query it. */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { hasData } from '../../data-dir/data-dir.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { sendRequest } from '../../util/net/http-request.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { SidecarPod } from './pod.ts';
import { type DiskRoom, parseDiskRoom, readDiskRoom } from '../../data-dir/disk.ts';
import { ignoreErrno } from '../../util/errno.ts';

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
