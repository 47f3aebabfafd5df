/** Writes an object in one request. */
import { createHash } from 'node:crypto';
import { PutObjectCommand, type PutObjectOutput } from '@aws-sdk/client-s3';
import { crc32 } from 'node:zlib';
import { WardenError } from '../../errors.ts';
import { createObject, type Creation } from '../create.ts';
import { crcHex } from '../spool-reader.ts';
import type { CallOptions, StoredObject } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { deleteQuietly } from './delete.ts';
import { confirmObject, findObject, toBase64, type SentObject } from './head.ts';
import { rejectsOverwrites, type Service } from './service-features.ts';

interface PutOptions extends CallOptions {
  /** The object gets the storage class of backup data. */
  readonly isData?: boolean;
  /** The caller relies on `object-exists`. */
  readonly mayExist?: boolean;
}

/**
 * Writes a small object, unless the key already exists. The body is a Buffer, because the SDK sends a stream in chunks
 * with trailers, and some servers store those as part of the object.
 */
export async function putObject(bucket: Bucket, key: string, body: Buffer, options: PutOptions): Promise<StoredObject> {
  const { signal, isData = false, mayExist = false } = options;
  const sent = { key, size: body.length, crc32: crcHex(crc32(body)) };
  const input = { ...bucket.toCreate(key, isData), Body: body, ContentLength: body.length };
  let hasReceipt = false;

  const call: Creation['call'] = (isDone) => {
    const attempt: Attempt<void> = async (send, service, attemptSignal) => {
      if (await isDone(attemptSignal, isConditionEnough(service, mayExist))) return;
      const condition = service.conditional ? { IfNoneMatch: '*' } : {};
      const response = await send(new PutObjectCommand({ ...input, ...checksumOf(body, service), ...condition }));
      hasReceipt = isReceiptFor(body, response, service);
    };
    return bucket.call(`PUT of ${key}`, attempt, {
      signal,
      deadlineMs: bucket.deadlineFor(body.length),
      watch: new UploadWatch(bucket),
      expects: ['changed', 'immutable'],
      uses: { conditional: true, checksum: true, body: true },
    });
  };
  const find: Creation['find'] = (findOptions) => findObject(bucket, sent, findOptions);

  await createObject({ location: bucket.location, key, call, find }, signal);
  return confirmOrRemove(bucket, { ...sent, hasReceipt }, { signal });
}

/** Whether If-None-Match alone prevents an overwrite. Otherwise the object is looked up before it is written. */
function isConditionEnough(service: Service, mayExist: boolean): boolean {
  if (!rejectsOverwrites(service)) return false;
  // Other servers may ignore the condition, so only AWS is trusted with an object that may exist.
  const isAws = service.hasCustomEndpoint !== true;
  return isAws || !mayExist;
}

/**
 * Deletes a new object with the wrong content, which would make a retry fail. An object that is not found is left
 * alone, because it may still appear.
 */
export async function confirmOrRemove(bucket: Bucket, sent: SentObject, options: CallOptions): Promise<StoredObject> {
  try {
    return await confirmObject(bucket, sent, options);
  } catch (error) {
    const isUnconfirmed = error instanceof WardenError && error.code === 'verification-failed';
    if (!isUnconfirmed) throw error;
    const found = await findObject(bucket, sent, options).catch(() => undefined);
    if (found === 'other') await deleteQuietly(bucket, sent.key);
    throw error;
  }
}

export type BodyChecksum = { readonly ChecksumCRC32: string } | { readonly ContentMD5: string };

/** The service uses this checksum to verify the body. Buckets with default retention reject a body without a checksum. */
export function checksumOf(body: Buffer, { checksum }: Service): BodyChecksum {
  return checksum === 'crc32' ? { ChecksumCRC32: toBase64(crc32(body)) } : { ContentMD5: createHash('md5').update(body).digest('base64') };
}

/** Whether the response to an upload shows that the service has received exactly this body. */
export function isReceiptFor(body: Buffer, response: Pick<PutObjectOutput, 'ETag' | 'ChecksumCRC32'>, { receipt }: Service): boolean {
  if (receipt === 'success') return true;
  if (receipt !== 'etag') return false;
  if (response.ChecksumCRC32 !== undefined) return response.ChecksumCRC32 === toBase64(crc32(body));
  // A different ETag is no error: with server-side encryption, it is not an MD5.
  return response.ETag?.replaceAll('"', '').toLowerCase() === createHash('md5').update(body).digest('hex');
}
