import { createHash } from 'node:crypto';
import { PutObjectCommand, type PutObjectOutput } from '@aws-sdk/client-s3';
import { crc32 } from 'node:zlib';
import { WardenError } from '../../errors.ts';
import { createObject, type Creation } from '../create.ts';
import { crcHex } from '../spool-reader.ts';
import type { CallOptions, StoredObject } from '../types.ts';
import { UploadWatch } from '../upload-watch.ts';
import type { Bucket } from './bucket.ts';
import { deleteQuietly } from './delete.ts';
import { confirmObject, findObject, toBase64, type SentObject } from './head.ts';
import { rejectsOverwrites, type Service } from './service-features.ts';

interface PutOptions extends CallOptions {
  /** The caller relies on `object-exists`, so only AWS is trusted with the condition alone. */
  readonly mayExist?: boolean;
}

/**
 * Writes a small object, unless the key already exists. The body is a Buffer, because the SDK sends a stream in chunks
 * with trailers, and some servers store those as part of the object.
 */
export async function putObject(bucket: Bucket, key: string, body: Buffer, isData: boolean, options: PutOptions): Promise<StoredObject> {
  const { location } = bucket;
  const sent = { key, size: body.length, crc32: crcHex(crc32(body)) };
  const input = { ...bucket.toCreate(key, isData), Body: body, ContentLength: body.length };
  let hasReceipt = false;
  const creation: Creation = {
    location,
    key,
    find: (inner) => findObject(bucket, sent, inner),
    call: (isDone) =>
      bucket.call(
        `PUT of ${key}`,
        async (send, service, signal) => {
          const looksFirst = options.mayExist === true && service.hasCustomEndpoint === true;
          if (await isDone(signal, rejectsOverwrites(service) && !looksFirst)) return;
          const condition = service.conditional ? { IfNoneMatch: '*' } : {};
          const response = await send(new PutObjectCommand({ ...input, ...checksumOf(body, service), ...condition }));
          hasReceipt = isReceiptFor(body, response, service);
        },
        {
          signal: options.signal,
          deadlineMs: bucket.deadlineFor(body.length),
          watch: new UploadWatch(bucket),
          expects: ['changed', 'immutable'],
          uses: { conditional: true, checksum: true, body: true },
        },
      ),
  };
  await createObject(creation, options.signal);
  return confirmOrRemove(bucket, { ...sent, hasReceipt }, options);
}

/**
 * Deletes a new object with the wrong content, which would make a retry fail. An object that is not found is left
 * alone, because it may still appear.
 */
export async function confirmOrRemove(bucket: Bucket, sent: SentObject, options: CallOptions): Promise<StoredObject> {
  try {
    return await confirmObject(bucket, sent, options);
  } catch (error) {
    const isWrong = error instanceof WardenError && error.code === 'verification-failed';
    if (isWrong && (await findObject(bucket, sent, options).catch(() => undefined)) === 'other') await deleteQuietly(bucket, sent.key);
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
  if (receipt !== 'etag') return receipt === 'success';
  if (response.ChecksumCRC32 !== undefined) return response.ChecksumCRC32 === toBase64(crc32(body));
  // A different ETag is no error: with server-side encryption, it is not an MD5.
  return response.ETag?.replaceAll('"', '').toLowerCase() === createHash('md5').update(body).digest('hex');
}
