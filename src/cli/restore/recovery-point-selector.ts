/** The `--at` and `--revision` flags of commands whose first argument names a backup. */
import { findBackup } from '../../catalog/find.ts';
import type { Catalog } from '../../catalog/types.ts';
import { usageError } from '../../errors.ts';
import { isFileReference } from '../../inspect/open.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import type { BackupSelector } from '../../restore/choose-backup.ts';

export interface RecoveryPointSelector {
  readonly at: string | undefined;
  readonly revision: bigint | undefined;
}

/**
 * @returns undefined if the named backup is sufficient
 * @throws WardenError `usage`
 */
export function selectorFor(
  reference: string,
  { at, revision }: RecoveryPointSelector,
  catalog: Catalog | undefined,
): BackupSelector | undefined {
  if (at !== undefined) {
    if (revision !== undefined) throw usageError('--at does not work with --revision');
    if (reference === 'latest') return { at };
    throw usageError('--at requires `latest` as the backup', `--at selects the backup automatically: use latest instead of ${reference}`);
  }
  if (revision === undefined || catalog === undefined || isFileReference(reference)) return undefined;
  const backup = findBackup(catalog, reference);
  if (revision > BigInt(backup.manifest.revision)) return reference === 'latest' ? { revision } : { reference: backup.id, revision };
  return reference === 'latest' && revision < firstRevision(backup.manifest) ? { revision } : undefined;
}
