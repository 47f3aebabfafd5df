/** Implements `run --once`: the daemon's controllers and job queue, without its scheduler, leader election and listeners. */
import type { BackupResult } from '../../backup/backup.ts';
import { withKnownMembers } from '../../config/known-members.ts';
import { storeIdsOf } from '../../config/store-locations.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { registerDisk } from '../../disk/disk-timeout.ts';
import type { StuckProcess } from '../../disk/stuck-processes.ts';
import { evaluateDisks } from '../../doctor/disk-findings.ts';
import { readMemberDisks } from '../../doctor/disks.ts';
import type { Finding } from '../../doctor/types.ts';
import { type ErrorCode, errorDetails } from '../../errors.ts';
import type { Notice } from '../../maintenance/planner/types.ts';
import { detectHost, senderOf, withHost } from '../../notify/sent-notice.ts';
import { HeartbeatRound } from '../../notify/heartbeat-round.ts';
import { RETRY_WINDOW_MS } from '../../notify/post.ts';
import type { Condition, IsUnchecked } from '../../notify/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { createMetrics } from '../../telemetry/metrics.ts';
import { systemClock } from '../clock.ts';
import { ClusterController, type ClusterStatus, type ControllerPorts } from '../cluster/controller.ts';
import { startLeadership } from '../cluster/leader-election.ts';
import { observeWithClient, readQuotaFromMetrics } from '../cluster/observer.ts';
import { assessWithClient } from '../cluster/succession-monitor.ts';
import { createDiskProbe, createJobExecutor, type HangTrackers } from '../jobs/executor.ts';
import { createHangTrackers } from '../jobs/hung-disks.ts';
import { type JobExecutor, JobQueue } from '../jobs/queue.ts';
import type { JobRequest } from '../jobs/registry.ts';
import { conditionsOf } from '../status/conditions.ts';
import { uncheckedIn } from '../status/unchecked.ts';
import { Advisor, findingsOf } from '../status/findings.ts';
import { readiness } from '../status/readiness.ts';
import { notify, quotaConditionsOf, uncheckedByParts, withFailedParts } from './notifications.ts';
import { hasFailed, JobResults, maintenanceNoticesOf, type Part, partsOf } from './parts.ts';
import { problemsOfSingleRun, type RunProblems } from './run-problems.ts';

/** Fewer backups than in the daemon may wait for a store without a slot, because a CronJob has half its memory. */
const MAX_WAITING_BACKUPS = 1;

export interface OnceRequest {
  readonly clusters: readonly ClusterConfig[];
  readonly inPod: boolean;
}

export interface ClusterReport {
  readonly cluster: ClusterConfig;
  readonly parts: readonly Part[];
  /** Undefined if backups are off. */
  readonly backup: BackupResult | Error | undefined;
  /** The age at which the newest backup becomes too old. Undefined if the stores were not listed. */
  readonly maxAgeMs: number | undefined;
  /** About the disks of the members that this process can see. They change no exit code. */
  readonly diskFindings: readonly Finding[];
  /** What this process cannot see of the members on its host. */
  readonly gaps: readonly string[];
  /** For the metrics file. */
  readonly problems: RunProblems;
}

interface ClusterRun {
  readonly cluster: ClusterConfig;
  readonly jobs: JobResults;
}

interface FinishedCluster extends ClusterReport {
  readonly status: ClusterStatus;
  readonly notices: readonly Notice[];
  readonly isUnchecked: IsUnchecked;
}

/** @throws only when the signal aborts; all failures are in the reports */
export async function runOnce({ clusters: selected, inPod }: OnceRequest, given: JobContext): Promise<readonly ClusterReport[]> {
  const context = { ...given, config: withKnownMembers(given.config) };
  const clusters = selected.map(({ name }) => clusterOf(context.config, name));
  const { finished, stuck } = await runJobs(clusters, context);
  context.signal.throwIfAborted();
  if (context.config.notify.receivers.length === 0) return finished;

  const sender = senderOf(inPod);
  const host = detectHost();
  const retryUntilMs = performance.now() + RETRY_WINDOW_MS;
  for (const { cluster, parts, status, notices, diskFindings, isUnchecked } of finished) {
    // The next Job may run on another node, and would resolve the alert about a disk that it cannot see.
    const ofDisks = inPod ? [] : diskFindings;
    // `quotaConditionsOf` sends this finding as `quota-soon`, which receivers match on.
    const assessed = (await assess(status, stuck, ofDisks, context)).filter(({ code }) => code !== 'live-data-grows');
    const found = withFailedParts(cluster.name, [...assessed, ...quotaConditionsOf(cluster.name, notices)], parts.filter(hasFailed));
    const conditions = withHost(found, host, context.config);
    await notify({ cluster, conditions, isUnchecked, host, sender, ttlMs: status.maxAgeMs, retryUntilMs }, context);
  }
  return finished;
}

async function runJobs(
  clusters: readonly ClusterConfig[],
  context: JobContext,
): Promise<{ readonly finished: readonly FinishedCluster[]; readonly stuck: readonly StuckProcess[] }> {
  const { config, logger, signal } = context;
  const { stateDir } = config;
  const services = { clock: systemClock, logger, metrics: createMetrics() };

  registerDisk(stateDir);
  const hanging = createHangTrackers({ ...services, stateDir, probe: createDiskProbe(() => config, logger) });
  hanging.disks.configure(config.stores);
  await hanging.abandonedJobs.tick();
  signal.throwIfAborted();

  const runs = clusters.map((cluster) => ({ cluster, jobs: new JobResults() }));
  const queue = new JobQueue(createCollectingExecutor(runs, hanging, context), services.clock, services.metrics, MAX_WAITING_BACKUPS);
  queue.setHeavyLimit(config.daemon.heavyJobs);
  queue.setStores(config);

  const stop = (): void => {
    void queue.close();
    queue.stop('the run was stopped');
  };
  signal.addEventListener('abort', stop);
  try {
    const heartbeats = new HeartbeatRound(clusters);
    const finished = await Promise.all(
      runs.map(async (run) => {
        const report = await runCluster(run, { ...services, queue }, context);
        await pingIfBackedUp(report, heartbeats, context);
        return report;
      }),
    );
    return { finished, stuck: hanging.abandonedJobs.known };
  } finally {
    signal.removeEventListener('abort', stop);
    hanging.disks.close();
    await queue.close();
  }
}

async function pingIfBackedUp(
  { cluster, parts }: ClusterReport,
  heartbeats: HeartbeatRound,
  { logger, signal }: JobContext,
): Promise<void> {
  const isBackedUp = parts.some(({ part, outcome }) => part === 'backup' && outcome === 'done');
  if (!isBackedUp || signal.aborted) return;
  const error = await heartbeats.reportSuccess(cluster, signal);
  if (error !== undefined) logger.warn({ cluster: cluster.name, error }, 'the heartbeat after the backup failed');
}

/** Executes jobs as the daemon does, and adds their results to the run of their cluster. */
function createCollectingExecutor(runs: readonly ClusterRun[], hanging: HangTrackers, { config, logger }: JobContext): JobExecutor {
  const failedStores = (): string[] => runs.flatMap(({ cluster, jobs }) => failedStoresOf(cluster, jobs.last('backup')));
  const executeBackup = createJobExecutor(() => config, logger, hanging);
  const executeOther = createJobExecutor(() => withoutRetries(config, failedStores()), logger, hanging);
  return async (job, hooks) => {
    const execute = job.kind === 'backup' ? executeBackup : executeOther;
    const running = execute(forSingleRun(job), hooks);
    const run = runs.find(({ cluster }) => cluster.name === job.request.cluster);
    await run?.jobs.collect(job.kind, running);
    return running;
  };
}

async function runCluster(
  { cluster, jobs }: ClusterRun,
  services: Pick<ControllerPorts, 'clock' | 'metrics' | 'queue'>,
  { config, logger, signal, now }: JobContext,
): Promise<FinishedCluster> {
  const ports: ControllerPorts = {
    ...services,
    logger: logger.child({ cluster: cluster.name }),
    random: Math.random,
    wake: () => undefined,
    startLeadership,
    observe: observeWithClient,
    readQuota: readQuotaFromMetrics,
    assess: assessWithClient,
  };
  const storeIds = storeIdsOf(cluster.backup.stores, config.stores);
  const controller = new ClusterController(withoutDaemonWork(cluster), config.stateDir, ports, () => storeIds);
  // A derived signal, because one listener for each of many clusters would look like a leak.
  const stopping = AbortSignal.any([signal]);
  const stop = (): void => void controller.close();
  stopping.addEventListener('abort', stop);
  try {
    await controller.runOnce();
  } finally {
    stopping.removeEventListener('abort', stop);
    await controller.close();
  }

  // Unless the configuration has a schedule or a limit, only the stored backups show how often the timer fires.
  const observed = controller.status();
  const maxAgeMs = observed.inventory?.maxAgeMs;
  const status = { ...observed, maxAgeMs: maxAgeMs ?? observed.maxAgeMs };
  const parts = partsOf(cluster, jobs, status);
  // No later job of this process brings what a daemon would wait for.
  const isUnobserved = uncheckedIn([{ ...status, nextSlotMs: undefined }]);
  const isSkipped = uncheckedByParts(parts, jobs);
  const { disks, gaps, unchecked } = await readMemberDisks(cluster, observed.observation?.view, { config, signal });
  const diskFindings = evaluateDisks(disks);
  const isUnchecked: IsUnchecked = (problem) =>
    isUnobserved(problem) || isSkipped(problem) || unchecked.some((code) => code === problem.code);
  const problems = problemsOfSingleRun({
    parts,
    jobs,
    assessed: findingsOf(status, now().getTime()).map(({ code }) => code),
    ofDisks: diskFindings.map(({ code }) => code),
    // The metrics file is a record, like that of the notifications, but without times.
    isUnchecked: (code) => isUnchecked({ cluster: cluster.name, code, severity: 'warning', sentMs: 0 }),
  });
  return {
    cluster,
    status,
    maxAgeMs,
    parts,
    diskFindings,
    gaps,
    isUnchecked,
    problems,
    backup: jobs.last('backup'),
    notices: maintenanceNoticesOf(jobs),
  };
}

/**
 * Drills and the change log need the daemon, so they are never overdue here. The run sends the heartbeat itself, at its end.
 * The jobs still get the full configuration.
 */
function withoutDaemonWork(cluster: ClusterConfig): ClusterConfig {
  const { backup, drill, changes } = cluster;
  return {
    ...cluster,
    backup: { ...backup, heartbeatUrl: undefined },
    drill: { ...drill, schedule: { ...drill.schedule, cron: undefined } },
    changes: { ...changes, keepMs: undefined },
  };
}

/** A single run cannot retry later, so its jobs wait for the cluster lock. Its backup has no next slot to finish before. */
function forSingleRun(job: JobRequest): JobRequest {
  if (job.kind === 'backup') return { ...job, request: { ...job.request, manual: true, deadline: undefined } };
  if (job.kind === 'survey') return { ...job, request: { ...job.request, withoutTimeline: true } };
  if (job.kind === 'maintain' || job.kind === 'trim') return { ...job, request: { ...job.request, manual: true, withoutDaemon: true } };
  return job;
}

/** Returns the problems that a daemon with this status would notify about. */
async function assess(
  status: ClusterStatus,
  stuck: readonly StuckProcess[],
  ofDisks: readonly Finding[],
  context: JobContext,
): Promise<Condition[]> {
  const { config, logger, signal, now } = context;
  const nowMs = now().getTime();
  const advisor = new Advisor(logger, signal);
  await advisor.load();
  const findings = advisor.advise(findingsOf(status, nowMs), status, config);
  const ready = readiness([status], { nowMs, sinceTickMs: 0, stopping: false, stuck });
  return conditionsOf([status], ready, { [status.cluster]: [...findings, ...ofDisks] });
}

// A store that hangs costs a job about ten minutes of retries. Six jobs can follow a backup, and a timer starts no run
// while one is active. So a store that has failed the backup gets one attempt per request for the rest of the run.

/** A backup fails with one of these if no store responds. */
const OUTAGE_CODES: ReadonlySet<ErrorCode> = new Set(['store-unavailable', 'timeout']);

function failedStoresOf(cluster: ClusterConfig, backup: BackupResult | Error | undefined): readonly string[] {
  if (backup === undefined) return [];
  if (backup instanceof Error) return OUTAGE_CODES.has(errorDetails(backup).code) ? cluster.backup.stores : [];
  return backup.stores.filter(({ outcome }) => outcome === 'failed').map(({ store }) => store);
}

function withoutRetries(config: Config, failedStores: readonly string[]): Config {
  const stores = { ...config.stores };
  for (const name of failedStores) {
    const store = stores[name];
    if (store !== undefined && store.type !== 'local') stores[name] = { ...store, retries: 0 };
  }
  return { ...config, stores };
}
