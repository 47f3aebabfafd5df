/** Provides the locks, the versions and the expiry of objects in an S3 store. At Google, the last two have other formats. */
import type { Bucket } from './bucket.ts';
import { type BucketProtection, openXmlProtection } from './google/protection.ts';
import { openLifecycle } from './lifecycle.ts';
import { openLocks } from './locks.ts';
import { openVersions } from './versions.ts';

export function openS3Protection(bucket: Bucket): BucketProtection {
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
