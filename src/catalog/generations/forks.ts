/**
 * A copied VM has the IDs and the history of its original, so its first backup can continue the original's generation.
 * That is a *fork*. Its only signs are that etcd has restarted, and that the retention rules changed at the same time.
 */
import { isUncontradicted } from '../../format/history-comparison.ts';
import type { Backup, Catalog } from '../types.ts';
import { newGenerationReason } from './continuity.ts';
import { currentGeneration, generationsOutlivedBy } from './states.ts';
import type { Generation, LiveCluster } from './types.ts';

/** Returns the backups of a generation after which a copy may have taken over, oldest first. */
export function backupsBeforeForks({ backups }: Pick<Catalog, 'backups'>, generationId: string | undefined): Backup[] {
  const own = backups.filter((backup) => backup.generationId === generationId && backup.manifest.retention !== undefined);
  return own.filter(({ manifest }, index) => {
    const next = own[index + 1]?.manifest;
    return next !== undefined && next.retention !== manifest.retention && next.raftTerm !== manifest.raftTerm;
  });
}

/** Whether a later generation has the rules that this one had before a fork. That one is then more likely the original. */
export function mayBeTakenByCopy(catalog: Catalog, { id, clusterId }: Generation): boolean {
  const rules = backupsBeforeForks(catalog, id).at(-1)?.manifest.retention;
  if (rules === undefined) return false;
  const later = generationsOutlivedBy(catalog, id).filter((each) => each.clusterId === clusterId);
  const laterIds = new Set(later.map((each) => each.id));
  return catalog.backups.some(({ generationId, manifest }) => laterIds.has(generationId) && manifest.retention === rules);
}

/**
 * Whether a copy has continued the generation of this cluster. The cluster is then still in the raft term of the backup
 * before the fork, which a rollback of its disk would have ended.
 */
export async function isOriginalOfFork(catalog: Catalog, cluster: LiveCluster): Promise<boolean> {
  const current = currentGeneration(catalog.generations);
  if (current?.state !== 'active') return false;
  const last = backupsBeforeForks(catalog, current.id).find(({ manifest }) => BigInt(manifest.raftTerm) === cluster.raftTerm);
  if (last === undefined || newGenerationReason(cluster, current, [last]) !== undefined) return false;
  return isUncontradicted(await cluster.compareRecords(last.manifest));
}
