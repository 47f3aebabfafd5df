/** Uploads an object with S3's multipart requests. */
import { createHash } from 'node:crypto';
import { CreateMultipartUploadCommand, UploadPartCommand, type CompletedPart } from '@aws-sdk/client-s3';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { WardenError } from '../../errors.ts';
import type { CallSettings } from '../calls.ts';
import { uploadInParts } from '../part-upload.ts';
import { PROBE_KEY, probeRequestSize, type RequestSizeOptions } from '../request-size.ts';
import type { GrowingFile, StoredObject, StoreNote, UploadOptions } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Bucket } from './bucket.ts';
import { completeUpload, type Upload } from './complete.ts';
import { compositeOf, refuseExisting } from './head.ts';
import { checksumOf, confirmOrRemove, isReceiptFor, putObject, type BodyChecksum } from './put.ts';
import { abandonUploads } from './sweep.ts';

export async function uploadFile(bucket: Bucket, key: string, source: GrowingFile, options: UploadOptions): Promise<StoredObject> {
  const { signal, alwaysReadable = false } = options;
  return uploadInParts(source, options, {
    tuning: bucket.tuning,
    requestTimeoutMs: bucket.requestTimeoutMs,
    refuseExisting: () => refuseExisting(bucket, key, options),
    putWhole: (body) => putObject(bucket, key, body, !alwaysReadable, { signal, mayExist: true }),
    async putParts(sendAll, spool) {
      const upload = await create(bucket, key, !alwaysReadable, signal);
      crashPoint('after-create');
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
        const sent = { key, size: spool.length, crc32: spool.crc32, composite, hasReceipt };
        crashPoint('before-complete');
        await completeUpload(bucket, upload, sent, signal);
        crashPoint('after-complete');
        return await confirmOrRemove(bucket, sent, options);
      } catch (error) {
        // The parts of unfinished uploads are billed, so this runs even after `signal` has aborted.
        await abandonUploads(bucket, key, undefined);
        throw error;
      }
    },
  });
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
    if (attempts > 1 || id === undefined) await abandonUploads(bucket, key, id);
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
