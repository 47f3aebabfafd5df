/** Assembles the text and the JSON of `status` from its parts. */
import { promisedWindow } from '../../changes/store-bases.ts';
import type { Assessment, Fault } from '../../doctor/assessment/assess.ts';
import { idleDirectoriesOf } from '../../doctor/assessment/backups.ts';
import { replicationFaultsOf } from '../../doctor/members/evaluate.ts';
import type { Finding } from '../../doctor/types.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { CRITICAL_RULES, FRAGMENTATION_ALERT } from '../../maintenance/planner/defragmentation.ts';
import type { Action, ClusterState, Plan, Refusal } from '../../maintenance/planner/types.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import { type Step, stepJson } from '../../step.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { nullable } from '../../util/values.ts';
import { actionJson, actionText, planJson, refusalsText } from '../maintenance/plan.ts';
import { catalogJson } from '../output/backups.ts';
import { changeLogNotes, windowText } from '../output/recovery-window.ts';
import { nextWindow, nextWindowText } from '../output/schedule.ts';
import { colored, hintLine, labelled, type Text } from '../output/text.ts';
import { clusterText } from './cluster.ts';
import { findingsJson, findingsText } from './findings-text.ts';
import { type DaemonSetup, describeWork, type ListedStores, type StatusFacts, workText } from './gather.ts';
import { protectionJson, protectionText } from './protection.ts';
import { type DaemonView, scheduleText, type ScheduleView } from './schedule.ts';

export interface StatusReport extends StatusFacts {
  readonly assessment: Assessment;
  readonly faults: readonly Fault[];
  /** The findings with their remedies, and the next steps in order. */
  readonly advice: { readonly advised: readonly Finding[]; readonly steps: readonly Step[] };
  /** Undefined unless the quota is at risk. */
  readonly largestWriter: { readonly json: unknown; readonly text: Text } | undefined;
  /** Undefined unless a daemon is expected to run. */
  readonly daemon: (DaemonSetup & DaemonView) | undefined;
  readonly hasWatched: boolean;
}

/** Neither the findings' headlines nor the lines about the backups show the values of these. */
const DETAILED_CODES: ReadonlySet<Finding['code']> = new Set([
  'backups-stopped',
  'backups-unreadable',
  'changes-broken',
  'identity-mismatch',
  'verification-failed',
  'newest-suspect',
  'retention-differs',
  'writes-left-behind',
]);

/** Returns the fields that docs/reference/json.md describes. */
export function statusJson(report: StatusReport): Record<string, unknown> {
  const { cluster, name, etcd, maintenance, forecast, largestWriter, daemon, work, advice } = report;
  return {
    cluster: name,
    etcd: etcd.kind === 'probed' ? { cluster: name, ...etcd.report } : { error: etcd.error.message },
    maintenance: maintenanceJson(maintenance, forecast),
    ...(largestWriter && { largestWriter: largestWriter.json }),
    backupsEnabled: cluster.backup.enabled,
    schedule: scheduleJson(daemon?.schedule),
    ...(daemon?.schedule.difference !== undefined && { daemonDiffers: daemon.schedule.difference }),
    work: work && nullable(describeWork(work)),
    protection: storesJson(report),
    findings: findingsJson(advice.advised),
    steps: advice.steps.map(stepJson),
  };
}

function scheduleJson(schedule: ScheduleView | undefined): object | null {
  return schedule?.runs === undefined ? null : { ...schedule.runs, source: schedule.source };
}

function storesJson(report: StatusReport): object | undefined {
  const { stores } = report;
  if (stores.kind === 'unreadable') return { error: stores.error.message };
  if (stores.kind !== 'listed') return undefined;
  const { catalog, inventory, facts, firstSinceMs } = stores;
  return {
    ...protectionJson(catalog, viewOf(report)),
    ...(inventory.window && { window: inventory.window }),
    ...(firstSinceMs === undefined ? {} : { firstSince: new Date(firstSinceMs).toISOString() }),
    maxAgeMs: facts.maxAgeMs,
    ...catalogJson(catalog),
  };
}

export function statusText(report: StatusReport): Text {
  const { host, largestWriter, hasWatched, advice, faults } = report;
  return [
    replicationFaultsIn(report).map(alarmLine),
    labelled('cause', measurementsOf(host.causes)),
    labelled('note', [...host.gaps, ...report.disks.gaps]),
    etcdText(report),
    largestWriter?.text,
    '',
    storesText(report),
    daemonText(report),
    // Checking the watched clusters takes seconds, so only the command is suggested.
    hasWatched && 'to see the other clusters in the stores: `etcd-warden status --watched`',
    findingsText(advice.advised, faults, advice.steps),
  ];
}

function etcdText({ name, etcd, host, maintenance, forecast, nowMs }: StatusReport): Text {
  if (host.causes.some(({ code }) => code === 'no-etcd')) return undefined;
  if (etcd.kind === 'unreachable') return errorText(`cluster ${name}`, etcd.error);
  const members = clusterText(etcd.report, maintenance, name, nowMs);
  return etcd.report.quorum === true ? [members, '', maintenanceText(maintenance, forecast, nowMs)] : members;
}

function storesText(report: StatusReport): Text {
  const { stores } = report;
  if (stores.kind === 'listed') return backupsText(stores, report);
  if (stores.kind === 'unreadable') return errorText('backups', stores.error);
  return stores.kind === 'off' && 'backups: off (backup.enabled is false)';
}

function backupsText(stores: ListedStores, report: StatusReport): Text {
  const { catalog, changes, facts, firstSinceMs, notes, hidden } = stores;
  const { assessment, nowMs } = report;
  const { maxAgeMs, foreign } = facts;
  const { state } = assessment.protection;
  const mismatch = facts.inventory?.mismatch;
  return [
    protectionText(protectionJson(catalog, viewOf(report)), catalog, {
      maxAgeMs,
      nowMs,
      foreign,
      firstSinceMs,
      state,
      mismatch,
      drillObstacle: stores.drillObstacle,
    }),
    assessment.findings.filter(needsDetails).map(alarmLine),
    labelled('note', [...notes, ...standbyNotes(stores)]),
    labelled('warning', measurementsOf(hidden)),
    windowText(changes && promisedWindow(catalog, changes, nowMs)),
    labelled('note', changeLogNotes(catalog, changes, nowMs)),
  ];
}

/** The last line has only the title of a fault. For these, no other line gives the cause. */
function needsDetails({ code, subject, isShortfall }: Finding): boolean {
  const isStoreTooOld = code === 'too-old' && subject !== undefined;
  return isShortfall === true || isStoreTooOld || DETAILED_CODES.has(code);
}

function standbyNotes({ facts }: ListedStores): string[] {
  return idleDirectoriesOf(facts).map(
    (store) => `another host takes the backups, so the directory of store ${store} on this host lacks them, and they show as incomplete`,
  );
}

function daemonText({ cluster, stores, daemon, work, nowMs }: StatusReport): Text {
  const followsTimer = daemon?.enabledUnit?.kind === 'timer' && work?.elected === undefined;
  const recency = daemon?.absence === undefined ? recencyOf(stores, nowMs) : 'lacking';
  const schedule = followsTimer ? undefined : daemon?.schedule;
  const awaitsFirstBackup = stores.kind === 'listed' && stores.catalog.backups.length === 0 && stores.firstSinceMs === undefined;
  return [
    schedule?.runs && awaitsFirstBackup && 'the daemon takes the first backup as soon as it starts',
    schedule && scheduleText(schedule),
    work && workText(work, daemon, cluster.backup.enabled ? recency : 'off'),
    work === undefined && daemon?.absence !== undefined && labelled('warning', [daemon.absence]),
  ];
}

function recencyOf(stores: StatusReport['stores'], nowMs: number): 'recent' | 'lacking' {
  if (stores.kind !== 'listed') return 'lacking';
  const { newest, maxAgeMs } = stores.facts;
  return newest !== undefined && nowMs - newest.timeMs <= maxAgeMs ? 'recent' : 'lacking';
}

function viewOf({ etcd }: StatusFacts): ClusterView | undefined {
  return etcd.kind === 'probed' ? etcd.view : undefined;
}

function replicationFaultsIn({ etcd }: StatusFacts): Finding[] {
  return etcd.kind === 'probed' ? replicationFaultsOf(etcd.view) : [];
}

function measurementsOf(findings: readonly Finding[]): string[] {
  return findings.map(({ measured }) => measured);
}

function alarmLine(finding: Finding): Text {
  return colored('red', `${findingTextOf(finding).title.toUpperCase()}: ${finding.measured}`);
}

function errorText(subject: string, error: Error): Text {
  return [`${subject}: ${error.message}`, error instanceof WardenError && error.hint !== undefined && hintLine(error.hint)];
}

// Reports the next maintenance step and the quota forecast for `status`.

/** These rules mean that no action is needed, so `nothing is due` is sufficient. */
const BENIGN_RULES: ReadonlySet<Refusal['rule']> = new Set([
  'not-needed',
  'done',
  'kubernetes-compacts',
  'etcd-compacts',
  'compaction-off',
  'no-time-known',
]);

export function maintenanceText(maintenance: MaintenanceReport | Error, forecast: QuotaForecast | undefined, nowMs: number): Text {
  if (maintenance instanceof Error) return `maintenance: unknown, because the cluster probe failed: ${maintenance.message}`;
  const { observation, plan, enabled } = maintenance;
  const { state } = observation;
  const { failure } = state.past;
  const window = nextWindow(maintenance.window, nowMs);
  const steps = plan.steps.map(({ action }) => actionText(action, state)).join(', then ');
  const next =
    plan.action === undefined
      ? idleText(plan)
      : `${steps}${pauseText(plan.action, state)}${enabled ? '' : '; run it manually, because maintenance.enabled is off'}`;
  const refusals = plan.refusals.filter(({ rule }) => plan.action !== undefined || !plan.complete || !BENIGN_RULES.has(rule));
  return [
    compactionText(maintenance, nowMs),
    `maintenance: ${next}`,
    refusalsText(refusals, 'not now'),
    plan.againMs !== undefined && plan.action === undefined && !plan.complete && `next attempt: in ${duration(plan.againMs - nowMs)}`,
    window && nextWindowText('maintenance', window),
    failure !== undefined && `the last round failed ${duration(nowMs - failure.atMs)} ago (${failure.rule}): ${failure.reason}`,
    fragmentationText(maintenance),
    forecastText(forecast, nowMs),
    labelled('note', observation.caveats?.metricsUrl ?? []),
  ];
}

/** Members with the same rules share a line. */
function fragmentationText({ fragmented = [], enabled }: MaintenanceReport): Text {
  const groups = Map.groupBy(fragmented, ({ refusals }) => refusals.map(({ rule }) => rule).join());
  return Array.from(groups.values(), (group) => {
    const reasons = [
      ...(enabled ? [] : ['maintenance.enabled: false']),
      ...group[0]!.refusals.map(({ rule, message }) => `rule ${rule}: ${message}`),
    ];
    const members = group.map(({ member }) => member).join(', ');
    return `alert ${FRAGMENTATION_ALERT} for ${members}: ${reasons.length === 0 ? 'the next round clears it' : `keeps firing, because of ${reasons.join('; ')}`}`;
  });
}

/** While the cluster is unhealthy, it is unknown whether anything is due. */
function idleText({ complete, refusals }: Plan): string {
  if (complete) return 'nothing is due';
  return refusals.some(({ rule }) => CRITICAL_RULES.has(rule)) ? 'waiting until the cluster is healthy' : 'due, but NOT POSSIBLE';
}

function duration(ms: number): string {
  return formatDurationShort(Math.max(0, ms));
}

function pauseText(action: Action, { members }: ClusterState): string {
  if (action.kind !== 'defrag') return '';
  const member = members.find(({ id }) => id === action.member);
  const estimateNote = member?.rate.learned === false ? ', a rough estimate' : '';
  return ` (${member?.name ?? action.member} blocked for about ${formatDurationShort(Math.max(1, action.predictedMs))}${estimateNote})`;
}

function compactionText({ observation: { state } }: MaintenanceReport, nowMs: number): string {
  const { past, compactRevision, revision, kubernetes } = state;
  const reached =
    compactRevision === undefined ? 'unknown' : compactRevision > 0n ? `to revision ${compactRevision} of ${revision}` : 'never';
  const own =
    past.compaction &&
    `last compacted by etcd-warden ${duration(nowMs - past.compaction.atMs)} ago, to revision ${past.compaction.revision}`;
  return `compacted: ${[reached, own, kubernetes === true ? 'Kubernetes compacts this cluster' : undefined].filter(Boolean).join('; ')}`;
}

function forecastText(forecast: QuotaForecast | undefined, nowMs: number): string {
  if (forecast === undefined) return 'forecast: unknown, because there are too few measurements';
  const { member, bytesPerDay, reachedMs, from } = forecast;
  const growth = `growth ${formatBytes(bytesPerDay)} per day${from === 'samples' ? '' : ', based on backup sizes'}`;
  return reachedMs === undefined
    ? `forecast: the quota will not be reached (${growth})`
    : `forecast: ${memberText(member)} will reach its quota in ${duration(reachedMs - nowMs)} (${growth})`;
}

export function maintenanceJson(maintenance: MaintenanceReport | Error, forecast: QuotaForecast | undefined): Record<string, unknown> {
  if (maintenance instanceof Error) return { error: maintenance.message };
  const { observation, plan, enabled, fragmented = [] } = maintenance;
  const { state, notes } = observation;
  const { compaction, failure } = state.past;
  const { steps, refusals, noSpace, again } = planJson(plan, state);
  const time = (ms: number): string => new Date(ms).toISOString();
  return nullable({
    enabled,
    noSpace,
    next: plan.action && actionJson(plan.action, state),
    steps,
    refusals,
    again,
    window: nextWindow(maintenance.window, state.nowMs),
    fragmented,
    revision: state.revision,
    compactRevision: state.compactRevision,
    kubernetes: state.kubernetes,
    compaction: compaction && { time: time(compaction.atMs), revision: compaction.revision },
    failure: failure && { ...failure, atMs: undefined, time: time(failure.atMs) },
    forecast: forecast && {
      member: forecast.member,
      bytesPerDay: forecast.bytesPerDay,
      quotaReached: forecast.reachedMs === undefined ? null : time(forecast.reachedMs),
      from: forecast.from,
    },
    notes,
  });
}
