/** A store in a bucket of S3, an S3-compatible service, or Google Cloud Storage. */
import type { Readable } from 'node:stream';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import type { BucketConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { ObjectSource } from '../read/download.ts';
import { getObject, streamObject } from '../read/objects.ts';
import { uploadAsOnePart, uploadInParts } from '../part-upload.ts';
import type { RemoteStore } from '../request-size.ts';
import type { Tuning } from '../tuning.ts';
import { type Bucket, openBucket } from './bucket.ts';
import { deleteObject } from './delete.ts';
import { diagnose } from './faults.ts';
import { type BucketProtection, openGoogleProtection, openXmlProtection } from './google/protection.ts';
import { headObject } from './head.ts';
import { openLifecycle } from './lifecycle.ts';
import { listObjects } from './list.ts';
import { openLocks } from './locks.ts';
import { checkPartSize, sweepUploads, destinationOf } from './multipart.ts';
import { putObject } from './put.ts';
import { openVersions } from './versions.ts';

/**
 * Opens the store without connecting to it.
 * @throws WardenError `config-invalid`
 */
export function openS3Store(config: BucketConfig, tools: { readonly logger: Logger; readonly tuning?: Partial<Tuning> }): RemoteStore {
  const bucket = openBucket(config, tools);
  const source = sourceOf(bucket);
  const { locks, versions, readExpiry } = config.type === 'gs' ? openGoogleProtection(bucket) : openS3Protection(bucket);
  return {
    name: config.name,
    kind: config.type,
    location: bucket.location,
    spoolDirectory: undefined,
    remarks: locks.notes,
    versions,
    readExpiry,
    async check(_neededBytes, { signal, wasListed }) {
      if (wasListed !== true) await bucket.probe(signal);
    },
    put: (key, body, options) => putObject(bucket, key, body, options),
    upload: (key, source, options) =>
      uploadInParts(source, config.maxRate > 0 ? { maxRate: config.maxRate, ...options } : options, destinationOf(bucket, key, options)),
    putInParts: (key, body, options) => uploadAsOnePart(body, destinationOf(bucket, key, options), options.signal),
    get: (key, options) => getObject(source, key, options),
    stream: (key, options) => streamObject(source, key, options),
    async head(key, options) {
      const head = await bucket.reads.withSlot((slot) => headObject(bucket, key, options, slot));
      return head === undefined ? undefined : { key, size: head.size, modified: head.modified, crc32: head.crc32 };
    },
    list: (prefix, options) => listObjects(bucket, prefix, options),
    delete: (key, options) => deleteObject(bucket, locks, key, options),
    checkRequestSize: (options) => checkPartSize(bucket, options),
    sweep: (options) => sweepUploads(bucket, options),
    retryReason: () => bucket.retryReason(),
    close: async () => bucket.close(),
  };
}

export function sourceOf(bucket: Bucket): ObjectSource {
  return {
    ...bucket,
    diagnose,
    async request({ key, version, range, ifMatch }, settings) {
      const input = {
        ...bucket.toUse(key),
        ...(version === undefined ? {} : { VersionId: version }),
        ...(range === undefined ? {} : { Range: `bytes=${range.offset}-${range.offset + range.length - 1}` }),
        ...(ifMatch === undefined ? {} : { IfMatch: ifMatch }),
      };
      const what = `GET of ${version === undefined ? '' : 'a version of '}${key}`;
      const { Body, ETag, ContentLength, ContentRange } = await bucket.call(what, (send) => send(new GetObjectCommand(input)), settings);
      return { body: Body as Readable, etag: ETag, contentLength: ContentLength, contentRange: ContentRange };
    },
  };
}

// Provides the locks, the versions and the expiry of objects in an S3 store. At Google, the last two have other formats.

function openS3Protection(bucket: Bucket): BucketProtection {
  const amazon = { versions: openVersions(bucket), readExpiry: openLifecycle(bucket) };
  const google = openXmlProtection(bucket);
  const chooseFormat = async (): Promise<typeof google> => ((await bucket.isAtGoogle()) ? google : amazon);
  return {
    locks: openLocks(bucket),
    versions: {
      async *list(prefix, options) {
        yield* (await chooseFormat()).versions.list(prefix, options);
      },
      isLocked: async (version, options) => (await chooseFormat()).versions.isLocked(version, options),
    },
    readExpiry: async (samples, options) => (await chooseFormat()).readExpiry(samples, options),
  };
}
