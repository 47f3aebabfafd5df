/** Determines how old the restored data is, and which newer data could be restored instead. This module is pure. */
import { type Backup, type Catalog, isImported } from '../../catalog/types.ts';
import { findWay, restorableRanges } from '../../changes/moment.ts';
import type { StoredSegment } from '../../changes/stored.ts';
import { firstRevision, revisionClock } from '../../changes/window.ts';
import { isFit } from '../choose-backup.ts';

export interface Newer {
  readonly kind: 'backup' | 'changes';
  readonly time: string;
  readonly revision: string;
  /** The arguments that follow `etcd-warden restore`. */
  readonly words: readonly string[];
}

/**
 * @param revision the restored revision
 * @returns the last time at which the cluster is known to have had this data, in ms since the epoch
 */
export function dataTimeMs(backup: Backup, revision: bigint, { backups }: Catalog, segments: readonly StoredSegment[]): number {
  const { lineage } = backup.manifest;
  if (isImported(backup) || revision === BigInt(backup.manifest.revision)) return backup.asOfMs;
  return revisionClock(
    backups.filter(({ manifest }) => manifest.lineage === lineage),
    segments.filter((segment) => segment.lineage === lineage),
  ).reachedMs(revision);
}

/** `etcd-warden list` shows the rest. */
const SHOWN = 3;

/** Returns the latest point in time in the change log and the newest backups, if they are newer than the chosen data. */
export function newerMoments(
  { timeMs, revision, lineage }: { readonly timeMs: number; readonly revision: bigint; readonly lineage: string },
  { backups }: Pick<Catalog, 'backups'>,
  segments: readonly StoredSegment[],
): Newer[] {
  const fit = backups.filter((backup) => isFit(backup) && !isImported(backup));
  const newest = fit.at(-1)?.manifest.lineage ?? lineage;
  const moment = lastRecorded(newest, fit, segments);
  const all = [
    ...(moment === undefined ? [] : [{ ...moment, kind: 'changes' as const, lineage: newest }]),
    ...fit.toReversed().map((backup) => ({
      kind: 'backup' as const,
      backup,
      lineage: backup.manifest.lineage,
      revision: BigInt(backup.manifest.revision),
      timeMs: backup.asOfMs,
    })),
  ];
  return all
    .filter((each) => (each.lineage === lineage ? each.revision > revision : each.timeMs > timeMs))
    .slice(0, SHOWN)
    .map((each) => ({
      kind: each.kind,
      time: new Date(each.timeMs).toISOString(),
      revision: String(each.revision),
      words: each.kind === 'backup' ? [each.backup.id] : [each.backup.id, '--revision', String(each.revision)],
    }));
}

/** Returns the newest restorable revision, if restoring it needs the change log. */
function lastRecorded(
  lineage: string,
  backups: readonly Backup[],
  all: readonly StoredSegment[],
): { readonly backup: Backup; readonly revision: bigint; readonly timeMs: number } | undefined {
  const segments = all.filter((segment) => segment.lineage === lineage);
  const own = backups.filter(({ manifest }) => manifest.lineage === lineage);
  const bases = own.map((backup) => ({
    backup,
    revision: BigInt(backup.manifest.revision),
    first: firstRevision(backup.manifest),
  }));
  const revision = restorableRanges(bases, segments).at(-1)?.last;
  const way = revision === undefined ? undefined : findWay(revision, bases, segments);
  if (revision === undefined || way === undefined || way.segments.length === 0) return undefined;
  return { backup: way.base.backup, revision, timeMs: revisionClock(own, segments).lastMs(revision) };
}
