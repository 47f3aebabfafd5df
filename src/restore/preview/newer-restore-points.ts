/** Determines which newer data could be restored instead of the chosen data. This module is pure. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { findRestorePath, restorableRanges } from '../../changes/point-in-time.ts';
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { firstRevision, revisionClock } from '../../changes/recovery-window.ts';

export interface NewerRestorePoint {
  readonly kind: 'backup' | 'changes';
  readonly time: string;
  readonly revision: string;
  /** The arguments that follow `etcd-warden restore`. */
  readonly args: readonly string[];
}

/** `etcd-warden list` shows the rest. */
const MAX_SHOWN = 3;

/** Returns the latest point in time in the change log and the newest backups, if they are newer than the chosen data. */
export function newerRestorePoints(
  { timeMs, revision, generationId }: { readonly timeMs: number; readonly revision: bigint; readonly generationId: string },
  { backups }: Pick<Catalog, 'backups'>,
  segments: readonly StoredSegment[],
): NewerRestorePoint[] {
  const usable = backupsFor('restore', backups);
  const newest = usable.at(-1)?.generationId ?? generationId;
  const pointInTime = lastRecorded(newest, usable, segments);
  const all = [
    ...(pointInTime === undefined ? [] : [{ ...pointInTime, kind: 'changes' as const, generationId: newest }]),
    ...usable.toReversed().map((backup) => ({
      kind: 'backup' as const,
      backup,
      generationId: backup.generationId,
      revision: BigInt(backup.manifest.revision),
      timeMs: backup.asOfMs,
    })),
  ];
  return all
    .filter((each) => (each.generationId === generationId ? each.revision > revision : each.timeMs > timeMs))
    .slice(0, MAX_SHOWN)
    .map((each) => ({
      kind: each.kind,
      time: new Date(each.timeMs).toISOString(),
      revision: String(each.revision),
      args: each.kind === 'backup' ? [each.backup.id] : [each.backup.id, '--revision', String(each.revision)],
    }));
}

/** Returns the newest restorable revision, if restoring it needs the change log. */
function lastRecorded(
  generationId: string,
  backups: readonly Backup[],
  all: readonly StoredSegment[],
): { readonly backup: Backup; readonly revision: bigint; readonly timeMs: number } | undefined {
  const segments = all.filter((segment) => segment.generationId === generationId);
  const own = backups.filter((backup) => backup.generationId === generationId);
  const bases = own.map((backup) => ({
    backup,
    revision: BigInt(backup.manifest.revision),
    first: firstRevision(backup.manifest),
  }));
  const revision = restorableRanges(bases, segments).at(-1)?.last;
  const path = revision === undefined ? undefined : findRestorePath(revision, bases, segments);
  if (revision === undefined || path === undefined || path.segments.length === 0) return undefined;
  return { backup: path.base.backup, revision, timeMs: revisionClock(own, segments).lastMs(revision) };
}
