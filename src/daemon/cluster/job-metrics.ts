import type { BackupResult } from '../../backup/backup.ts';
import type { PruneLine } from '../../backup/cleanup/prune.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { DoctorRun } from '../../doctor/types.ts';
import type { WardenError } from '../../errors.ts';
import type { Action, Refusal } from '../../maintenance/planner/types.ts';
import type { ActionResult, LastDone, RoundResult } from '../../maintenance/types.ts';
import { codeLabel, type Metrics } from '../../telemetry/metrics.ts';
import type { ProveResult } from '../../verify/proof/deferred.ts';
import type { InventoryBackup, BackupInventory } from '../../backup/inventory/inventory.ts';
import { isShortfall } from '../../format/backup-warnings.ts';

/** The metrics that a cluster has only while its backups are enabled. */
export const BACKUP_METRICS = /^etcd_warden_(backup|proof|members_disagree|generation|disk_full|store_|verif|drill|retention|changes_)/;

/** The gauges that describe the contents of the stores. They do not apply to other stores. */
export const INVENTORY_METRICS =
  /^etcd_warden_(backup_last_|backup_copies_missing|verify_|changes_window_|store_reachable|store_oldest_|store_backups(_bytes|_waiting)?$)/;
/** Only a doctor run updates these. */
export const CERTIFICATE_METRICS = /^etcd_warden_certificate_/;
/** Only a maintenance round updates these. */
export const REFUSAL_METRICS = /^etcd_warden_maintenance_refused$/;
const NEWEST_BACKUP_METRICS = /^etcd_warden_backup_(bytes|last_revision|suspect)$/;
const WINDOW_METRICS = /^etcd_warden_changes_window_/;

/** Prometheus cannot see the first increase of a counter that did not exist before. */
export function initCounters(metrics: Metrics, { name: cluster, backup }: ClusterConfig): void {
  const outcomes = (...names: readonly string[]): { cluster: string; outcome: string }[] => names.map((outcome) => ({ cluster, outcome }));
  for (const labels of outcomes('done', 'nothing', 'refused', 'failed', 'error'))
    metrics.add('etcd_warden_maintenance_rounds_total', labels, 0);
  metrics.add('etcd_warden_etcd_leader_changes_total', { cluster }, 0);
  if (!backup.enabled) return;
  for (const labels of outcomes('complete', 'partial', 'skipped', 'failed')) metrics.add('etcd_warden_backups_total', labels, 0);
  for (const labels of outcomes('started', 'caught_up', 'skipped', 'missed', 'standby'))
    metrics.add('etcd_warden_backup_slots_total', labels, 0);
  for (const labels of outcomes('proved', 'unproved', 'inconclusive', 'differs')) metrics.add('etcd_warden_proofs_total', labels, 0);
  for (const store of backup.stores) {
    metrics.add('etcd_warden_store_backups_removed_total', { cluster, store }, 0);
    metrics.add('etcd_warden_backup_stores_deferred_total', { cluster, store }, 0);
    for (const labels of outcomes('ok', 'failed', 'inconclusive')) metrics.add('etcd_warden_drills_total', { ...labels, store }, 0);
  }
}

/** @param consecutive the number of attempts since the last one without a failure or a shortfall */
export function recordBackup(metrics: Metrics, cluster: string, result: BackupResult, consecutive: number): void {
  const fallsShort = result.outcome === 'complete' && result.warnings.some(isShortfall);
  metrics.add('etcd_warden_backups_total', { cluster, outcome: fallsShort ? 'partial' : result.outcome });
  if (result.outcome === 'skipped') return;
  metrics.observe('etcd_warden_backup_duration_seconds', { cluster }, result.durationMs / 1000);
  recordNewest(metrics, cluster, result);
  metrics.set('etcd_warden_backup_consecutive_failures', { cluster }, consecutive);
  if (result.files !== undefined) metrics.set('etcd_warden_backup_files_missing', { cluster }, result.files.missing);
  recordProof(metrics, cluster, result);
  const isFull = result.stores.some(({ error }) => error?.code === 'disk-full');
  metrics.set('etcd_warden_disk_full', { cluster }, isFull ? 1 : 0);
  if (result.newGeneration !== undefined)
    metrics.set('etcd_warden_generation_unaccepted', { cluster }, result.newGeneration.accepted ? 0 : 1);
}

type Newest = Pick<InventoryBackup, 'revision' | 'plainBytes' | 'storedBytes'> & { readonly suspect?: string | undefined };

function recordNewest(metrics: Metrics, cluster: string, newest: Newest): void {
  metrics.set('etcd_warden_backup_bytes', { cluster, kind: 'plain' }, newest.plainBytes);
  metrics.set('etcd_warden_backup_bytes', { cluster, kind: 'stored' }, newest.storedBytes);
  metrics.set('etcd_warden_backup_last_revision', { cluster }, Number(newest.revision));
  metrics.set('etcd_warden_backup_suspect', { cluster }, newest.suspect === undefined ? 0 : 1);
}

function recordProof(metrics: Metrics, cluster: string, { proof, unproved, disagreement, stall }: BackupResult): void {
  if (stall !== undefined) metrics.set('etcd_warden_proof_stall_predicted_seconds', { cluster }, stall.predictedMs / 1000);
  if (stall?.longestMs !== undefined) metrics.set('etcd_warden_proof_stall_seconds', { cluster }, stall.longestMs / 1000);
  if (unproved?.code !== 'disabled') metrics.add('etcd_warden_proofs_total', { cluster, outcome: outcomeOf(proof, unproved?.code) });
  if (proof !== undefined || disagreement !== undefined) recordDisagreement(metrics, cluster, disagreement !== undefined);
}

/** These backups were already counted as unproved. They are counted again, unless they are still waiting. */
export function recordDeferredProofs(metrics: Metrics, cluster: string, { lines }: ProveResult): void {
  for (const { outcome, proof, disagreement } of lines) {
    if (outcome === 'waiting') continue;
    metrics.add('etcd_warden_proofs_total', { cluster, outcome: outcome === 'proved' ? 'proved' : 'differs' });
    if (proof?.tookMs !== undefined) metrics.set('etcd_warden_proof_stall_seconds', { cluster }, proof.tookMs / 1000);
    if (disagreement !== undefined) recordDisagreement(metrics, cluster, true);
  }
}

function recordDisagreement(metrics: Metrics, cluster: string, disagree: boolean): void {
  metrics.set('etcd_warden_members_disagree', { cluster }, disagree ? 1 : 0);
}

function outcomeOf(proof: BackupResult['proof'], code: string | undefined): string {
  if (proof !== undefined) return 'proved';
  return code === 'differs' || code === 'inconclusive' ? code : 'unproved';
}

export function recordFailure(metrics: Metrics, cluster: string, error: WardenError, consecutive: number): void {
  metrics.add('etcd_warden_backups_total', { cluster, outcome: 'failed' });
  metrics.add('etcd_warden_backup_failures_total', { cluster, code: codeLabel(error) });
  metrics.set('etcd_warden_backup_consecutive_failures', { cluster }, consecutive);
  if (error.code === 'disk-full') metrics.set('etcd_warden_disk_full', { cluster }, 1);
}

/** A backup in several stores counts once. */
export function recordPrune(metrics: Metrics, cluster: string, lines: readonly PruneLine[]): void {
  const count = (...outcomes: readonly PruneLine['outcome'][]): number =>
    new Set(lines.filter(({ outcome }) => outcomes.includes(outcome)).map(({ id }) => id)).size;
  metrics.add('etcd_warden_retention_removed_total', { cluster }, count('removed'));
  metrics.set('etcd_warden_retention_kept', { cluster }, count('kept', 'locked'));
  for (const { store, outcome } of lines)
    if (outcome === 'removed') metrics.add('etcd_warden_store_backups_removed_total', { cluster, store });
}

/** @param newestCompleteMs comes from an earlier inventory if a store could not be listed this time */
export function recordInventory(metrics: Metrics, cluster: string, inventory: BackupInventory, newestCompleteMs: number | undefined): void {
  const { backups, stores, verification, newest, proof, unaccepted } = inventory;
  recordLastSuccess(metrics, { cluster, store: '' }, newestCompleteMs);
  const isAnyStoreListed = stores.some(({ error }) => error === undefined);
  for (const state of ['complete', 'partial', 'damaged'] as const) {
    if (isAnyStoreListed) metrics.set('etcd_warden_backups', { cluster, state }, backups[state]);
    else metrics.remove('etcd_warden_backups', { cluster, state });
  }
  for (const { store, newestVerifiedMs, missing, error, backups: count = 0, bytes = 0, waiting = 0, oldestMs } of stores) {
    metrics.set('etcd_warden_store_reachable', { cluster, store }, error === undefined ? 1 : 0);
    if (error !== undefined) continue;
    const isDamaged = verification.failed.some((failed) => failed.store === store);
    metrics.set('etcd_warden_verify_failed', { cluster, store }, isDamaged ? 1 : 0);
    metrics.set('etcd_warden_backup_copies_missing', { cluster, store }, missing);
    metrics.set('etcd_warden_store_backups', { cluster, store }, count);
    metrics.set('etcd_warden_store_backups_bytes', { cluster, store }, bytes);
    metrics.set('etcd_warden_store_backups_waiting', { cluster, store }, waiting);
    if (oldestMs === undefined) metrics.remove('etcd_warden_store_oldest_backup_timestamp_seconds', { cluster, store });
    else metrics.set('etcd_warden_store_oldest_backup_timestamp_seconds', { cluster, store }, oldestMs / 1000);
    recordLastSuccess(metrics, { cluster, store }, newestVerifiedMs);
  }
  for (const { store, level, atMs } of verification.sound)
    metrics.set('etcd_warden_verify_last_success_timestamp_seconds', { cluster, store, level }, atMs / 1000);
  metrics.set('etcd_warden_generation_unaccepted', { cluster }, unaccepted === undefined ? 0 : 1);
  if (proof.newestProvedMs !== undefined)
    metrics.set('etcd_warden_backup_last_proved_timestamp_seconds', { cluster }, proof.newestProvedMs / 1000);
  metrics.set('etcd_warden_proofs_wanting', { cluster }, proof.wanting.length);
  recordDisagreement(metrics, cluster, proof.disagreement !== undefined);
  if (inventory.window === undefined) metrics.forgetCluster(cluster, WINDOW_METRICS);
  else {
    metrics.set('etcd_warden_changes_window_start_timestamp_seconds', { cluster }, Date.parse(inventory.window.first.time) / 1000);
    metrics.set('etcd_warden_changes_window_gaps', { cluster }, inventory.window.gaps.length);
  }
  if (newest !== undefined) recordNewest(metrics, cluster, newest);
  else if (newestCompleteMs === undefined) metrics.forgetCluster(cluster, NEWEST_BACKUP_METRICS);
}

/** The time of a deleted backup would keep the alerts silent. */
function recordLastSuccess(
  metrics: Metrics,
  labels: { readonly cluster: string; readonly store: string },
  timeMs: number | undefined,
): void {
  if (timeMs === undefined) metrics.remove('etcd_warden_backup_last_success_timestamp_seconds', labels);
  else metrics.set('etcd_warden_backup_last_success_timestamp_seconds', labels, timeMs / 1000);
}

/** The parts of a maintenance round that the daemon needs for its status, metrics and scheduling. */
export interface RoundSummary extends Pick<RoundResult, 'outcome' | 'actions' | 'failure'> {
  readonly refusals: readonly Refusal[];
  readonly last: LastDone;
  /** The first step that is still planned. */
  readonly next: Action['kind'] | undefined;
  /** Whether the NOSPACE alarm was still active at the end of the round. */
  readonly noSpace: boolean;
  readonly againMs: number | undefined;
  /** A voter did not respond, so the refusals say nothing about that member. */
  readonly hasMissedVoter?: true;
}

/** The daemon keeps only a summary until the next round, because plans are large. */
export function summaryOf({ outcome, actions, failure, last = {}, plan }: RoundResult): RoundSummary {
  const { refusals, steps, noSpace, againMs, gates } = plan;
  const hasMissedVoter = gates.some(({ rule, verdict }) => rule === 'member-down' && verdict !== 'passed');
  return {
    outcome,
    actions,
    failure,
    last,
    refusals,
    next: steps[0]?.action.kind,
    noSpace,
    againMs,
    ...(hasMissedVoter && { hasMissedVoter }),
  };
}

/** @param before the refusals of the previous round, whose series are removed */
export function recordRound(metrics: Metrics, cluster: string, round: RoundSummary, nowMs: number, before: readonly Refusal[]): void {
  metrics.add('etcd_warden_maintenance_rounds_total', { cluster, outcome: round.outcome });
  if (round.failure !== undefined) metrics.add('etcd_warden_maintenance_failures_total', { cluster, code: codeLabel(round.failure) });
  // These times include the work of other daemons and commands.
  for (const action of ['compact', 'defrag', 'disarm'] as const) {
    const atMs = round.last[action];
    if (atMs !== undefined) metrics.set('etcd_warden_maintenance_last_timestamp_seconds', { cluster, action }, atMs / 1000);
  }
  for (const action of round.actions) recordAction(metrics, cluster, action, nowMs);
  for (const { rule } of before) metrics.remove('etcd_warden_maintenance_refused', { cluster, rule });
  // `done` is not a refusal.
  for (const rule of new Set(round.refusals.map((refusal) => refusal.rule).filter((each) => each !== 'done'))) {
    metrics.add('etcd_warden_maintenance_refusals_total', { cluster, rule });
    metrics.set('etcd_warden_maintenance_refused', { cluster, rule }, 1);
  }
}

export function recordAction(metrics: Metrics, cluster: string, done: ActionResult, nowMs: number): void {
  const { action, tookMs, pausedMs = tookMs, beforeBytes, afterBytes, predictedMs } = done;
  metrics.add('etcd_warden_maintenance_actions_total', { cluster, action });
  metrics.set('etcd_warden_maintenance_last_timestamp_seconds', { cluster, action }, nowMs / 1000);
  if (action !== 'defrag') return;
  metrics.observe('etcd_warden_defrag_seconds', { cluster }, tookMs / 1000);
  metrics.set('etcd_warden_defrag_last_seconds', { cluster }, tookMs / 1000);
  metrics.set('etcd_warden_defrag_pause_seconds', { cluster }, pausedMs / 1000);
  if (predictedMs !== undefined) metrics.set('etcd_warden_defrag_predicted_seconds', { cluster }, predictedMs / 1000);
  if (beforeBytes !== undefined && afterBytes !== undefined && beforeBytes > afterBytes)
    metrics.add('etcd_warden_defrag_reclaimed_bytes_total', { cluster }, beforeBytes - afterBytes);
}

/** Records a round that failed before it had a plan, for example because no member responded or another process held the lock. */
export function recordRoundError(metrics: Metrics, cluster: string, error: WardenError): void {
  metrics.add('etcd_warden_maintenance_rounds_total', { cluster, outcome: 'error' });
  metrics.add('etcd_warden_maintenance_failures_total', { cluster, code: codeLabel(error) });
}

/** A certificate that could not be read this time still expires, so its series stays. */
export function recordDoctorRun(metrics: Metrics, cluster: string, { atMs, checks }: DoctorRun): void {
  metrics.set('etcd_warden_doctor_last_timestamp_seconds', { cluster }, atMs / 1000);
  for (const [certificate, expiresMs] of checks.flatMap(({ expiries }) => Object.entries(expiries ?? {})))
    metrics.set('etcd_warden_certificate_expires_timestamp_seconds', { cluster, certificate }, expiresMs / 1000);
}
