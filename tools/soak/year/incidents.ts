/** Lasting failures, one for each part of the everyday work. Each must reach the operator. */
import { rmSync } from 'node:fs';
import type { S3Operation } from '../../../test/support/stores/s3-fault-proxy.ts';
import { listFiles } from './files.ts';
import type { Installation } from './installations.ts';
import type { Site } from './site.ts';

export interface Incident {
  readonly name: string;
  /** Matches the names of the notifications and alerts that point to this failure. */
  readonly reportedAs: RegExp;
  /** Backups still succeed, so no alert may claim otherwise. */
  readonly sparesBackups: boolean;
  /** Nothing fails until retention has a backup to remove. */
  readonly needsRemoval?: boolean;
  readonly begin: (site: Site) => void;
}

const DENIED_UPLOADS: Incident = {
  name: 'the bucket denies uploads',
  reportedAs: /backup-failed|copies-missing|too-old|BackupsFail|BackupTooOld|CopiesMissing|JobFails/,
  sparesBackups: false,
  begin: (site) => deny(site, ['PutObject', 'Create']),
};

const CRASHING_MAINTENANCE: Incident = {
  name: 'maintenance crashes',
  reportedAs: /maintenance-fail|MaintenanceFail/,
  sparesBackups: true,
  begin: ({ crashingJobs }) => void crashingJobs.add('maintain'),
};

const DENIED_DELETIONS: Incident = {
  name: 'the bucket denies deletions',
  reportedAs: /retention-fail|RetentionFails/,
  sparesBackups: true,
  needsRemoval: true,
  begin: (site) => deny(site, ['Delete', 'DeleteMany']),
};

const DAMAGED_DOWNLOADS: Incident = {
  name: 'the bucket returns damaged data',
  // If a new backup follows the verification, the damaged one is no longer the newest, and counts as lost.
  reportedAs: /verification-failed|VerifyFailed|backups-lost|BackupsLost/,
  sparesBackups: false,
  begin: ({ bucket }) => void bucket.proxy.fail({ verb: 'Get', path: '.db.zst', times: Infinity, action: 'flip-byte' }),
};

const EMPTIED_BUCKET: Incident = {
  name: 'the bucket is emptied',
  reportedAs: /backups-lost|BackupsLost/,
  sparesBackups: false,
  begin({ bucket }) {
    for (const file of listFiles(bucket.directory)) rmSync(file);
  },
};

/** The incidents that destroy backups come last. */
export function incidentsOf({ runner, expiryDays, isMovedOffsite }: Installation): Incident[] {
  if (isMovedOffsite === true) return [CRASHING_MAINTENANCE];
  if (expiryDays !== undefined) return [DENIED_UPLOADS, EMPTIED_BUCKET];
  const incidents = [CRASHING_MAINTENANCE, DENIED_DELETIONS, DENIED_UPLOADS, DAMAGED_DOWNLOADS];
  // A Job has no earlier listing to compare the bucket with.
  return runner === 'job' ? incidents : [...incidents, EMPTIED_BUCKET];
}

export function endIncident({ bucket, crashingJobs }: Site): void {
  bucket.clearFaults();
  crashingJobs.clear();
}

function deny({ bucket }: Site, verbs: readonly S3Operation[]): void {
  for (const verb of verbs)
    bucket.proxy.fail({ verb, times: Infinity, action: { status: 403, code: 'AccessDenied', message: 'Access Denied' } });
}
