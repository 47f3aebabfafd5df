/** A store in a bucket of S3, an S3-compatible service, or Google Cloud Storage. */
import type { BucketConfig } from '../../config/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { getObject, streamObject } from '../read/objects.ts';
import type { RemoteStore } from '../request-size.ts';
import { openBucket } from './bucket.ts';
import { deleteObject } from './delete.ts';
import { openGoogleProtection } from './google/protection.ts';
import { headObject } from './head.ts';
import { listObjects } from './list.ts';
import { checkPartSize, uploadFile } from './multipart.ts';
import { openS3Protection } from './protection.ts';
import { putObject } from './put.ts';
import { sourceOf } from './read.ts';
import { sweepUploads } from './sweep.ts';
import type { Tuning } from '../tuning.ts';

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
    put: (key, body, options) => putObject(bucket, key, body, false, options),
    upload: (key, source, options) =>
      uploadFile(bucket, key, source, config.maxRate > 0 ? { maxRate: config.maxRate, ...options } : options),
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
