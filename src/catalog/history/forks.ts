/**
 * A copied VM has the IDs and the history of its original, so its first backup can continue the original's generation.
 * The only signs are that etcd has restarted, and that the retention rules changed at the same time. Pure.
 */
import type { Backup, Catalog } from '../types.ts';

/** Returns the backups of a generation after which a copy may have taken over, oldest first. */
export function backupsBeforeForks({ backups }: Pick<Catalog, 'backups'>, lineage: string | undefined): Backup[] {
  const own = backups.filter(({ manifest }) => manifest.lineage === lineage && manifest.retention !== undefined);
  return own.filter(({ manifest }, index) => {
    const next = own[index + 1]?.manifest;
    return next !== undefined && next.retention !== manifest.retention && next.raftTerm !== manifest.raftTerm;
  });
}
