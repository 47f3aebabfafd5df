/** Decides where a recorder starts or resumes, and whether a new backup is needed. Pure. */
import type { DetectedGeneration } from '../../catalog/history/generations.ts';
import { WardenError } from '../../errors.ts';
import type { Break } from './revision-chain.ts';
import type { BackupNeed, RecordingState } from '../recorder-state.ts';
import type { BreakReason } from './recording-report.ts';
import type { RevisionRange } from '../segments/segments.ts';

/** The newest usable backup of the current generation. */
export interface NewestBackup {
  readonly lineage: string;
  readonly revision: bigint;
  readonly timeMs: number;
  /** The fingerprints of the backup. */
  readonly records?: readonly string[];
}

export interface StartInputs {
  readonly clusterId: string;
  /** The newest revision of the cluster. */
  readonly revision: bigint;
  /** Undefined if no store responds. */
  readonly generation: DetectedGeneration['kind'] | undefined;
  readonly backup: NewestBackup | undefined;
  /** The recorded ranges of the backup's lineage, oldest first. */
  readonly ranges: readonly RevisionRange[];
  readonly state: RecordingState | undefined;
  /** Why the last recording of this process stopped. */
  readonly broken: Break | undefined;
  readonly nowMs: number;
}

export interface Start {
  /** Undefined until there is a backup. The changes wait in the local directory until then. */
  readonly lineage: string | undefined;
  /** The revision before the first one to record. */
  readonly last: bigint;
  readonly need: BackupNeed | undefined;
  /** The lineage to assign to the changes that were waiting for a backup. */
  readonly adopt: string | undefined;
}

/** @throws WardenError `store-unavailable` if only the stores can show where to resume */
export function chooseStart({ clusterId, revision, generation, backup, ranges, state, broken, nowMs }: StartInputs): Start {
  const own = state?.clusterId === clusterId ? state : undefined;
  const current = generation === 'same' ? backup : undefined;
  const need = own?.need !== undefined && meetsNeed(current, own.need) ? undefined : own?.need;
  const isPending = own !== undefined && own.lineage === undefined;
  const adopt = isPending && need === undefined ? current?.lineage : undefined;
  const startPending = (reason: BreakReason, last: bigint): Start => ({
    lineage: undefined,
    last,
    need: { reason, sinceMs: nowMs, from: last + 1n },
    adopt,
  });
  if (broken?.reason === 'other-history') return startPending('other-history', revision);
  if (broken?.reason === 'jump' || broken?.reason === 'compacted') {
    const last = broken.next - 1n;
    // A backup that was taken in the meantime holds the changes up to its revision.
    if (current !== undefined && current.revision >= last) return { lineage: current.lineage, last, need, adopt };
    return startPending(broken.reason, last);
  }
  const stored = ranges.at(-1)?.last;
  if (isPending && adopt === undefined)
    return broken?.reason === 'folder-full'
      ? startPending('folder-full', revision)
      : { lineage: undefined, last: own.recorded, need: own.need, adopt };
  if (generation === undefined) {
    if (own === undefined)
      throw new WardenError('store-unavailable', 'no store responds, so the recorder cannot determine which changes are already recorded');
    return { lineage: own.lineage, last: own.recorded, need: own.need, adopt };
  }
  if (current === undefined) return startPending(generation === 'first' ? 'no-backup' : 'other-history', revision);
  if (broken?.reason === 'folder-full')
    return { lineage: current.lineage, last: stored ?? current.revision, need: { reason: 'folder-full', sinceMs: nowMs, from: 0n }, adopt };
  // Another daemon may have recorded more in the meantime.
  const last = adopt !== undefined && (stored === undefined || own!.recorded > stored) ? own!.recorded : (stored ?? current.revision);
  return { lineage: current.lineage, last, need, adopt };
}

/** After these breaks, a backup that started earlier does not help, even if it has the revision. */
const NEEDS_LATER_BACKUP: ReadonlySet<BreakReason> = new Set(['other-history', 'users-changed', 'folder-full']);

export function meetsNeed(backup: NewestBackup | undefined, { reason, sinceMs, from }: BackupNeed): boolean {
  if (backup === undefined || backup.revision + 1n < from) return false;
  return backup.timeMs >= sinceMs || !NEEDS_LATER_BACKUP.has(reason);
}
