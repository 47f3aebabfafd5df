/** Assembles the text and the JSON of `status` from its parts. */
import { promisedWindow } from '../../changes/store-bases.ts';
import { type Assessment, hasCaveat } from '../../doctor/assessment/assess.ts';
import { idleDirectoriesOf } from '../../doctor/assessment/backups.ts';
import type { Fault } from '../../doctor/assessment/faults.ts';
import { replicationFaultsOf } from '../../doctor/members/evaluate.ts';
import type { Finding } from '../../doctor/types.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { type Step, stepJson } from '../../step.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { catalogJson } from '../output/backups.ts';
import { colored, hintLine, labelled, type Text } from '../output/text.ts';
import { changeLogNotes, windowText } from '../output/recovery-window.ts';
import { nullable } from '../../util/values.ts';
import { clusterText } from './cluster.ts';
import { findingsJson, findingsText } from './findings-text.ts';
import type { ListedStores, StatusFacts } from './gather.ts';
import { type DaemonSetup, describeWork, workText } from './holders.ts';
import { maintenanceJson, maintenanceText } from './maintenance.ts';
import { protectionOf, protectionText } from './protection.ts';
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
  'changes-broken',
  'identity-mismatch',
  'verification-failed',
  'newest-suspect',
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
    ...protectionOf(catalog, viewOf(report)),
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
  const isLimited = !assessment.isProtected || hasCaveat(assessment);
  const mismatch = facts.inventory?.mismatch;
  return [
    protectionText(protectionOf(catalog, viewOf(report)), catalog, { maxAgeMs, nowMs, foreign, firstSinceMs, isLimited, mismatch }),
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
