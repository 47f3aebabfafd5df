/** Uploads an object with S3's multipart requests, and aborts unfinished uploads. */
import { createHash } from 'node:crypto';
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  ListMultipartUploadsCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import type { SweepOptions, SweepReport } from '../../disk/temporary-files.ts';
import { WardenError } from '../../errors.ts';
import { parseKey } from '../../format/object-keys.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { CallFault, type CallSettings } from '../calls.ts';
import { createObject, type Creation } from '../create.ts';
import type { Destination } from '../part-upload.ts';
import { PROBE_KEY, probeRequestSize, type RequestSizeOptions } from '../request-size.ts';
import type { StoreNote, UploadOptions } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { compositeOf, findObject, refuseExisting, type SentObject } from './head.ts';
import { type BodyChecksum, checksumOf, confirmOrRemove, isReceiptFor, putObject } from './put.ts';
import { rejectsOverwrites } from './service-features.ts';

export function destinationOf(bucket: Bucket, key: string, options: UploadOptions): Destination {
  const { signal, alwaysReadable = false } = options;
  return {
    tuning: bucket.tuning,
    requestTimeoutMs: bucket.requestTimeoutMs,
    refuseExisting: () => refuseExisting(bucket, key, options),
    putWhole: (body) => putObject(bucket, key, body, { signal, isData: !alwaysReadable, mayExist: true }),
    async putParts(sendAll, spool) {
      const upload = await create(bucket, key, !alwaysReadable, signal);
      crashPoint('after-create');
      let sent: SentObject;
      try {
        const watch = new UploadWatch(bucket);
        let hasReceipt = true;
        await sendAll(async (number, bytes, settings) => {
          const result = await sendPart(bucket, upload, number, bytes, { ...settings, watch });
          upload.parts[number - 1] = result.part;
          hasReceipt &&= result.hasReceipt;
        });
        const checksums = upload.parts.flatMap(({ ChecksumCRC32 }) => ChecksumCRC32 ?? []);
        const composite = checksums.length === upload.parts.length ? compositeOf(checksums) : undefined;
        sent = { key, size: spool.length, crc32: spool.crc32, composite, hasReceipt };
        crashPoint('before-complete');
        await completeUpload(bucket, upload, sent, signal);
      } catch (error) {
        // The parts of unfinished uploads are billed, so this runs even after `signal` has aborted.
        await abandonUpload(bucket, upload);
        throw error;
      }
      crashPoint('after-complete');
      return confirmOrRemove(bucket, sent, options);
    },
  };
}

/** Sends a part of an upload that does not exist. Its checksum is wrong too, in case the server ignores the upload ID. */
export async function checkPartSize(bucket: Bucket, options: RequestSizeOptions): Promise<StoreNote | undefined> {
  const ContentMD5 = createHash('md5').digest('base64');
  const input = { ...bucket.toUse(PROBE_KEY), UploadId: PROBE_KEY, PartNumber: 1, ContentMD5 };
  return probeRequestSize(
    bucket,
    (what, Body, settings) =>
      bucket.call(what, (send) => send(new UploadPartCommand({ ...input, Body, ContentLength: Body.length })), settings),
    options,
  );
}

async function create(bucket: Bucket, key: string, isData: boolean, signal: AbortSignal): Promise<Upload> {
  const input = bucket.toCreate(key, isData);
  let attempts = 0;
  let id: string | undefined;
  try {
    const { UploadId } = await bucket.call(
      `multipart upload of ${key}`,
      (send, { checksum }) => {
        attempts++;
        // Without a checksum type, S3 computes a composite checksum. Few services support a full-object checksum.
        return send(new CreateMultipartUploadCommand({ ...input, ...(checksum === 'crc32' ? { ChecksumAlgorithm: 'CRC32' } : {}) }));
      },
      { signal, uses: { checksum: true } },
    );
    id = UploadId;
  } finally {
    // A failed attempt may have started an upload too.
    if (attempts > 1 || id === undefined) await abandonUnknownUploads(bucket, key, id);
  }
  if (id === undefined) throw new WardenError('store-misbehaves', `${bucket.location}: the multipart upload of ${key} has no upload ID`);
  return { key, id, parts: [] };
}

interface SentPart {
  readonly part: CompletedPart;
  readonly hasReceipt: boolean;
}

async function sendPart(bucket: Bucket, { key, id }: Upload, number: number, bytes: Buffer, settings: CallSettings): Promise<SentPart> {
  const input = { ...bucket.toUse(key), UploadId: id, PartNumber: number, Body: bytes, ContentLength: bytes.length };
  let checksum: BodyChecksum | undefined;
  const { ETag, hasReceipt } = await bucket.call(
    `part ${number} of ${key}`,
    async (send, service) => {
      checksum = checksumOf(bytes, service);
      const response = await send(new UploadPartCommand({ ...input, ...checksum }));
      return { ETag: response.ETag, hasReceipt: isReceiptFor(bytes, response, service) };
    },
    {
      ...settings,
      deadlineMs: bucket.deadlineFor(bytes.length),
      uses: { checksum: true, body: true },
    },
  );
  if (ETag === undefined)
    throw new WardenError('store-misbehaves', `${bucket.location}: the response to part ${number} of ${key} has no ETag`);
  const part = { PartNumber: number, ETag, ...(checksum !== undefined && 'ChecksumCRC32' in checksum ? checksum : {}) };
  return { part, hasReceipt };
}

// Completes a multipart upload, which makes the object visible. S3 may complete the upload even though the response is
// lost, or return 200 with an error in the body.

interface Upload {
  readonly key: string;
  readonly id: string;
  readonly parts: CompletedPart[];
}

/** Completion gets a longer timeout, because S3 may need minutes for thousands of parts. */
const COMPLETE_TIMEOUT_FACTOR = 3;

/** @throws WardenError `object-exists` if another writer created the object first */
async function completeUpload(bucket: Bucket, { key, id, parts }: Upload, sent: SentObject, signal: AbortSignal): Promise<void> {
  const input = { ...bucket.toUse(key), UploadId: id, MultipartUpload: { Parts: parts } };
  const deadlineMs = COMPLETE_TIMEOUT_FACTOR * bucket.requestTimeoutMs;
  const call: Creation['call'] = (isDone) => {
    const attempt: Attempt<void> = async (send, service, inner) => {
      const isConditional = service.conditional && service.lacksConditionalCompletion !== true;
      if (await isDone(inner, isConditional && rejectsOverwrites(service))) return;
      await send(new CompleteMultipartUploadCommand({ ...input, ...(isConditional ? { IfNoneMatch: '*' } : {}) }));
    };
    const expects = ['changed', 'immutable', 'no-parts', 'missing'] as const;
    return bucket.call(`completion of ${key}`, attempt, { signal, uses: { conditional: true }, deadlineMs, expects });
  };
  await createObject({ location: bucket.location, key, find: (options) => findObject(bucket, sent, options), call }, signal);
}

// Aborts unfinished multipart uploads. They are invisible, but the bucket owner pays for them.

/** Needs no permission to list uploads. Errors are ignored, because the sweep retries later. */
async function abandonUpload(bucket: Bucket, { key, id }: Upload): Promise<void> {
  const signal = abortAfter(bucket.tuning.cleanupTimeoutMs);
  await abort(bucket, { key: bucket.object(key).Key, id }, signal).catch(() => undefined);
}

/**
 * Aborts all uploads of `key`, which are ours because keys are unique. If the response to a create request was lost,
 * this is the only way to find the upload. Errors are ignored, because the sweep retries later.
 * @param except the ID of an upload that continues
 */
async function abandonUnknownUploads(bucket: Bucket, key: string, except: string | undefined): Promise<void> {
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
async function abort(bucket: Bucket, { key, id }: Pick<UnfinishedUpload, 'key' | 'id'>, signal: AbortSignal): Promise<boolean> {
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
