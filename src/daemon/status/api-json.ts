/** Builds the JSON responses of the API (docs/reference/api.md). Times are RFC 3339, and unknown values are `null`. */
import { findingJson, worst } from '../../doctor/report.ts';
import type { DoctorRun } from '../../doctor/types.ts';
import { hex } from '../../etcd/ids.ts';
import { absentOf, knownQuorum } from '../../etcd/cluster/cluster-view.ts';
import type { ReadyReport } from '../../http/types.ts';
import { describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import type { StuckProcess } from '../../disk/stuck-processes.ts';
import type { DrillRecord } from '../../verify/drill-summary.ts';
import type { JobFailure } from '../cluster/context.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { DrillStatus } from '../cluster/drill-schedule.ts';
import type { JobView } from '../jobs/queue.ts';
import type { LeaderCounts } from '../cluster/raft-leader-changes.ts';
import type { MaintenanceStatus } from '../cluster/maintenance-schedule.ts';
import type { InventoryBackup } from '../../backup/inventory/inventory.ts';
import type { Observation, QuotaForecast } from '../cluster/observer.ts';
import { nullable } from '../../util/values.ts';

const JOBS_IN_STATUS = 20;

export function jobJson(view: JobView): unknown {
  return { ...jobWithoutResult(view), result: view.outcome?.ok === true ? (view.outcome.result ?? null) : null };
}

function jobWithoutResult({ id, kind, cluster, state, queuedAtMs, startedAtMs, endedAtMs, progress, outcome }: JobView): object {
  const error = outcome?.ok === false ? outcome.error : undefined;
  return nullable({
    id,
    verb: kind,
    cluster,
    state,
    queued: time(queuedAtMs),
    started: time(startedAtMs),
    ended: time(endedAtMs),
    progress,
    error: error && nullable({ code: error.code, message: error.message, hint: error.hint }),
  });
}

export interface StatusParts {
  readonly version: string;
  readonly configLoadedMs: number;
  readonly ready: ReadyReport;
  readonly clusters: readonly ClusterStatus[];
  readonly jobs: readonly JobView[];
  readonly stuck: readonly StuckProcess[];
}

export function statusJson({ version, configLoadedMs, ready: { ready, reasons }, clusters, jobs, stuck }: StatusParts): unknown {
  return {
    version,
    configLoaded: new Date(configLoadedMs).toISOString(),
    ready,
    reasons,
    clusters: Object.fromEntries(clusters.map((status) => [status.cluster, clusterJson(status)])),
    jobs: jobs.slice(0, JOBS_IN_STATUS).map(jobWithoutResult),
    stuck: stuck.map(({ pid, verb, cluster, stores, sinceMs }) => ({ pid, verb, cluster, paths: stores, since: time(sinceMs) })),
  };
}

function clusterJson(status: ClusterStatus): unknown {
  const { leadership, newest, newestComplete, inventory, running, observation } = status;
  return nullable({
    role: leadership?.role ?? 'undecided',
    leader: leadership?.role === 'standby' ? leadership.leader : null,
    uncoordinated: leadership?.role === 'alone' ? leadership.reason : null,
    backupsEnabled: status.backupsOff !== true,
    nextSlot: time(status.nextSlotMs),
    running: running && { slot: time(running.slotMs), attempt: running.attempt, since: time(running.sinceMs) },
    newest: newest && backupJson(newest),
    newestComplete: newestComplete && { id: newestComplete.id, time: time(newestComplete.timeMs) },
    backups: inventory?.backups,
    stores: inventory?.stores.map(({ store, newestVerifiedMs, oldestMs, backups, waiting = 0, missing, error }) =>
      nullable({ store, newestVerified: time(newestVerifiedMs), oldestVerified: time(oldestMs), backups, waiting, missing, error }),
    ),
    unaccepted: status.unaccepted,
    newestProved: time(inventory?.proof.newestProvedMs),
    disagreement: status.disagreement,
    consecutiveFailures: status.consecutiveFailures,
    lastError: status.lastError && failureJson(status.lastError),
    drills: drillsJson(status.drills),
    maintenance: maintenanceJson(status.maintenance),
    changes: changesJson(status),
    etcd: observation && etcdJson(observation, status.forecast),
    examination: status.doctorRun && doctorRunJson(status.doctorRun),
    leaderChanges: leaderChangesJson(status.leaderChanges),
  });
}

function doctorRunJson({ atMs, checks }: DoctorRun): object {
  return {
    time: time(atMs),
    verdict: worst(checks.map(({ verdict }) => verdict)),
    checks: checks.map(({ check, verdict, measured, gaps }) => ({ check, verdict, measured, gaps })),
    findings: checks.flatMap(({ findings }) => findings.map(findingJson)),
  };
}

function leaderChangesJson({ hour, day, newest }: LeaderCounts): object {
  return nullable({
    lastHour: hour,
    lastDay: day,
    newest: newest && { time: time(newest.atMs), from: newest.from, to: newest.to, term: newest.term },
  });
}

function backupJson(inventoried: InventoryBackup): object {
  const { timeMs, kubernetes, filesGap: _filesGap, staleFiles: _staleFiles, unchecked: _unchecked, ...backup } = inventoried;
  const needs = kubernetes === undefined ? {} : { needs: describeNeeds(kubernetes) };
  return nullable({ ...backup, suspect: backup.suspect, ...needs, time: time(timeMs) });
}

function failureJson({ atMs, code, message, hint }: JobFailure): object {
  return nullable({ time: time(atMs), code, message, hint });
}

function drillsJson({ enabled, maxAgeMs, running, nextMs, stores }: DrillStatus): object {
  return nullable({
    enabled,
    running,
    next: time(nextMs),
    maxAgeSeconds: Math.round(maxAgeMs / 1000),
    stores: stores.map(({ store, last, sound, failed }) =>
      nullable({ store, last: last && drillJson(last), lastSuccess: sound && drillJson(sound), lastFailure: failed && drillJson(failed) }),
    ),
  });
}

function drillJson({ atMs, id, outcome, level, reason, recoveryMs, keyCount, sampled, etcd, pointInTime }: DrillRecord): object {
  return nullable({ time: time(atMs), id, outcome, level, reason, recoveryMs, keyCount, sampled, etcd, pointInTime });
}

function changesJson({ recording, inventory }: ClusterStatus): object | undefined {
  if (recording === undefined && inventory?.window === undefined) return undefined;
  const { revision, recordedMs, storedMs, waitingBytes, need, problem } = recording?.report ?? {};
  return nullable({
    window: inventory?.window,
    revision,
    recorded: time(recordedMs),
    stored: time(storedMs),
    waitingBytes,
    needsBackup: need?.reason,
    problem,
  });
}

function maintenanceJson({ enabled, running, nextMs, last, error }: MaintenanceStatus): object {
  return nullable({
    enabled,
    running: running && nullable({ cause: running.cause, since: time(running.sinceMs), step: running.step, subject: running.subject }),
    next: time(nextMs),
    last:
      last &&
      nullable({
        time: time(last.atMs),
        cause: last.cause,
        outcome: last.outcome,
        actions: last.actions,
        next: last.next,
        refusals: last.refusals.map(({ rule, member, message, hint }) => nullable({ rule, member, message, hint })),
        failure: last.failure,
      }),
    error: error && failureJson(error),
  });
}

function etcdJson({ view, members, alarms, crossings }: Observation, forecast: QuotaForecast | undefined): object {
  const nameOf = (id: string): string | undefined => members.find(({ status }) => hex(status.memberId) === id)?.status.name;
  return nullable({
    clusterId: hex(view.clusterId),
    quorum: knownQuorum(view),
    alarms: alarms.map(({ type, memberId }) => nullable({ type, id: memberId, name: nameOf(memberId) })),
    crossed: crossings.map(({ what, member, message }) => nullable({ what, member, message })),
    forecast:
      forecast &&
      nullable({
        id: forecast.member,
        name: nameOf(forecast.member),
        bytesPerDay: forecast.bytesPerDay,
        quotaReached: time(forecast.reachedMs),
      }),
    members: [
      ...members.map(({ status: { endpoint, name, memberId, role, version, dbSize, dbSizeInUse, revision }, quota }) =>
        nullable({
          endpoint,
          name,
          id: hex(memberId),
          role,
          version,
          dbSize,
          dbSizeInUse,
          quota: quota.bytes,
          quotaSource: quota.source,
          revision: String(revision),
          error: null,
        }),
      ),
      ...absentOf(view).map(({ endpoint, name, error }) => nullable({ endpoint, name, error })),
    ],
  });
}

function time(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}
