/** Queries what a bucket at Google does with deleted backups. This file loads the S3 client. */
import { WardenError } from '../../errors.ts';
import type { Bucket } from '../../store/s3/bucket.ts';
import { SETTINGS_PERMISSION } from '../../store/s3/google/hints.ts';
import { fetchSettings } from '../../store/s3/google/settings.ts';
import type { BucketFacts } from './old-versions.ts';

export async function fetchGoogleBucketFacts(bucket: Bucket, signal: AbortSignal): Promise<BucketFacts> {
  const settings = await fetchSettings(bucket, signal);
  if (settings === 'denied') {
    const gap = `${bucket.location}: etcd-warden is not permitted to read the settings of the bucket; allow ${SETTINGS_PERMISSION}`;
    return { versions: 'unknown', lock: 'unknown', gaps: [gap] };
  }
  const { versions, protection } = settings;
  if (protection instanceof WardenError) return { versions, lock: 'unknown', gaps: [protection.message] };
  const { retentionMs, hasDefaultHold } = protection;
  return { versions, lock: retentionMs > 0 || hasDefaultHold ? 'on' : 'off', hasDefaultHold, gaps: [] };
}
