/**
 * Recognizes a restored cluster before its first backup. The newest backup is then still emptied, but a second restore
 * would lose writes. Pure.
 */
import { hasLostRestoredData } from '../../format/backup-warnings.ts';
import type { RestoreRecord, Succession } from '../../format/types.ts';
import { command } from '../../util/quote.ts';
import type { Catalog } from '../types.ts';
import { pendingAnnouncementOf } from './announcements.ts';
import { newestDataLossOf } from './emptied.ts';
import type { Mismatch } from './mismatch.ts';
import type { ObservedCluster } from './types.ts';

/** @returns undefined unless `restore` or `recover` has given the running cluster the data that the newest backup lacks */
export function restoredMismatchOf(catalog: Catalog, { clusterId, revision }: ObservedCluster): Mismatch | undefined {
  const loss = newestDataLossOf(catalog);
  const record = pendingRecordOf(catalog, clusterId);
  if (loss === undefined || record === undefined) return undefined;

  const { manifest } = loss.emptied;
  // A restore that is repeated with a given token has the same cluster ID again.
  const isRepeatedRestore = hasLostRestoredData(manifest) && BigInt(manifest.revision) < BigInt(record.revision);
  const isEmptiedCluster = clusterId === manifest.clusterId && !isRepeatedRestore;
  const source = catalog.backups.find(({ id }) => id === record.source.backup);
  const hasGoodSource = source !== undefined && source.emptiedAfter === undefined;
  // A member that loses its disk again starts empty with the token of the restore, and so with its cluster ID.
  const hasRestoredRevision = revision >= BigInt(record.revision);
  if (isEmptiedCluster || !hasGoodSource || !hasRestoredRevision) return undefined;
  return {
    kind: 'restored',
    message: `the cluster has no backup since it was restored from ${source.id}, so the newest backup is still the emptied ${loss.emptied.id}`,
    remedy: `Run \`${command('etcd-warden', 'backup', '--cluster', loss.cluster)}\``,
  };
}

function pendingRecordOf(catalog: Catalog, clusterId: string): RestoreRecord | Succession | undefined {
  const announcement = pendingAnnouncementOf(catalog, clusterId);
  if (announcement?.kind === 'restore') return announcement.record;
  const isSuccessor = announcement?.kind === 'succession' && announcement.record.successor === clusterId;
  return isSuccessor ? announcement.record : undefined;
}
