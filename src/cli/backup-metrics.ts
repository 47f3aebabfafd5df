/** Writes the metrics file of `backup --metrics-file`. The alerts in deploy/prometheus use these metrics. */
import type { BackupResult } from '../backup/backup.ts';
import { storeWarningsOf } from '../backup/inventory/limits.ts';
import { AGE_WITHOUT_SCHEDULE_MS } from '../config/load/build-cluster.ts';
import type { ClusterConfig } from '../config/types.ts';
import { recordBackup, recordFailure } from '../daemon/cluster/job-metrics.ts';
import { asError, WardenError } from '../errors.ts';
import { replaceFile } from '../store/local/small-file.ts';
import { createMetrics } from '../telemetry/metrics.ts';
import { version } from '../version.ts';
import { readPreviousReport, writeReport } from './report-file.ts';

/** Counters are omitted, because they would reset on every run. */
const EXPORTED_METRICS =
  /^etcd_warden_(?:build_info|leader|disk_full|finding|backup_(?:last_success_timestamp_seconds|max_age_seconds|consecutive_failures|bytes|files_missing|last_revision|suspect|last_proved_timestamp_seconds))$/;
const SUCCESS = 'etcd_warden_backup_last_success_timestamp_seconds';
const PROVED = 'etcd_warden_backup_last_proved_timestamp_seconds';
const MAX_AGE = 'etcd_warden_backup_max_age_seconds';
const FAILURES = 'etcd_warden_backup_consecutive_failures';
const MAX_FILE_LENGTH = 1024 * 1024;

/** Keeps the timestamps of earlier successes, because a failure must not hide the age of the newest backup. */
export async function writeBackupMetrics(
  path: string,
  { name: cluster, backup }: { readonly name: string; readonly backup: Pick<ClusterConfig['backup'], 'isAgeKnown' | 'maxAgeMs'> },
  result: BackupResult | Error,
  { nowMs, maxAgeMs }: { readonly nowMs: number; readonly maxAgeMs: number | undefined },
): Promise<void> {
  const previous = samplesOf(await readPreviousReport(path), cluster);
  const metrics = createMetrics();
  metrics.set('etcd_warden_build_info', { version, node: process.versions.node }, 1);
  metrics.set('etcd_warden_leader', { cluster }, 1);
  // The backup interval can only be derived during a backup, so the previous value is the fallback.
  const known = backup.isAgeKnown ? undefined : previous.find(({ metric }) => metric === MAX_AGE)?.value;
  metrics.set(MAX_AGE, { cluster }, maxAgeMs === undefined ? (known ?? backup.maxAgeMs / 1000) : maxAgeMs / 1000);
  for (const { metric, store, value } of previous) {
    if (metric === SUCCESS) metrics.set(SUCCESS, { cluster, store }, value);
    if (metric === PROVED) metrics.set(PROVED, { cluster }, value);
  }
  if (result instanceof Error) {
    const error = result instanceof WardenError ? result : new WardenError('failed', result.message);
    recordFailure(metrics, cluster, error, 1 + (previous.find(({ metric }) => metric === FAILURES)?.value ?? 0));
  } else {
    recordBackup(metrics, cluster, result);
    for (const { code } of storeWarningsOf(result)) metrics.set('etcd_warden_finding', { cluster, code, verdict: 'warn' }, 1);
    const takenAt = (nowMs - result.durationMs) / 1000;
    if (result.outcome === 'complete') metrics.set(SUCCESS, { cluster, store: '' }, takenAt);
    for (const { store, outcome } of result.stores) if (outcome === 'stored') metrics.set(SUCCESS, { cluster, store }, takenAt);
    if (result.proof !== undefined) metrics.set(PROVED, { cluster }, takenAt);
  }
  const families = (await metrics.text())
    .split(/^(?=# HELP )/m)
    .filter((family) => EXPORTED_METRICS.test(family.split(' ')[2] ?? '') && /^[^#\s]/m.test(family));
  const text = families.map((family) => `${family.trimEnd()}\n`).join('');
  try {
    // The textfile collector runs as a different user.
    await writeReport(path, Buffer.from(text), () => replaceFile(path, text, { synced: true, mode: 0o644 }));
  } catch (error) {
    throw new WardenError('disk-failed', `cannot write the metrics to ${path}: ${asError(error).message}`);
  }
}

/**
 * Counts a failure without a configuration. The file has one cluster, whose series continue.
 * @param likelyCluster the label for a new file
 */
export async function writeEarlyFailureMetrics(path: string, likelyCluster: string, error: Error): Promise<void> {
  const previous = await readPreviousReport(path);
  const name = /^etcd_warden_leader\{cluster="([\w-]+)"/m.exec(previous)?.[1] ?? likelyCluster;
  const backup = { isAgeKnown: false, maxAgeMs: AGE_WITHOUT_SCHEDULE_MS };
  await writeBackupMetrics(path, { name, backup }, error, { nowMs: Date.now(), maxAgeMs: undefined });
}

function samplesOf(text: string, wanted: string): { readonly metric: string; readonly store: string; readonly value: number }[] {
  if (text.length > MAX_FILE_LENGTH) return [];
  return [...text.matchAll(/^(\w+)\{cluster="([^"\\]*)"(?:,store="([^"\\]*)")?\} ([\d.e+]+)$/gm)]
    .map(([, metric = '', cluster, store = '', value]) => ({ metric, cluster, store, value: Number(value) }))
    .filter(({ cluster, value }) => cluster === wanted && Number.isFinite(value));
}
