/** Explains why a backup or a prune that has finished does not count as a success. */
import type { BackupResult } from './backup.ts';
import type { PruneResult } from './cleanup/prune.ts';

export function backupShortcomingsOf({ id, suspect, stores }: Pick<BackupResult, 'id' | 'suspect' | 'stores'>): string[] {
  const missing = stores
    .filter(({ outcome }) => outcome !== 'stored')
    .map(({ store, error }) => `backup ${id} is not on store ${store}: ${error?.message ?? 'unknown reason'}`);
  return suspect === undefined ? missing : [`backup ${id} is suspect: ${suspect}`, ...missing];
}

export function pruneShortcomingsOf(prune: PruneResult | Error): string[] {
  if (prune instanceof Error) return [`old backups were not removed: ${prune.message}`];
  const unlisted = prune.skipped.map(({ store, message }) => `nothing was removed, because store ${store} could not be listed: ${message}`);
  const kept = prune.lines
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ id, store, detail }) => `backup ${id} was not removed from store ${store}: ${detail ?? 'unknown reason'}`);
  return [...unlisted, ...kept];
}
