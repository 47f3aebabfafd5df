/**
 * Finds backups that have older data than an earlier backup. Without quorum, a member that missed writes is still backed
 * up. Its backup is a discontinuity, so it is sorted by its time, after the backup that has those writes.
 */
import type { Backup } from '../types.ts';

/**
 * Sets `behind`.
 * @param backups oldest first
 */
export function withLaggingMarked(backups: readonly Backup[]): Backup[] {
  const discontinuousGenerations = new Set<string>();
  const newestByGeneration = new Map<string, Backup>();
  return backups.map((backup) => {
    const { generationId } = backup;
    const { revision, history } = backup.manifest;
    if (history?.relation === 'unknown') discontinuousGenerations.add(generationId);

    const newest = newestByGeneration.get(generationId);
    const hasLowerRevision = newest !== undefined && BigInt(revision) < BigInt(newest.manifest.revision);
    if (hasLowerRevision && discontinuousGenerations.has(generationId)) return { ...backup, behind: newest.id };

    const isRestorable = backup.supersededBy === undefined && backup.copies.some(({ verified }) => verified);
    if (isRestorable) newestByGeneration.set(generationId, backup);
    return backup;
  });
}
