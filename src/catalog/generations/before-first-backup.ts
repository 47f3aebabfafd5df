/** The time between the restore or acceptance of a cluster and its first backup. Pure. */
import { hasLostRestoredData } from '../../format/backup-warnings.ts';
import type { RestoreRecord, Succession } from '../../format/types.ts';
import { command } from '../../util/quote.ts';
import { backupsFor } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import { announcedStartOf, firstBackupsOf, pendingAnnouncementOf } from './announcements.ts';
import { newestDataLossOf } from './emptied.ts';
import { factsOfKind } from './facts.ts';
import type { Mismatch } from './mismatch.ts';
import { isAccepted } from './states.ts';
import type { ObservedCluster } from './types.ts';

// Between a restore and the next backup, the newest backup is still emptied, but a second restore would lose writes.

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

// An operator can accept a running cluster before its first backup. Until that backup, the old cluster can take more,
// whose writes `accept-cluster` has not shown. Pure.

type Listed = Pick<Catalog, 'backups' | 'facts' | 'generations'>;

/** IDs start with their time. With the highest one, no listed backup can pass for a later one, whatever the clocks say. */
export function highestBackupId({ backups }: Pick<Catalog, 'backups'>): string | undefined {
  const ids = backupsFor('own', backups).map(({ id }) => id);
  return ids.toSorted().at(-1);
}

/** Returns the backups with writes that such an acceptance has ended without having seen them. */
export function unseenBackupsOf(catalog: Listed): Backup[] {
  const lastSeen = lastSeenBackupOf(catalog);
  if (lastSeen === undefined) return [];
  const ended = catalog.generations.filter(({ state, isReleased }) => state === 'ended' && !isReleased);
  const endedIds = new Set(ended.map(({ id }) => id));
  const hasSameData = ({ generationId, manifest }: Backup): boolean =>
    generationId === lastSeen.generationId && manifest.revision === lastSeen.manifest.revision;
  return catalog.backups.filter((backup) => backup.id > lastSeen.id && endedIds.has(backup.generationId) && !hasSameData(backup));
}

/** @returns undefined once that generation is accepted again or replaced, or retention has removed the backup */
function lastSeenBackupOf({ backups, facts, generations }: Listed): Backup | undefined {
  const acceptedId = generations.findLast(isAccepted)?.id;
  const isAcceptedAgain = factsOfKind(facts, 'acceptance').some(({ generationId }) => generationId === acceptedId);
  if (isAcceptedAgain) return undefined;
  const firsts = firstBackupsOf(backups);
  const acceptance = factsOfKind(facts, 'advance-acceptance').findLast(
    (fact) => announcedStartOf(fact, firsts)?.generationId === acceptedId,
  );
  return backups.find(({ id }) => id === acceptance?.backup);
}
