/** Selects the problems that a run without a daemon exports in its metrics file. docs/reference/alerts.md says which alerts they fire. */
import type { BackupAndPruning, BackupResult } from '../../backup/backup.ts';
import { storeWarningsOf } from '../../backup/inventory/limits.ts';
import { pruneShortcomingsOf } from '../../backup/shortcomings.ts';
import { OtherClusterError } from '../../catalog/generations/refusal.ts';
import { errorDetails } from '../../errors.ts';
import { codesWhere, FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import type { JobKind } from '../jobs/registry.ts';
import { type FailedPart, hasFailed, type JobResults, type Part, type PartName } from './parts.ts';
import { isShortfall } from '../../format/backup-warnings.ts';

export interface RunProblems {
  /** The parts that failed, by the codes of their notifications. */
  readonly failures: readonly string[];
  readonly findings: readonly string[];
  /** Whether the run could not check a failure or a finding of the previous run, which then lasts. */
  readonly isUnchecked: (code: string) => boolean;
}

const PART_CODES = {
  backup: ['backup-failed'],
  maintenance: ['maintenance-failed', 'maintenance-refused'],
  verification: ['verification-failed'],
  copies: ['copies-missing'],
  retention: ['retention-failed'],
} as const satisfies Record<PartName, readonly FindingCode[]>;

const PART_JOBS: Readonly<Record<PartName, readonly JobKind[]>> = {
  backup: ['backup'],
  maintenance: ['maintain', 'trim'],
  verification: ['verify'],
  copies: ['copy'],
  retention: ['prune'],
};

/** The failures and the age of the newest backup cover these. As findings, some would turn the warning about a part into a page. */
const COVERED_CODES: ReadonlySet<FindingCode> = new Set([...Object.values(PART_CODES).flat(), 'no-backup', 'too-old', 'backups-unknown']);

/** A run without backups cannot check these, but may share its file with one that takes them. */
const BACKUP_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'backups' || scope === 'upkeep'));

export function failureCodeOf({ part, outcome }: FailedPart): FindingCode {
  return outcome === 'refused' ? 'maintenance-refused' : PART_CODES[part][0];
}

export function isLockTaken(outcome: unknown): boolean {
  return outcome instanceof Error && errorDetails(outcome).code === 'locked';
}

interface SingleRun {
  readonly parts: readonly Part[];
  readonly jobs: JobResults;
  /** What a daemon would report after this run. */
  readonly assessed: readonly FindingCode[];
  readonly ofDisks: readonly FindingCode[];
  readonly isUnchecked: RunProblems['isUnchecked'];
}

/** The state of etcd is left out: the file would show one probe until the next run. */
export function problemsOfSingleRun({ parts, jobs, assessed, ofDisks, isUnchecked }: SingleRun): RunProblems {
  const backup = jobs.last('backup');
  const isLockedOut = ({ part }: Part): boolean => PART_JOBS[part].some((kind) => isLockTaken(jobs.last(kind)));
  const { lockedOut = [], failed = [] } = Object.groupBy(parts.filter(hasFailed), (part) => (isLockedOut(part) ? 'lockedOut' : 'failed'));
  const postponed = new Set<string>(lockedOut.flatMap(({ part }) => PART_CODES[part]));
  const ofBackups = assessed.filter((code) => FINDINGS[code].behavior.scope === 'backups' && !COVERED_CODES.has(code));
  const takesNoBackups = parts.some(({ part, outcome }) => part === 'backup' && outcome === 'off');
  return {
    failures: failed.flatMap((part) => failuresOf(part, backup)),
    findings: [...ofBackups, ...ofDisks, ...findingsOfBackup(backup)],
    isUnchecked: (code) => postponed.has(code) || (takesNoBackups && BACKUP_CODES.has(code)) || isUnchecked(code),
  };
}

/** A backup that is suspect, or of another cluster, was stored. Its finding has the alert. */
function failuresOf(part: FailedPart, backup: BackupResult | Error | undefined): FindingCode[] {
  const isStored = part.part === 'backup' && backup !== undefined && !(backup instanceof Error);
  if (!isStored) return [failureCodeOf(part)];
  if (backup.warnings.some(isShortfall)) return ['backup-failed'];
  return part.code === 'partial' ? ['copies-missing'] : [];
}

/** This is for the `backup` command, and for a run that failed before it began. */
export function problemsOfBackup(outcome: BackupAndPruning | Error): RunProblems {
  if (outcome instanceof Error)
    return { failures: isLockTaken(outcome) ? [] : ['backup-failed'], findings: findingsOfBackup(outcome), isUnchecked: () => true };
  const { result, prune } = outcome;
  const failures: FindingCode[] = [];
  const isPartial = result.outcome === 'partial';
  if (result.warnings.some(isShortfall)) failures.push('backup-failed');
  if (isPartial) failures.push('copies-missing');
  if (prune !== undefined && pruneShortcomingsOf(prune).length > 0) failures.push('retention-failed');
  // Nothing is pruned after a partial backup.
  return { failures, findings: findingsOfBackup(result), isUnchecked: (code) => isPartial && code === 'retention-failed' };
}

function findingsOfBackup(backup: BackupResult | Error | undefined): string[] {
  if (backup instanceof OtherClusterError) return ['generation-unaccepted'];
  if (backup === undefined || backup instanceof Error) return [];
  const warnings = storeWarningsOf(backup).map(({ code }) => code);
  return backup.unaccepted === undefined ? warnings : [...warnings, 'generation-unaccepted'];
}
