/** Explains why a backup or a prune that has finished does not count as a success. */
import { plural } from '../util/plural.ts';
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
  return [...unlisted, ...failedRemovalsOf(prune)];
}

/** Names only the first backup of each store, because the others usually fail for the same reason. */
export function failedRemovalsOf({ lines, changes = [] }: Pick<PruneResult, 'lines' | 'changes'>): string[] {
  const failedLines = lines.filter(({ outcome }) => outcome === 'failed');
  const backups = Array.from(
    Map.groupBy(failedLines, ({ store }) => store),
    ([store, own]) => {
      const { id, detail = 'unknown reason' } = own[0]!;
      const which = plural(own.length, `${id} was`, `${id} and ${own.length - 1} more were`);
      return `backup ${which} not removed from store ${store}: ${detail}`;
    },
  );
  const segments = changes
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ store, detail = 'unknown reason' }) => `old change log segments were not removed from store ${store}: ${detail}`);
  return [...backups, ...segments];
}
