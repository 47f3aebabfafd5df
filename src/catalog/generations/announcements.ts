/**
 * A generation gets its ID only with its first backup. So a restore, a recovery or an operator *announces* a new
 * cluster by its cluster ID, and the first generation that then starts with this ID is accepted. Other tools can replace
 * the data and keep the ID, so an operator's acceptance holds only for the data that the cluster had.
 */
import type { AcceptedData, RestoreRecord } from '../../format/types.ts';
import type { Backup, Catalog } from '../types.ts';
import { type FactOf, factsOfKind, type GenerationFact } from './facts.ts';

/** Allows for clock skew, and for the last member being restored after the first backup. */
const CLOCK_TOLERANCE_MS = 600_000;

export type Announcement = FactOf<'restore' | 'restore-without-record' | 'advance-acceptance'>;

export function announcementsIn(facts: readonly GenerationFact[]): Announcement[] {
  return factsOfKind(facts, 'restore', 'restore-without-record', 'advance-acceptance');
}

/** Unlike an operator's acceptance or a succession, a restore does not say that the old cluster has stopped. */
export function isRestore(fact: GenerationFact): fact is FactOf<'restore' | 'restore-without-record'> {
  return fact.kind === 'restore' || fact.kind === 'restore-without-record';
}

export function restoreRecordsIn(facts: readonly GenerationFact[]): RestoreRecord[] {
  return factsOfKind(facts, 'restore').map(({ record }) => record);
}

/**
 * Returns the fact that explains why a cluster with this ID starts a generation. Returns undefined once that generation
 * has started, because a further rollback then has a different cause.
 */
export function pendingAnnouncementOf(
  { backups, facts }: Pick<Catalog, 'backups' | 'facts'>,
  clusterId: string,
): Announcement | FactOf<'succession'> | undefined {
  const recovery = factsOfKind(facts, 'succession').findLast(({ record }) => [record.predecessor, record.successor].includes(clusterId));
  const hasBackup = backups.some(({ manifest }) => manifest.clusterId === clusterId);
  if (recovery !== undefined && !hasBackup) return recovery;

  const announcement = announcementsIn(facts).findLast((each) => each.clusterId === clusterId);
  if (announcement === undefined) return undefined;
  const announcedMs = Date.parse(announcement.time);
  const hasStarted = firstBackupsOf(backups).some(({ timeMs, manifest }) => timeMs >= announcedMs && manifest.clusterId === clusterId);
  return hasStarted ? undefined : announcement;
}

export function isAnnounced(catalog: Pick<Catalog, 'backups' | 'facts'>, clusterId: string): boolean {
  return pendingAnnouncementOf(catalog, clusterId) !== undefined;
}

/** Returns the data that the next generation with this cluster ID must continue, if an operator has accepted it in advance. */
export function acceptedDataOf(catalog: Pick<Catalog, 'backups' | 'facts'>, clusterId: string): AcceptedData | undefined {
  const announcement = pendingAnnouncementOf(catalog, clusterId);
  return announcement?.kind === 'advance-acceptance' ? announcement.data : undefined;
}

export function hasReplacedAcceptedData({ backups }: Pick<Catalog, 'backups'>, generationId: string): boolean {
  return backups.some((backup) => backup.generationId === generationId && backup.manifest.history?.replaced === true);
}

/**
 * Returns the first backup of the generation that was announced. It is only one, because another restore can produce the
 * same cluster ID.
 * @param firsts the first backup of each generation, oldest first
 */
export function announcedStartOf<T extends Pick<Backup, 'timeMs' | 'manifest'>>(
  { kind, clusterId, time }: Announcement,
  firsts: readonly T[],
): T | undefined {
  const announcedMs = Date.parse(time);
  const withSameId = firsts.filter(({ manifest }) => manifest.clusterId === clusterId);
  const firstAfter = withSameId.find(({ timeMs }) => timeMs >= announcedMs);
  const start = firstAfter ?? withSameId.findLast(({ timeMs }) => timeMs >= announcedMs - CLOCK_TOLERANCE_MS);
  const hasOtherData = kind === 'advance-acceptance' && start?.manifest.history?.replaced === true;
  return hasOtherData ? undefined : start;
}

/** Returns the first backup of each generation, oldest first. */
export function firstBackupsOf<T extends Pick<Backup, 'generationId'>>(backups: readonly T[]): T[] {
  return Array.from(Map.groupBy(backups, ({ generationId }) => generationId).values(), ([first]) => first!);
}
