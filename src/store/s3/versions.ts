/** Lists the versions in a bucket, and reads their locks. */
import {
  GetObjectLegalHoldCommand,
  GetObjectLockConfigurationCommand,
  GetObjectRetentionCommand,
  ListObjectVersionsCommand,
} from '@aws-sdk/client-s3';
import { WardenError } from '../../errors.ts';
import { CallFault } from '../calls.ts';
import { validPrefix } from '../keys.ts';
import type { Versions } from '../types.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { takeEntries } from './list-entries.ts';
import { defaultRetentionMs } from './locks.ts';

export function openVersions(bucket: Bucket): Versions {
  const { Bucket, location } = bucket;
  let lockConfiguration: Promise<{ readonly isOff: boolean; readonly defaultMs: number }> | undefined;

  /** Returns undefined if the server does not support the request, or has no such configuration. */
  async function query<T>(what: string, permission: string, attempt: Attempt<T>, signal: AbortSignal): Promise<T | undefined> {
    try {
      return await bucket.call(what, attempt, { signal, expects: ['denied', 'unsupported', 'missing', 'permanent'] });
    } catch (error) {
      if (!(error instanceof CallFault)) throw error;
      // Without a status, the store has not responded.
      if (error.diagnosis.status === undefined) throw bucket.errorOf(error.diagnosis, what, 1, error.cause);
      if (error.diagnosis.fault !== 'denied') return undefined;
      throw new WardenError('store-denied', `${location}: ${what} was denied`, {
        hint: `allow ${bucket.permissionsText(permission)}`,
        cause: error.cause,
      });
    }
  }

  async function fetchLockConfiguration(signal: AbortSignal): Promise<{ readonly isOff: boolean; readonly defaultMs: number }> {
    try {
      const attempt = new GetObjectLockConfigurationCommand({ Bucket });
      const response = await query('the request for Object Lock', 's3:GetBucketObjectLockConfiguration', (send) => send(attempt), signal);
      const configuration = response?.ObjectLockConfiguration;
      return { isOff: configuration?.ObjectLockEnabled !== 'Enabled', defaultMs: defaultRetentionMs(configuration) };
    } catch {
      // Each version can still tell.
      return { isOff: false, defaultMs: 0 };
    }
  }

  return {
    async *list(prefix, { signal }) {
      const Prefix = bucket.prefix + validPrefix(prefix);
      let markers: { KeyMarker?: string; VersionIdMarker?: string | undefined } = {};
      for (;;) {
        const command = new ListObjectVersionsCommand({ Bucket, Prefix, ...markers });
        const taken = takeEntries(command, 'Version');
        const page = await query('LIST of versions', 's3:ListBucketVersions', (send) => send(command), signal);
        const entries = page === undefined ? [] : [...taken, ...(page.Versions ?? [])];
        for (const { Key = '', Size = 0, LastModified = new Date(0), VersionId, IsLatest, ETag } of entries) {
          const [key, state] = [Key.slice(bucket.prefix.length), IsLatest === true ? 'current' : 'old'] as const;
          if (Key.startsWith(Prefix)) yield { key, size: Size, modified: LastModified, version: VersionId, state, digest: ETag };
        }
        if (page?.IsTruncated !== true) return;
        const { NextKeyMarker: KeyMarker, NextVersionIdMarker: VersionIdMarker } = page;
        if (KeyMarker === undefined || (KeyMarker === markers.KeyMarker && VersionIdMarker === markers.VersionIdMarker))
          throw new WardenError('store-misbehaves', `${location}: LIST of versions does not terminate`);
        markers = { KeyMarker, VersionIdMarker };
      }
    },
    async isLocked({ key, version, modified }, { signal }) {
      const { isOff, defaultMs } = await (lockConfiguration ??= fetchLockConfiguration(signal));
      if (isOff) return false;
      // HEAD would need one request instead of two, but VersityGW omits the lock of an old version there.
      const input = { ...bucket.object(key), VersionId: version };
      const retention = await query(
        'the request for retention',
        's3:GetObjectRetention',
        (send) => send(new GetObjectRetentionCommand(input)),
        signal,
      );
      const untilMs = retention?.Retention?.RetainUntilDate?.getTime() ?? (defaultMs === 0 ? 0 : modified.getTime() + defaultMs);
      if (untilMs > Date.now()) return true;
      const hold = await query(
        'the request for a legal hold',
        's3:GetObjectLegalHold',
        (send) => send(new GetObjectLegalHoldCommand(input)),
        signal,
      );
      return hold?.LegalHold?.Status === 'ON';
    },
  };
}
