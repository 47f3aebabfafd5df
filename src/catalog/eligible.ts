/** Decides which backups may be chosen without their ID. Pure. */
import { hasFailedUnderOtherName } from './copies.ts';
import { confirmedIdsOf, isAccepted } from './generations/states.ts';
import { isImported, type Backup, type Catalog, type Copy } from './types.ts';

/** @returns why the backup is used only when specified by ID; undefined for a good backup */
export function defectOf(backup: Backup): string | undefined {
  if (isImported(backup)) return 'it was imported';
  if (backup.clone === true) return `it is from a clone (cluster ${backup.manifest.clusterId}), beside which the original kept running`;
  if (backup.supersededBy !== undefined) return `its cluster ${backup.manifest.clusterId} is superseded by cluster ${backup.supersededBy}`;
  if (backup.suspect !== undefined) return `it is suspect: ${backup.suspect}`;
  if (backup.emptiedAfter !== undefined) return `its cluster lacks many keys of backup ${backup.emptiedAfter}`;
  if (backup.behind !== undefined)
    return `its revision ${backup.manifest.revision} is lower than that of the earlier backup ${backup.behind}`;
  if (backup.copies.some(({ verified }) => verified)) return undefined;
  if (backup.manifestsDiffer === true) return 'its manifest differs between the stores';
  const failed = backup.copies.find(({ check }) => check?.outcome === 'failed');
  if (failed !== undefined) return describeFailure(failed);
  return isComplete(backup) ? 'it was never verified' : 'no store has a complete copy of it';
}

function describeFailure(copy: Copy): string {
  const { store, reason } = copy.check ?? {};
  const where = hasFailedUnderOtherName(copy)
    ? ` in a store named ${store} (if this is a mirror of it, verify this copy, which may be intact)`
    : '';
  return `its verification failed${where}${reason === undefined ? '' : `: ${reason}`}`;
}

export function isEligible(backup: Backup): boolean {
  return defectOf(backup) === undefined;
}

/**
 * Returns the backup that guards compare a cluster with. A schedule backs up whatever runs at the endpoints, so the
 * backup of an unaccepted cluster is no evidence that this cluster is the right one.
 */
export function newestAcceptedBackup(catalog: Pick<Catalog, 'backups' | 'generations'>): Backup | undefined {
  return acceptedBackups(catalog).findLast(isEligible);
}

/** Whether the newest accepted backup is of a generation that only precedes a confirmed one. */
export function isNewestAcceptedUnconfirmed(catalog: Pick<Catalog, 'backups' | 'generations' | 'facts'>): boolean {
  const backup = newestAcceptedBackup(catalog);
  return backup !== undefined && !confirmedIdsOf(catalog.backups, catalog.facts).has(backup.generationId);
}

export function acceptedBackups({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>): Backup[] {
  const unaccepted = new Set(generations.filter((each) => !isAccepted(each)).map(({ id }) => id));
  return backups.filter((backup) => !unaccepted.has(backup.generationId));
}

/** Whether some store lists all files of the backup. The files may still be damaged. */
export function isComplete({ copies }: Backup): boolean {
  return copies.some(({ manifest, data }) => manifest === 'present' && data === 'present');
}
