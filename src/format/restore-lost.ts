/**
 * Marks the backups of a cluster that has the ID of a restore, but not its data. The format stores this mark as a
 * warning in the manifest.
 */
import type { Manifest } from './types.ts';

export const RESTORE_LOST_WARNING = 'restored-data-lost';

export function hasLostRestoredData({ warnings }: Pick<Manifest, 'warnings'>): boolean {
  return warnings.some(({ code }) => code === RESTORE_LOST_WARNING);
}
