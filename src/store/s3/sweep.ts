/** Aborts unfinished multipart uploads. They are invisible, but the bucket owner pays for them. */
import { AbortMultipartUploadCommand, ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { parseKey } from '../../format/object-keys.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { SweepOptions, SweepReport } from '../../disk/temporary-files.ts';
import type { Bucket } from './bucket.ts';
import { CallFault } from '../calls.ts';

/**
 * Aborts all uploads of `key`, which are ours because keys are unique. If the response to a create request was lost,
 * this is the only way to find the upload. Errors are ignored, because the sweep retries later.
 * @param except the ID of an upload that continues
 */
export async function abandonUploads(bucket: Bucket, key: string, except: string | undefined): Promise<void> {
  const signal = abortAfter(bucket.tuning.cleanupTimeoutMs);
  try {
    const { Key } = bucket.object(key);
    for (const upload of await listUploads(bucket, Key, signal))
      if (upload.key === Key && upload.id !== except) await abort(bucket, upload, signal);
  } catch {}
}

/** Aborts old uploads of our objects. */
export async function sweepUploads(bucket: Bucket, { signal, now, olderThanMs }: SweepOptions): Promise<SweepReport> {
  const removed: { what: 'multipart-upload'; name: string }[] = [];
  for (const upload of await listUploads(bucket, bucket.prefix, signal)) {
    const name = upload.key.slice(bucket.prefix.length);
    if (!upload.key.startsWith(bucket.prefix) || parseKey(name) === undefined) continue;
    if (upload.startedMs === undefined || now.getTime() - upload.startedMs <= olderThanMs) continue;
    if (await abort(bucket, upload, signal)) removed.push({ what: 'multipart-upload', name });
  }
  return { removed };
}

interface UnfinishedUpload {
  /** The key including the prefix. */
  readonly key: string;
  readonly id: string;
  readonly startedMs: number | undefined;
}

/** Returns false if the upload has already been completed or aborted. */
async function abort(bucket: Bucket, { key, id }: UnfinishedUpload, signal: AbortSignal): Promise<boolean> {
  const input = { Bucket: bucket.Bucket, Key: key, UploadId: id };
  try {
    await bucket.call(`abort of the upload of ${key}`, (send) => send(new AbortMultipartUploadCommand(input)), {
      signal,
      expects: ['no-parts', 'missing'],
    });
    return true;
  } catch (error) {
    if (error instanceof CallFault) return false;
    throw error;
  }
}

/** Each page has a thousand uploads. The next sweep handles the rest. */
const MAX_PAGES = 100;

/** Lists all uploads first, because an abort could shift the following pages. */
async function listUploads(bucket: Bucket, prefix: string, signal: AbortSignal): Promise<UnfinishedUpload[]> {
  const uploads: UnfinishedUpload[] = [];
  let marker: { KeyMarker?: string; UploadIdMarker?: string } = {};
  for (let pages = 1; ; pages++) {
    const input = { Bucket: bucket.Bucket, Prefix: prefix, ...marker };
    const page = await bucket.call('LIST of multipart uploads', (send) => send(new ListMultipartUploadsCommand(input)), { signal });
    for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
      if (Key !== undefined && UploadId !== undefined) uploads.push({ key: Key, id: UploadId, startedMs: Initiated?.getTime() });
    }
    const { IsTruncated, NextKeyMarker, NextUploadIdMarker } = page;
    if (IsTruncated !== true || NextKeyMarker === undefined || NextKeyMarker === marker.KeyMarker || pages >= MAX_PAGES) return uploads;
    marker = { KeyMarker: NextKeyMarker, ...(NextUploadIdMarker === undefined ? {} : { UploadIdMarker: NextUploadIdMarker }) };
  }
}
