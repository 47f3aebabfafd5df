/**
 * Checks once what effect a deletion has in this bucket. With Object Lock, users need two more permissions to see locks
 * in a HEAD response. Without them, a deletion could hide a locked backup behind a delete marker.
 */
import {
  GetBucketVersioningCommand,
  GetObjectLegalHoldCommand,
  GetObjectLockConfigurationCommand,
  GetObjectRetentionCommand,
  type ObjectLockConfiguration,
} from '@aws-sdk/client-s3';
import type { ObjectInfo, Refusal } from '../types.ts';
import type { Bucket } from './bucket.ts';
import { fetchFateOfOldVersions, oldVersionsRule as googleRule } from './google/settings.ts';
import { oldVersionsRule, removesOldVersions } from './lifecycle-rules.ts';
import { fetchRules } from './lifecycle.ts';
import { ErrorPage, querySetting, querySettingOrPage } from './query-setting.ts';
import type { BackupWarning, WarningCode } from '../../format/backup-warnings.ts';

export interface Locks {
  /** Returns why an object may be locked although HEAD shows no lock, or undefined if it is not locked. */
  hidden(object: ObjectInfo, signal: AbortSignal): Promise<Refusal | undefined>;
  readonly notes: readonly BackupWarning[];
}

const LOCK_PERMISSIONS = ['s3:GetObjectRetention', 's3:GetObjectLegalHold'];
const PAGE_ADVICE = 'let the request and the errors of the store through (nginx: proxy_intercept_errors off)';

/**
 * Returns a lifecycle rule that removes old versions, in the format of the service, unless the bucket is known to have
 * one. It is no whole configuration, because applying that would remove the other rules.
 */
async function findMissingRule(bucket: Bucket, signal: AbortSignal): Promise<string | undefined> {
  const { prefix } = bucket;
  if (await bucket.isAtGoogle()) return (await fetchFateOfOldVersions(bucket, signal)) === 'removed' ? undefined : googleRule(prefix);
  const response = await fetchRules(bucket, { signal });
  const rules = response === 'denied' ? [] : response;
  const hasRule = rules.some((rule) => removesOldVersions(rule, prefix));
  return hasRule ? undefined : JSON.stringify(oldVersionsRule(prefix, rules));
}

/** Returns 0 if the bucket has no default retention. VersityGW enforces one, but does not report it with the object. */
export function defaultRetentionMs(configuration: ObjectLockConfiguration | undefined): number {
  const { Days: days = 0, Years: years = 0 } = configuration?.Rule?.DefaultRetention ?? {};
  return (days + 365 * years) * 86_400_000;
}

export function openLocks(bucket: Bucket): Locks {
  const { Bucket } = bucket;
  const notes: BackupWarning[] = [];
  let probed: Promise<void> | undefined;
  let hasObjectLock = false;
  let headShowsLocks = false;
  let defaultMs = 0;

  function addNote(code: WarningCode, message: string): void {
    notes.push({ code, message: `${bucket.location}: ${message}` });
  }

  function notePage(subject: string, { status }: ErrorPage): void {
    addNote(
      'object-lock-unknown',
      `a proxy responds to the request for ${subject} with its own ${status} page, so a deletion may hide locked backups: ${PAGE_ADVICE}`,
    );
  }

  async function probeBucket(signal: AbortSignal): Promise<void> {
    const lock = await querySettingOrPage(bucket, 'Object Lock', (send) => send(new GetObjectLockConfigurationCommand({ Bucket })), signal);
    if (lock instanceof ErrorPage) {
      notePage('Object Lock', lock);
    } else if (typeof lock === 'object') {
      hasObjectLock = lock.ObjectLockConfiguration?.ObjectLockEnabled === 'Enabled';
      defaultMs = defaultRetentionMs(lock.ObjectLockConfiguration);
    } else if (lock === 'denied') {
      addNote(
        'object-lock-unknown',
        `etcd-warden has no permission to check whether the bucket has Object Lock, so a deletion may hide locked backups: allow ${bucket.permissionsText('s3:GetBucketObjectLockConfiguration', ...LOCK_PERMISSIONS)}`,
      );
    }
    // This note is not worth a failed deletion.
    await noteOldVersions(signal).catch(() => signal.throwIfAborted());
  }

  async function noteOldVersions(signal: AbortSignal): Promise<void> {
    const versions = await querySetting(bucket, 'versioning', (send) => send(new GetBucketVersioningCommand({ Bucket })), signal);
    if (typeof versions !== 'object' || versions.Status !== 'Enabled') return;
    const rule = await findMissingRule(bucket, signal);
    if (rule === undefined) return;
    addNote(
      'old-versions-stay',
      `the bucket keeps old versions, so deleted backups still use space; add this rule to the existing lifecycle rules: ${rule}`,
    );
  }

  return {
    notes,
    async hidden({ key, modified }, signal) {
      await (probed ??= probeBucket(signal).catch((error: unknown) => {
        probed = undefined;
        throw error;
      }));
      const until = new Date(modified.getTime() + defaultMs);
      if (defaultMs > 0 && until.getTime() > Date.now())
        return { until: undefined, reason: `the default retention of the bucket lasts until ${until.toISOString()}` };
      if (!hasObjectLock || headShowsLocks) return undefined;
      const input = bucket.object(key);
      const retention = await querySettingOrPage(bucket, 'retention', (send) => send(new GetObjectRetentionCommand(input)), signal);
      const hold = await querySettingOrPage(bucket, 'a legal hold', (send) => send(new GetObjectLegalHoldCommand(input)), signal);
      if (retention === 'denied' || hold === 'denied')
        return {
          until: undefined,
          isDenied: true,
          reason: `the bucket has Object Lock, but the permission to check whether this object is locked is missing: allow ${bucket.permissionsText(...LOCK_PERMISSIONS)}`,
        };
      const pages = [retention, hold].filter((result) => result instanceof ErrorPage);
      if (pages.some(({ status }) => status === 403))
        return {
          until: undefined,
          isDenied: true,
          reason: `the bucket has Object Lock, and a proxy responds with 403 to the check whether this object is locked: allow ${bucket.permissionsText(...LOCK_PERMISSIONS)}, and ${PAGE_ADVICE}`,
        };
      // For an object without a lock, the store itself responds with an error.
      if (pages[0] !== undefined && !headShowsLocks) notePage('the lock of an object', pages[0]);
      headShowsLocks = true;
      return undefined;
    },
  };
}
