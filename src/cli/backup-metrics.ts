/** Writes the file of `--metrics-file`. The alerts in deploy/prometheus use these metrics. */
import type { BackupResult } from '../backup/backup.ts';
import type { BackupAndPruning } from '../backup/backup.ts';
import { AGE_WITHOUT_SCHEDULE_MS } from '../config/load/build-cluster.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { recordBackup, recordFailure } from '../daemon/cluster/job-metrics.ts';
import { isLockTaken, problemsOfBackup, type RunProblems } from '../daemon/once/run-problems.ts';
import { asError, errorDetails, ERRORS, WardenError } from '../errors.ts';
import { replaceFile } from '../disk/small-file.ts';
import { FINDINGS, type FindingCode } from '../telemetry/findings/findings.ts';
import { createMetrics, type Metrics } from '../telemetry/metrics.ts';
import { version } from '../version.ts';
import { readPreviousReport, writeReport } from './report-files.ts';
import { isShortfall } from '../format/backup-warnings.ts';

/** Counters are omitted, because they would reset on every run. */
const EXPORTED_METRICS =
  /^etcd_warden_(?:build_info|leader|disk_full|finding|generation_unaccepted|members_disagree|run_\w+|backup_(?:last_success_timestamp_seconds|max_age_seconds|consecutive_failures|bytes|files_missing|last_revision|suspect|last_proved_timestamp_seconds))$/;
const SUCCESS = 'etcd_warden_backup_last_success_timestamp_seconds';
const PROVED = 'etcd_warden_backup_last_proved_timestamp_seconds';
const MAX_AGE = 'etcd_warden_backup_max_age_seconds';
const FAILURES = 'etcd_warden_backup_consecutive_failures';
/** These keep their value until a backup sets it. */
const LASTING_GAUGES = [PROVED, 'etcd_warden_disk_full', 'etcd_warden_backup_suspect', 'etcd_warden_members_disagree'] as const;
/** These describe the last attempt, so a run without backups keeps them too. */
const ATTEMPT_GAUGES = [FAILURES, 'etcd_warden_backup_files_missing'] as const;
const MAX_FILE_LENGTH = 1024 * 1024;

export interface RunOutcome {
  readonly exitCode: number;
  /** Undefined if backups are off. */
  readonly backup: BackupResult | Error | undefined;
  /** The age at which the newest backup becomes too old. Undefined if the stores were not listed. */
  readonly maxAgeMs: number | undefined;
  readonly problems: RunProblems;
}

interface Subject {
  readonly name: string;
  readonly backup: Pick<ClusterConfig['backup'], 'isAgeKnown' | 'maxAgeMs'>;
}

interface Sample {
  readonly metric: string;
  readonly store: string;
  readonly code: string;
  readonly value: number;
}

/** @returns the error if the file was not written. No alert can then fire, so the run must fail */
export async function writeRunMetrics(
  path: string,
  cluster: ClusterConfig,
  run: RunOutcome,
  context: JobContext,
): Promise<Error | undefined> {
  const { withLostWrites } = await import('../daemon/once/lost-writes.ts');
  const nowMs = context.now().getTime();
  const problems = await withLostWrites(run.problems, cluster, context);
  return writeMetrics(path, cluster, { ...run, problems }, nowMs).then(() => undefined, asError);
}

/**
 * Counts a failure without a configuration. The file has one cluster, whose series continue.
 * @param likelyCluster the label for a new file
 */
export async function writeEarlyFailureMetrics(path: string, likelyCluster: string, error: Error): Promise<void> {
  const previous = await readPreviousReport(path);
  const name = /^etcd_warden_leader\{cluster="([\w-]+)"/m.exec(previous)?.[1] ?? likelyCluster;
  const backup = { isAgeKnown: false, maxAgeMs: AGE_WITHOUT_SCHEDULE_MS };
  await writeMetrics(path, { name, backup }, outcomeOfError(error), Date.now());
}

/** Returns the outcome of a command that ends with this error, and without a backup. */
export function outcomeOfError(error: Error): RunOutcome {
  return { exitCode: ERRORS[errorDetails(error).code].exit, backup: error, maxAgeMs: undefined, problems: problemsOfBackup(error) };
}

export function outcomeOfBackup(taken: BackupAndPruning, exitCode: number): RunOutcome {
  return { exitCode, backup: taken.result, maxAgeMs: taken.maxAgeMs, problems: problemsOfBackup(taken) };
}

async function writeMetrics(path: string, subject: Subject, run: RunOutcome, nowMs: number): Promise<void> {
  const cluster = subject.name;
  const previous = samplesOf(await readPreviousReport(path), cluster);
  const metrics = createMetrics();
  metrics.set('etcd_warden_build_info', { version, node: process.versions.node }, 1);
  metrics.set('etcd_warden_leader', { cluster }, 1);
  metrics.set('etcd_warden_run_exit_code', { cluster }, run.exitCode);
  // A run without backups may share its file with one that takes them.
  const hasBackups = run.backup !== undefined || previous.some(({ metric }) => metric === MAX_AGE);
  if (hasBackups) recordBackups(metrics, subject, run, previous, nowMs);
  recordProblems(metrics, cluster, run.problems, previous);

  const families = (await metrics.text())
    .split(/^(?=# HELP )/m)
    .filter((family) => EXPORTED_METRICS.test(family.split(' ')[2] ?? '') && /^[^#\s]/m.test(family));
  const text = families.map((family) => `${family.trimEnd()}\n`).join('');
  try {
    // The textfile collector runs as a different user.
    await writeReport(path, Buffer.from(text), () => replaceFile(path, text, { synced: true, mode: 0o644 }));
  } catch (error) {
    throw new WardenError('metrics-unwritten', `cannot write the metrics to ${path}: ${asError(error).message}`, {
      hint: 'no alert fires without this file. Let this user or service write to its directory (docs/guides/monitoring.md#metrics-without-a-daemon)',
    });
  }
}

/** Keeps the timestamps of earlier successes, because a failure must not hide the age of the newest backup. */
function recordBackups(metrics: Metrics, subject: Subject, run: RunOutcome, previous: readonly Sample[], nowMs: number): void {
  const { name: cluster, backup: settings } = subject;
  const { backup, maxAgeMs } = run;
  const previousValueOf = (name: string): number | undefined => previous.find(({ metric }) => metric === name)?.value;
  // The backup interval can only be derived during a backup, so the previous value is the fallback.
  const known = settings.isAgeKnown && backup !== undefined ? undefined : previousValueOf(MAX_AGE);
  metrics.set(MAX_AGE, { cluster }, maxAgeMs === undefined ? (known ?? settings.maxAgeMs / 1000) : maxAgeMs / 1000);
  for (const { metric, store, value } of previous) if (metric === SUCCESS) metrics.set(SUCCESS, { cluster, store }, value);
  const kept = backup === undefined ? [...LASTING_GAUGES, ...ATTEMPT_GAUGES] : LASTING_GAUGES;
  for (const metric of kept) {
    const value = previousValueOf(metric);
    if (value !== undefined) metrics.set(metric, { cluster }, value);
  }
  if (backup === undefined) return;

  const failures = previousValueOf(FAILURES) ?? 0;
  if (backup instanceof Error) {
    const error = backup instanceof WardenError ? backup : new WardenError('failed', backup.message);
    // If the lock is never released, the age of the newest backup raises an alert.
    recordFailure(metrics, cluster, error, isLockTaken(error) ? failures : failures + 1);
    return;
  }
  recordBackup(metrics, cluster, backup, backup.warnings.some(isShortfall) ? failures + 1 : 0);
  const takenAt = (nowMs - backup.durationMs) / 1000;
  if (backup.outcome === 'complete') metrics.set(SUCCESS, { cluster, store: '' }, takenAt);
  for (const { store, outcome } of backup.stores) if (outcome === 'stored') metrics.set(SUCCESS, { cluster, store }, takenAt);
  if (backup.proof !== undefined) metrics.set(PROVED, { cluster }, takenAt);
}

function recordProblems(metrics: Metrics, cluster: string, problems: RunProblems, previous: readonly Sample[]): void {
  const withUnchecked = (found: readonly string[], name: string): FindingCode[] => {
    const unchecked = previous.filter(({ metric, code }) => metric === name && problems.isUnchecked(code)).map(({ code }) => code);
    return [...found, ...unchecked].filter((code): code is FindingCode => Object.hasOwn(FINDINGS, code));
  };
  for (const code of withUnchecked(problems.failures, 'etcd_warden_run_failed'))
    metrics.set('etcd_warden_run_failed', { cluster, code }, 1);
  const findings = withUnchecked(problems.findings, 'etcd_warden_finding');
  for (const code of findings) metrics.set('etcd_warden_finding', { cluster, code, verdict: FINDINGS[code].verdict }, 1);
  metrics.set('etcd_warden_generation_unaccepted', { cluster }, findings.includes('generation-unaccepted') ? 1 : 0);
}

function samplesOf(text: string, cluster: string): Sample[] {
  if (text.length > MAX_FILE_LENGTH) return [];
  return Array.from(text.matchAll(/^(\w+)\{(.*)\} ([\d.e+]+)$/gm)).flatMap(([, metric = '', labels = '', number]) => {
    const label = (name: string): string => new RegExp(`\\b${name}="([^"\\\\]*)"`).exec(labels)?.[1] ?? '';
    const value = Number(number);
    return label('cluster') === cluster && Number.isFinite(value) ? [{ metric, store: label('store'), code: label('code'), value }] : [];
  });
}
