/** Finds what keeps intact backups from being a complete protection. Commands and the daemon report each limit as a finding. */
import { newestFor } from '../../catalog/choice.ts';
import { hasLapse, isEncrypted, type Lapse, LAPSES } from '../../catalog/safeguards.ts';
import { type Backup, isProved } from '../../catalog/types.ts';
import type { RetentionConfig } from '../../config/types.ts';
import type { Manifest } from '../../format/types.ts';
import { newerSchema, type Versioned } from '../../mvcc/schema.ts';
import { plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';

export interface BackupLimit {
  readonly code:
    | 'v2-data-not-backed-up'
    | 'etcd-too-new'
    | 'backup-unproved'
    | 'encryption-key-missing'
    | 'encryption-key-removed'
    | 'encryption-keys-untried'
    | 'identity-mismatch'
    | 'backups-unreadable'
    | 'backups-dropped'
    | 'store-filling'
    | 'store-ephemeral'
    | 'backups-hidden'
    | 'lifecycle-conflict'
    | 'retention-failed'
    | 'base-backup-missing'
    | Lapse['code'];
  readonly subject?: string;
  readonly message: string;
}

/** Matches the threshold of the EtcdWardenBackupUnproved alert. */
export const MAX_UNPROVED_MS = 2 * 86_400_000;

/** @param hasProofWindow undefined if the settings of the cluster are unknown */
export function limitsOf(backups: readonly Backup[], hasProofWindow: boolean | undefined): BackupLimit[] {
  const newest = newestFor('limits', backups);
  if (newest === undefined) return [];
  const { id, manifest, timeMs } = newest;
  const limits = [...lapseLimits(backups, newest), ...baseLimits(backups)];
  const v2 = manifest.warnings.find(({ code }) => code === 'v2-data-not-backed-up');
  if (v2 !== undefined) limits.push({ code: 'v2-data-not-backed-up', message: v2.message });
  const filling = fillingWarningsOf(manifest);
  if (filling.length > 0) limits.push({ code: 'store-filling', message: filling.join('; ') });
  const ephemeral = manifest.warnings.filter(({ code }) => code === 'store-ephemeral').map(({ message }) => message);
  if (ephemeral.length > 0) limits.push({ code: 'store-ephemeral', message: `${ephemeral.join('; ')} (backup ${id})` });
  const release = newerReleaseWarning(manifest);
  if (release !== undefined) limits.push({ code: 'etcd-too-new', message: release });
  // A recent proof shows that a different host has a window or a higher limit.
  const isProvedRecently = backups.some((backup) => isProved(backup) && timeMs - backup.timeMs <= MAX_UNPROVED_MS);
  if (hasProofWindow === false && !isProvedRecently && manifest.unproved?.code === 'stall-too-long')
    limits.push({
      code: 'backup-unproved',
      message: `the database is too large to prove ${id} or any later backup: ${manifest.unproved.reason}; set proof.window to a quiet time, or raise proof.maxStall`,
    });
  return limits;
}

export function ambiguityLimitsOf({ ambiguity }: RetentionConfig): BackupLimit[] {
  return ambiguity === undefined ? [] : [{ code: 'retention-failed', message: `old backups are not removed: ${ambiguity}` }];
}

/** Returns the warnings of a backup that need an operator although the run has succeeded. Their codes are findings. */
export function storeWarningsOf({ warnings }: Pick<Manifest, 'warnings'>): Manifest['warnings'] {
  return warnings.filter(({ code }) => code === 'store-filling' || code === 'backups-lost' || code === 'store-ephemeral');
}

/** Returns the warnings of a backup that later ones will fail for lack of space. */
function fillingWarningsOf({ warnings }: Pick<Manifest, 'warnings'>): string[] {
  return warnings.filter(({ code }) => code === 'store-filling').map(({ message }) => message);
}

/** A backup in plain text stays readable after encryption has resumed. */
function lapseLimits(backups: readonly Backup[], newest: Backup): BackupLimit[] {
  const limits = LAPSES.flatMap((code): BackupLimit[] => {
    const warning = newest.manifest.warnings.find((each) => each.code === code);
    return warning === undefined ? [] : [{ code, message: `${newest.id}: ${warning.message}` }];
  });
  const exposed = isEncrypted(newest) ? backups.filter((backup) => hasLapse(backup, 'encryption-stopped')) : [];
  const last = exposed.at(-1)?.id;
  if (last === undefined) return limits;
  const which = plural(exposed.length, `backup ${last} is`, `${exposed.length} backups up to ${last} are`);
  return [...limits, { code: 'encryption-stopped', message: `encryption has resumed, but ${which} still stored in plain text` }];
}

function baseLimits(backups: readonly Backup[]): BackupLimit[] {
  return Array.from(new Set(backups.flatMap(({ baseFor = [] }) => baseFor)), (store) => {
    const ids = backups.flatMap(({ id, baseFor }) => (baseFor?.includes(store) === true ? id : []));
    const more = ids.length > 1 ? ` and ${ids.length - 1} more` : '';
    const message = `store ${store} alone cannot restore the whole recovery window: it lacks the base backup ${ids.at(-1)}${more}`;
    return { code: 'base-backup-missing', subject: store, message };
  });
}

/** A member runs a new release before its data has that storage version, and `restore` refuses either. */
export function newerReleaseWarning({
  id,
  etcdVersion,
  storageVersion,
}: Pick<Manifest, 'id' | 'etcdVersion'> & Versioned): string | undefined {
  const reason = [storageVersion, etcdVersion]
    .map((version) => /^\d{1,6}\.\d{1,6}\b/.exec(version ?? '')?.[0])
    .map((minor) => minor && newerSchema({ storageVersion: `${minor}.0` }))
    .find((each) => each !== undefined);
  return (
    reason &&
    `\`restore\` refuses ${id}: ${reason}; to restore it, run \`${command('etcd-warden', 'export', id, 'snapshot.db')}\`, then \`etcdutl snapshot restore snapshot.db\` of that etcd release`
  );
}
