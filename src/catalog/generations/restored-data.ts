/**
 * A restored member that loses its disk starts empty with the token of the restore, and so with its cluster ID. The
 * first backup therefore compares its snapshot with what the restore has recorded.
 */
import { hasLostRestoredData } from '../../format/backup-warnings.ts';
import { compareBigints } from '../../util/values.ts';
import type { Backup, Catalog } from '../types.ts';
import { firstBackupsOf, pendingAnnouncementOf } from './announcements.ts';
import { factsOfKind, type GenerationFact } from './facts.ts';

/** What `restore` or `recover` has given a cluster. */
export interface RestoredData {
  readonly recordedMs: number;
  /** The revision at which the cluster starts. */
  readonly revision: bigint;
  /** The same before a bump. */
  readonly sourceRevision: bigint;
  /** Undefined if the source was a file or a data directory. */
  readonly sourceId: string | undefined;
}

/** @returns oldest first */
export function restoredDataOf(facts: readonly GenerationFact[], clusterId: string): RestoredData[] {
  const own = factsOfKind(facts, 'restore', 'succession').filter((fact) => fact.clusterId === clusterId);
  return own.map(({ kind, time, record }) => ({
    recordedMs: Date.parse(time),
    revision: BigInt(record.revision),
    sourceRevision: BigInt(kind === 'restore' ? (record.raisedFrom ?? record.revision) : record.source.revision),
    sourceId: record.source.backup,
  }));
}

/**
 * Returns the data that the next generation with this cluster ID must have. Several restores can share a token, and any
 * of them may have been started, so the lowest revision counts.
 */
export function pendingRestoredDataOf(catalog: Pick<Catalog, 'backups' | 'facts'>, clusterId: string): RestoredData | undefined {
  const announcement = pendingAnnouncementOf(catalog, clusterId);
  if (announcement === undefined || announcement.kind === 'advance-acceptance') return undefined;
  const starts = firstBackupsOf(catalog.backups).filter(({ manifest }) => manifest.clusterId === clusterId);
  const lastStartMs = starts.at(-1)?.timeMs ?? -Infinity;
  const pending = restoredDataOf(catalog.facts, clusterId).filter(({ recordedMs }) => recordedMs > lastStartMs);
  return pending.toSorted((a, b) => compareBigints(a.revision, b.revision))[0];
}

/** Returns the IDs of the generations that started without the data of their restore. */
export function generationsWithLostRestore(backups: readonly Pick<Backup, 'generationId' | 'manifest'>[]): ReadonlySet<string> {
  return new Set(backups.filter(({ manifest }) => hasLostRestoredData(manifest)).map(({ generationId }) => generationId));
}
