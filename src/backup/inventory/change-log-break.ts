/** Determines whether the newest changes that were stored can still be restored. Pure. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import type { StoredChange } from '../../changes/recorder/recording-report.ts';
import { coverage } from '../../changes/segments/segments.ts';
import { compareBigints } from '../../util/values.ts';

/** Revisions are decimal strings. */
export interface ChangeLogBreak {
  /** The newest revision that can be restored. */
  readonly restorable: string;
  /** The newest change that has reached a store. */
  readonly stored: StoredChange;
}

export function baseBackupsOf({ backups }: Catalog, generationId: string | undefined): Backup[] {
  return backupsFor('restorable', backups).filter((backup) => backup.generationId === generationId);
}

/**
 * Returns the newest change after the newest backup that is in a store, or once was.
 * @param known what was uploaded or listed before: a listing cannot show that the last segment is gone
 */
export function newestChangeOf(
  catalog: Catalog,
  { segments }: ClusterChanges,
  generationId: string | undefined,
  known: readonly StoredChange[],
): StoredChange | undefined {
  const base = baseBackupsOf(catalog, generationId).at(-1);
  if (base === undefined) return undefined;
  const listed = segments.map((segment) => ({
    generationId: segment.generationId,
    revision: String(segment.last),
    storedMs: segment.storedMs,
  }));
  // A backup contains all that was stored before it, whatever revision the name of an object claims.
  const afterBackup = [...listed, ...known].filter((change) => change.generationId === generationId && change.storedMs >= base.timeMs);
  return afterBackup.toSorted((a, b) => compareBigints(BigInt(a.revision), BigInt(b.revision))).at(-1);
}

/** Returns undefined if the change log leads from the newest backup to this change, or if that is unknown. */
export function breakBefore(stored: StoredChange, catalog: Catalog, changes: ClusterChanges): ChangeLogBreak | undefined {
  const base = baseBackupsOf(catalog, stored.generationId).at(-1);
  // A store that was not listed may have the missing segments, and has a finding of its own.
  const isFullyListed = catalog.unreachable.length === 0 && changes.unreachable.length === 0;
  if (base === undefined || !isFullyListed) return undefined;

  const baseRevision = BigInt(base.manifest.revision);
  const ranges = coverage(changes.segments.filter(({ generationId }) => generationId === stored.generationId));
  const continuation = ranges.find(({ first, last }) => first <= baseRevision + 1n && last > baseRevision);
  const restorable = continuation?.last ?? baseRevision;
  return restorable >= BigInt(stored.revision) ? undefined : { restorable: String(restorable), stored };
}
