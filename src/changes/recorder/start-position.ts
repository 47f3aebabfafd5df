/** Decides where a recorder starts or resumes, and whether a new backup is needed. Pure. */
import type { DetectedGeneration } from '../../catalog/generations/continuity.ts';
import { WardenError } from '../../errors.ts';
import type { BackupNeed, RecordingState } from '../recorder-state.ts';
import type { TimedRevision } from '../recovery-window.ts';
import type { RevisionRange } from '../segments/segments.ts';
import type { BreakReason } from './recording-report.ts';
import type { Break } from './revision-chain.ts';

export interface KnownBackups {
  /** Undefined if no store responds. */
  readonly generation: DetectedGeneration['kind'] | undefined;
  readonly backup: NewestBackup | undefined;
}

/** The newest usable backup of the current generation. */
export interface NewestBackup extends TimedRevision {
  /** The fingerprints of the backup. */
  readonly records?: readonly string[];
}

export interface StartInputs extends KnownBackups {
  readonly clusterId: string;
  /** The newest revision of the cluster. */
  readonly revision: bigint;
  /** The recorded ranges of the backup's generation, oldest first. */
  readonly ranges: readonly RevisionRange[];
  readonly state: RecordingState | undefined;
  /** Why the last recording of this process stopped. */
  readonly broken: Break | undefined;
  readonly nowMs: number;
}

export interface Start {
  /** Undefined until there is a backup. The changes wait in the local directory until then. */
  readonly generationId: string | undefined;
  /** The revision before the first one to record. */
  readonly last: bigint;
  readonly need: BackupNeed | undefined;
  /** The generation to assign to the changes that were waiting for a backup. */
  readonly adopt: string | undefined;
}

type Position = Omit<Start, 'adopt'>;

/** The part of the inputs that applies to the running cluster. */
interface Known {
  /** The saved state, unless it belongs to a different cluster. */
  readonly saved: RecordingState | undefined;
  /** The newest backup, if the cluster continues it. */
  readonly base: NewestBackup | undefined;
  /** The saved need for a backup, unless the base meets it. */
  readonly need: BackupNeed | undefined;
  readonly adopt: Start['adopt'];
}

/** @throws WardenError `store-unavailable` if only the stores can show where to resume */
export function chooseStart(inputs: StartInputs): Start {
  const known = knownOf(inputs);
  return { ...choosePosition(inputs, known), adopt: known.adopt };
}

function knownOf({ clusterId, generation, backup, state }: StartInputs): Known {
  const saved = state?.clusterId === clusterId ? state : undefined;
  const base = generation === 'same' ? backup : undefined;
  if (saved === undefined) return { saved, base, need: undefined, adopt: undefined };
  if (saved.need !== undefined && !meetsNeed(base, saved.need)) return { saved, base, need: saved.need, adopt: undefined };
  const wasPending = saved.generationId === undefined;
  return { saved, base, need: undefined, adopt: wasPending ? base?.generationId : undefined };
}

function choosePosition(inputs: StartInputs, known: Known): Position {
  const { revision, generation, broken, nowMs } = inputs;
  const { saved, base, need, adopt } = known;
  if (broken?.reason === 'other-history') return startPending('other-history', revision, nowMs);

  if (broken?.reason === 'jump' || broken?.reason === 'compacted') {
    const last = broken.next - 1n;
    // A backup that was taken in the meantime closes the gap, because it holds the changes up to its revision.
    if (base !== undefined && base.revision >= last) return { generationId: base.generationId, last, need };
    return startPending(broken.reason, last, nowMs);
  }

  const isStillPending = saved !== undefined && saved.generationId === undefined && adopt === undefined;
  if (isStillPending) {
    if (broken?.reason === 'folder-full') return startPending('folder-full', revision, nowMs);
    return resumeSaved(saved);
  }

  if (generation === undefined) {
    if (saved !== undefined) return resumeSaved(saved);
    throw new WardenError('store-unavailable', 'no store responds, so the recorder cannot determine which changes are already recorded');
  }

  if (base !== undefined) return resumeStored(base, inputs, known);
  return startPending(generation === 'first' ? 'no-backup' : 'other-history', revision, nowMs);
}

/** Requests a backup. Until it exists, the changes after `last` are pending: they wait in the local directory. */
function startPending(reason: BreakReason, last: bigint, nowMs: number): Position {
  return { generationId: undefined, last, need: { reason, sinceMs: nowMs, from: last + 1n } };
}

function resumeSaved({ generationId, recorded, need }: RecordingState): Position {
  return { generationId, last: recorded, need };
}

/** Resumes at the end of the base's change log, or at the base itself if it has none. */
function resumeStored(base: NewestBackup, { ranges, broken, nowMs }: StartInputs, { saved, need, adopt }: Known): Position {
  const { generationId } = base;
  const lastStored = ranges.at(-1)?.last;
  const last = lastStored ?? base.revision;
  if (broken?.reason === 'folder-full') return { generationId, last, need: { reason: 'folder-full', sinceMs: nowMs, from: 0n } };
  if (saved === undefined || adopt === undefined) return { generationId, last, need };

  // Resume after the adopted changes, unless another daemon has recorded more in the meantime.
  const isAhead = lastStored === undefined || saved.recorded > lastStored;
  return { generationId, last: isAhead ? saved.recorded : last, need };
}

/** After these breaks, a backup that started earlier does not help, even if it has the revision. */
const NEEDS_LATER_BACKUP: ReadonlySet<BreakReason> = new Set(['other-history', 'users-changed', 'folder-full']);

export function meetsNeed(backup: NewestBackup | undefined, { reason, sinceMs, from }: BackupNeed): boolean {
  if (backup === undefined || backup.revision + 1n < from) return false;
  return backup.timeMs >= sinceMs || !NEEDS_LATER_BACKUP.has(reason);
}
