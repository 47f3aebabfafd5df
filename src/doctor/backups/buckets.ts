/** Queries what a bucket does with deleted backups. This file loads the S3 client, so import it only when there is a bucket. */
import { GetBucketVersioningCommand, GetObjectLockConfigurationCommand } from '@aws-sdk/client-s3';
import type { BucketConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { CallFault } from '../../store/calls.ts';
import { type Attempt, type Bucket, openBucket } from '../../store/s3/bucket.ts';
import { SETTINGS_PERMISSION } from '../../store/s3/google/hints.ts';
import { fetchFateOfOldVersions, fetchSettings } from '../../store/s3/google/settings.ts';
import { removesOldVersions } from '../../store/s3/lifecycle-rules.ts';
import { lifecycleRequest } from '../../store/s3/lifecycle.ts';
import { hasInvalidBody } from '../../store/s3/query-setting.ts';
import { STORE_IDLE_TIMEOUT_MS } from '../../store/idle-timeout.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import type { BucketFacts } from './old-versions.ts';

/** `none` means that there is no such configuration, and `unsupported` that the server does not implement the request. */
type QueryResult<T> = T | 'none' | 'unsupported' | 'denied' | { readonly failed: string };

/** @throws only when the signal aborts */
export async function queryBucket(config: BucketConfig, { logger, signal }: { logger: Logger; signal: AbortSignal }): Promise<BucketFacts> {
  const gaps: string[] = [];
  let bucket: Bucket | undefined;
  try {
    const opened = (bucket = openBucket(config, { logger }));
    return await raceTimeout(STORE_IDLE_TIMEOUT_MS, signal, (limited) =>
      config.type === 'gs' ? fetchGoogleBucketFacts(opened, limited) : fetchBucketFacts(opened, gaps, limited),
    );
  } catch (error) {
    signal.throwIfAborted();
    return {
      gaps: [`store ${config.name} could not be queried for old versions: ${asError(error).message}`],
      versions: 'unknown',
      lock: 'unknown',
    };
  } finally {
    bucket?.close();
  }
}

async function fetchBucketFacts(bucket: Bucket, gaps: string[], signal: AbortSignal): Promise<BucketFacts> {
  const { Bucket, prefix, location } = bucket;

  function valueOrGap<T extends object>(
    result: QueryResult<T>,
    subject: string,
    permission: string,
  ): T | 'none' | 'unsupported' | undefined {
    if (result === 'denied')
      gaps.push(`${location}: etcd-warden is not permitted to read ${subject}; allow ${bucket.permissionsText(permission)}`);
    else if (typeof result === 'string') return result;
    else if ('failed' in result) gaps.push(`${location}: ${subject} could not be read: ${result.failed}`);
    else return result;
    return undefined;
  }

  const versioningResult = await query(bucket, (send) => send(new GetBucketVersioningCommand({ Bucket })), signal);
  const versioning = valueOrGap(versioningResult, 'the versioning status of the bucket', 's3:GetBucketVersioning');
  // Object Lock needs versioning, and versioning cannot be suspended afterwards.
  if (versioning !== undefined && (typeof versioning === 'string' || versioning.Status !== 'Enabled'))
    return { versions: 'not-kept', lock: 'off', gaps };
  const lockResult = await query(bucket, (send) => send(new GetObjectLockConfigurationCommand({ Bucket })), signal);
  const lock = valueOrGap(lockResult, 'the Object Lock configuration of the bucket', 's3:GetBucketObjectLockConfiguration');
  const locked = typeof lock === 'object' && lock.ObjectLockConfiguration?.ObjectLockEnabled === 'Enabled';
  const hasDefaultHold = locked && lock.ObjectLockConfiguration?.Rule?.DefaultRetention?.DefaultEventHold !== undefined;
  const facts = { lock: lock === undefined ? 'unknown' : locked ? 'on' : 'off', hasDefaultHold, gaps } as const;
  if (versioning === undefined) return { ...facts, versions: 'unknown' };
  if (await bucket.isAtGoogle()) {
    const versions = await fetchFateOfOldVersions(bucket, signal);
    if (versions !== 'denied') return { ...facts, versions, hasGoogleRules: true };
    valueOrGap(versions, 'the lifecycle rules of the bucket', 's3:GetLifecycleConfiguration');
    return { ...facts, versions: 'unknown' };
  }
  const lifecycleResult = await query(bucket, lifecycleRequest(bucket), signal);
  const lifecycle = valueOrGap(lifecycleResult, 'the lifecycle rules of the bucket', 's3:GetLifecycleConfiguration');
  if (lifecycle === undefined) return { ...facts, versions: 'unknown' };
  if (lifecycle === 'unsupported') return { ...facts, versions: 'kept', rules: undefined };
  const { rules, movesSmallObjects } = lifecycle === 'none' ? { rules: [], movesSmallObjects: false } : lifecycle;
  // S3 requires a status in each rule. A rule without one is in the format of a different service.
  if (rules.some(({ Status }) => Status === undefined)) {
    gaps.push(`${location}: the lifecycle rules of the bucket are not in S3 format; check that a rule removes old versions`);
    return { ...facts, versions: 'unknown' };
  }
  if (rules.some((rule) => removesOldVersions(rule, prefix))) return { ...facts, versions: 'removed' };
  return { ...facts, versions: 'kept', rules, movesSmallObjects };
}

/** Makes a single attempt, because the stores were just listed or will be queried again soon. */
async function query<T extends object>(bucket: Bucket, attempt: Attempt<T>, signal: AbortSignal): Promise<QueryResult<T>> {
  try {
    const expects = ['denied', 'missing', 'unsupported', 'permanent', 'transient'] as const;
    return await bucket.call('request for the bucket settings', attempt, { signal, expects });
  } catch (error) {
    if (!(error instanceof CallFault)) throw error;
    const { fault, status, message } = error.diagnosis;
    if (fault === 'denied') return 'denied';
    if (fault === 'missing') return 'none';
    // A server that does not implement the request rejects it, or reports success with an invalid body.
    const isRejected = fault !== 'transient' && status !== undefined;
    return isRejected || hasInvalidBody(error.cause) ? 'unsupported' : { failed: message };
  }
}

async function fetchGoogleBucketFacts(bucket: Bucket, signal: AbortSignal): Promise<BucketFacts> {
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
