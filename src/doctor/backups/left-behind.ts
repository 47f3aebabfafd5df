/** Finds writes that the stores have and the running cluster lacks, as after a rollback of all its VMs. */
import { announcedRestore, generationFor } from '../../catalog/history/generations.ts';
import { newestPointAfter } from '../../changes/newest-point.ts';
import { hex } from '../../etcd/ids.ts';
import { readRunningLoss, withStoredData } from '../../restore/loss/acceptance.ts';
import { openBackupsOf } from '../../restore/loss/stored.ts';
import { successionVerdictOf } from '../../succession/verdict.ts';
import type { StoredBackups } from '../stored-backups.ts';
import type { CheckContext, Finding } from '../types.ts';

export async function findWritesLeftBehind(checkContext: CheckContext, { stores, catalog }: StoredBackups): Promise<Finding[]> {
  const { cluster, view, access, context } = checkContext;
  const clusterId = hex(view.clusterId);
  // A restore or `accept-cluster` has shown its own account.
  if (!hasOneHistory(checkContext) || announcedRestore(catalog, clusterId) !== undefined) return [];
  const current = generationFor(catalog, clusterId);
  return withStoredData({ stores, catalog, settings: cluster }, context, async (stored) => {
    const { givenUp } = await readRunningLoss(stored, view, access, context.signal);
    return openBackupsOf(catalog).flatMap((backup): Finding[] => {
      const lacking = givenUp.find(({ name }) => name === backup.id);
      if (lacking === undefined) return [];
      // Compaction often prevents the comparison with the cluster's own backups.
      const isOwn = backup.manifest.lineage === current?.lineage && backup.manifest.clusterId === clusterId;
      if (lacking.certainty === 'unknown' && isOwn) return [];
      const measured = lacking.certainty === 'lost' ? `the cluster lacks ${lacking.message}` : `it is ${lacking.message}`;
      return [{ code: 'writes-left-behind', subject: backup.id, measured, newerData: newestPointAfter(backup, stored.segments) }];
    });
  });
}

/** Other findings cover members that lag or differ, and a cluster that is superseded. */
function hasOneHistory({ view, succession }: CheckContext): boolean {
  if (!view.quorum || view.divergence !== undefined) return false;
  if (succession === undefined) return true;
  const verdict = successionVerdictOf(succession);
  return verdict.kind === 'settled' && verdict.winner === succession.clusterId;
}
