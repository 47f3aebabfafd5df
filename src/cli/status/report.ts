/** Assembles the text and the JSON of `status` from its parts. */
import { promisedWindow } from '../../changes/store-bases.ts';
import type { Assessment, Fault } from '../../doctor/assessment/assess.ts';
import { idleDirectoriesOf } from '../../doctor/assessment/backups.ts';
import type { Finding } from '../../doctor/types.ts';
import { errorDetails } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { stepJson } from '../../step.ts';
import { nullable } from '../../util/values.ts';
import { catalogJson, catalogNotes, type ExplainedNotes } from '../output/backups.ts';
import { lastingText, problemsText, titleLine } from '../output/problems.ts';
import { changeLogNotes, windowText } from '../output/recovery-window.ts';
import { hintLine, labelled, type Text } from '../output/text.ts';
import type { StatusAdvice } from './advice.ts';
import { clusterText, withoutExplained } from './cluster.ts';
import { type DaemonSetup, describeWork, type ListedStores, type StatusFacts, workText } from './gather.ts';
import { maintenanceJson, maintenanceText } from './maintenance.ts';
import { findingsJson, statusProblemsOf } from './problems.ts';
import { protectionJson, protectionText } from './protection.ts';
import { type DaemonView, scheduleText, type ScheduleView } from './schedule.ts';

export interface StatusReport extends StatusFacts {
  readonly assessment: Assessment;
  readonly faults: readonly Fault[];
  readonly advice: StatusAdvice;
  /** Undefined unless the quota is at risk. */
  readonly largestWriter: { readonly json: unknown; readonly text: Text } | undefined;
  /** Undefined unless a daemon is expected to run. */
  readonly daemon: (DaemonSetup & DaemonView) | undefined;
  readonly hasWatched: boolean;
  readonly isVerbose: boolean;
}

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

/** The problems come first. The state of the cluster and of its backups follows, without what they have said. */
export function statusText(report: StatusReport): Text {
  const { host, disks, largestWriter, hasWatched, advice, isVerbose } = report;
  const etcd = etcdText(report);
  return [
    leadingText(report),
    etcd !== undefined && [etcd, largestWriter?.text, ''],
    storesText(report),
    daemonText(report),
    labelled('note', [...host.gaps, ...disks.gaps]),
    // Checking the watched clusters takes seconds, so only the command is suggested.
    hasWatched && 'to see the other clusters in the stores: `etcd-warden status --watched`',
    lastingText(advice.problems, isVerbose),
  ];
}

/** What the overview of all clusters shows below its table. A cluster without findings needs its whole screen to explain its state. */
export function overviewText(report: StatusReport): Text {
  const { advice, daemon, isVerbose } = report;
  const hasOwnProblem = advice.problems.some(({ lasting }) => lasting === undefined);
  if (isVerbose || !hasOwnProblem) return statusText(report);
  const isDaemonAtFault = daemon?.absence !== undefined || daemon?.schedule.difference !== undefined;
  return [leadingText(report), isDaemonAtFault && daemonText(report), lastingText(advice.problems, isVerbose)];
}

function leadingText({ advice, faults, isVerbose }: StatusReport): Text {
  const { problems, otherFailures } = statusProblemsOf(advice.problems, faults);
  const withSteps = problemsText(problems, isVerbose);
  const others = [otherFailures.map((failure) => titleLine(failure, true)), otherFailures.length > 0 && ''];
  return problems.some(({ isFailure }) => isFailure) ? [withSteps, others] : [others, withSteps];
}

function etcdText({ name, etcd, host, maintenance, forecast, advice, nowMs, isVerbose }: StatusReport): Text {
  if (etcd.kind === 'unreachable') {
    const hasEtcd = !host.causes.some(({ code }) => code === 'no-etcd');
    return isVerbose && hasEtcd ? hintOf(etcd.error) : undefined;
  }
  const shown = isVerbose ? etcd.report : withoutExplained(etcd.report, etcd.view, advice.advised);
  const members = clusterText(shown, maintenance, name, nowMs, isVerbose);
  return [members, etcd.report.quorum === true && maintenanceText(maintenance, forecast, nowMs, isVerbose)];
}

function storesText(report: StatusReport): Text {
  const { stores } = report;
  if (stores.kind === 'listed') return backupsText(stores, report);
  if (stores.kind !== 'unreadable') return stores.kind === 'off' && 'backups: off (backup.enabled is false)';
  // Any other error is the cause of a problem.
  const { code, message } = errorDetails(stores.error);
  const hasHint = code === 'usage' || code === 'nothing-found' || report.isVerbose;
  return [code === 'nothing-found' && `backups: ${message}`, hasHint && hintOf(stores.error)];
}

function backupsText(stores: ListedStores, report: StatusReport): Text {
  const { catalog, changes, facts, firstSinceMs, notes, drillObstacle, inventory } = stores;
  const { assessment, faults, nowMs, isVerbose } = report;
  const { findings, protection } = assessment;
  const mismatch = facts.inventory?.mismatch;
  const explained = isVerbose ? undefined : explainedBy(findings, inventory.generationId);
  const isChangeLogUnexplained = ({ store }: { readonly store: string }): boolean => explained?.stores.includes(store) !== true;
  const shownChanges = changes && { ...changes, unreachable: changes.unreachable.filter(isChangeLogUnexplained) };
  const options = { nowMs, firstSinceMs, state: protection.state, findings, drillObstacle, hasFaults: faults.length > 0, isVerbose };
  return [
    protectionText(protectionJson(catalog, viewOf(report)), catalog, options),
    labelled('note', [...catalogNotes(catalog, mismatch, explained), ...notes, ...standbyNotes(stores)]),
    windowText(changes && promisedWindow(catalog, changes, nowMs)),
    labelled('note', changeLogNotes(catalog, shownChanges, nowMs)),
  ];
}

function explainedBy(findings: readonly Finding[], generationId: string | undefined): ExplainedNotes {
  const ofStores = findings.filter(({ code }) => code === 'store-missing' || code === 'store-unreachable');
  const isUnaccepted = findings.some(({ code }) => code === 'generation-unaccepted');
  return { stores: ofStores.flatMap(({ subject }) => subject ?? []), generationId: isUnaccepted ? generationId : undefined };
}

function standbyNotes({ facts }: ListedStores): string[] {
  return idleDirectoriesOf(facts).map(
    (store) => `another host takes the backups, so the directory of store ${store} on this host lacks them, and they show as incomplete`,
  );
}

function daemonText({ cluster, etcd, stores, daemon, work, nowMs }: StatusReport): Text {
  const followsTimer = daemon?.enabledUnit?.kind === 'timer' && work?.elected === undefined;
  const recency = daemon?.absence === undefined ? recencyOf(stores, nowMs) : 'lacking';
  const schedule = followsTimer ? undefined : daemon?.schedule;
  // The election cannot be read then.
  const lacksQuorum = etcd.kind === 'probed' && etcd.report.quorum === false;
  const awaitsFirstBackup = stores.kind === 'listed' && stores.catalog.backups.length === 0 && stores.firstSinceMs === undefined;
  return [
    schedule?.runs && awaitsFirstBackup && 'the daemon takes the first backup as soon as it starts',
    schedule && scheduleText(schedule),
    work !== undefined && !lacksQuorum && workText(work, daemon, cluster.backup.enabled ? recency : 'off'),
    (work === undefined || lacksQuorum) && daemon?.absence !== undefined && labelled('warning', [daemon.absence]),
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

function hintOf(error: Error): Text {
  const { hint } = errorDetails(error);
  return hint === undefined ? undefined : hintLine(hint);
}
