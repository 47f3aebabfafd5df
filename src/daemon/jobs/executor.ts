/** Executes each job from the queue in a child process, and keeps it away from hung stores. */
import { resolve } from 'node:path';
import { withOnlyConfirmedMembers } from '../../config/known-members.ts';
import { packConfig } from '../../config/pack.ts';
import type { Config, StoreConfig } from '../../config/types.ts';
import { readMounts } from '../../util/mounts.ts';
import { MAX_TIMER_MS } from '../../util/timeouts.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { type ChildOptions, closeBlockedStores, configurationFor, describeJob, KILL_TIMEOUT_MS, runInChild } from './child-process.ts';
import type { AbandonedJobs, DiskMonitor, ProbeDisk } from './hung-disks.ts';
import type { JobExecutor } from './queue.ts';
import { NO_CLUSTER, type JobRequest, type JobKind } from './registry.ts';
import { disksOf, type OpenProcess, type ProcessOptions, RecorderPool, WorkerPool } from './process-pools.ts';
import { networkEnvironment } from '../../util/net/proxy.ts';

/** What the daemon knows about hung disks and processes. */
export interface HangTrackers {
  readonly disks: Pick<DiskMonitor, 'hung' | 'probeNow' | 'probeSuspects' | 'subscribe'>;
  readonly abandonedJobs: Pick<AbandonedJobs, 'known' | 'add'>;
}

/** The share of the grace period between the stop request and SIGTERM (see FINISH_SHARE in daemon.ts). */
const STOP_SHARE = 0.3;
/** The share of the grace period to wait after SIGKILL. The whole period has elapsed when the last job is abandoned. */
const KILL_TIMEOUT_SHARE = 0.05;
/** The stall timeout for a job that uses a hung disk. It is longer than the timeout of a disk operation (disk/disk-timeout.ts). */
const HUNG_DISK_STALL_TIMEOUT_MS = 3 * 60_000;
/** Recorder jobs report every few seconds. */
const RECORDER_STALL_TIMEOUT_MS = 5 * 60_000;
/** One thread for each hung store disk, and enough for the other disks. Node has four by default. */
const RECORDER_THREADS = '8';

/** These jobs usually take seconds. A process cannot raise its priority again, so low-priority jobs use separate processes. */
const POOLED_JOB_PRIORITIES: Readonly<Partial<Record<JobKind, 'normal' | 'low'>>> = {
  survey: 'normal',
  prune: 'normal',
  sweep: 'normal',
  prove: 'normal',
  maintain: 'normal',
  trim: 'normal',
  others: 'normal',
  succession: 'normal',
  index: 'low',
  verify: 'low',
  'verify-changes': 'low',
  join: 'low',
};

/** Reads the secrets for each job, so that a changed secret needs no reload. */
export function createJobExecutor(config: () => Config, logger: Logger, { disks, abandonedJobs }: HangTrackers): JobExecutor {
  const stopMs = (): number => config().daemon.graceMs * STOP_SHARE;
  const subscribeToHungDisks = (listener: (directory: string) => void): (() => void) => disks.subscribe(listener);
  const abandon = (pid: number, { kind, request: { cluster } }: JobRequest, paths: readonly string[]): void => {
    const hung = disks.hung.map(({ path }) => path);
    const waitsFor = paths.filter((path) => hung.includes(path));
    abandonedJobs.add({ pid, verb: kind, cluster, stores: waitsFor.length === 0 ? paths : waitsFor, sinceMs: Date.now() });
    // A job that gave up on a slow store never stalled, so no probe has run yet. Until one has, all of its stores are blocked.
    if (waitsFor.length === 0) disks.probeSuspects(paths);
  };
  const killTimeoutOf = (signal: AbortSignal) => (): number =>
    signal.aborted ? config().daemon.graceMs * KILL_TIMEOUT_SHARE : KILL_TIMEOUT_MS;

  const host = ({ hostedJobs, signal, started }: ProcessOptions, more: Partial<ChildOptions>): Promise<unknown> =>
    runInChild({
      job: { kind: 'host', request: { cluster: NO_CLUSTER } },
      configuration: emptyConfiguration(config()),
      logger,
      progress: () => undefined,
      // The last hosted job has already had its grace period.
      stopMs: () => stopMs() / 3,
      subscribeToHungDisks,
      killTimeoutMs: killTimeoutOf(signal),
      hostedJobs,
      signal,
      started,
      ...more,
    });
  const openWorker: OpenProcess = (options) =>
    host(options, {
      name: () => (options.latest().job.kind === 'doctor' ? 'the doctor process' : describeJob(options.latest().job)),
      isStalled: (forMs) => options.latest().isStalled?.(forMs) === true,
      onAbandoned: (pid) => options.latest().onAbandoned?.(pid),
    });
  const workers = { normal: new WorkerPool(openWorker), low: new WorkerPool(openWorker) };
  const recorders = new RecorderPool((options) =>
    host(options, {
      name: () => 'the change log recorder process',
      stallMs: RECORDER_STALL_TIMEOUT_MS,
      environment: { UV_THREADPOOL_SIZE: RECORDER_THREADS, ...networkEnvironment() },
      onAbandoned: (pid) =>
        abandon(pid, { kind: 'record', request: { cluster: NO_CLUSTER } }, directoriesOf(Object.values(config().stores))),
    }),
  );

  return async (job, hooks) => {
    const { kind, request } = job;
    const { cluster } = request;
    const jobConfig = configurationFor(cluster, config());
    const stores = closeBlockedStores(jobConfig.stores, kind, { hung: disks.hung, abandoned: abandonedJobs.known });
    const local = Object.values(stores).filter((store) => store.type === 'local' && store.closed === undefined);
    const options = {
      ...hooks,
      job,
      configuration: packConfig({ ...jobConfig, stores, clusters: restrictMembers(jobConfig.clusters, kind) }),
      logger: logger.child({ ...(cluster === NO_CLUSTER ? {} : { cluster }), job: kind }),
      stopMs,
    };
    const recorded = kind === 'record' ? jobConfig.clusters[cluster] : undefined;
    if (recorded !== undefined) return recorders.run(options, disksOf(jobConfig, recorded, await readMounts()));
    const hangHooks = {
      isStalled(forMs: number): boolean {
        disks.probeNow(local.map(({ name }) => name));
        const isStuck = disks.hung.some(({ store }) => local.some(({ name }) => name === store));
        if (isStuck) hooks.stuck();
        return isStuck && forMs >= HUNG_DISK_STALL_TIMEOUT_MS;
      },
      onAbandoned: (pid: number) => abandon(pid, job, directoriesOf(local)),
    };
    if (kind === 'doctor') return workers.normal.runShared({ ...options, ...hangHooks });
    const priority = POOLED_JOB_PRIORITIES[kind];
    // After a hung call, one of the process's threads may still be blocked.
    if (priority !== undefined) return workers[priority].run({ ...options, ...hangHooks }, () => disks.hung.length === 0);
    // Each other job, such as a backup, gets its own process.
    return runInChild({ ...options, ...hangHooks, subscribeToHungDisks, killTimeoutMs: killTimeoutOf(hooks.signal) });
  };
}

/** Keeps the jobs that compact and defragment away from remembered members that may be a clone. */
function restrictMembers(clusters: Config['clusters'], kind: JobKind): Config['clusters'] {
  if (kind !== 'maintain' && kind !== 'trim') return clusters;
  return Object.fromEntries(Object.entries(clusters).map(([name, cluster]) => [name, withOnlyConfirmedMembers(cluster)]));
}

function directoriesOf(stores: readonly StoreConfig[]): string[] {
  return stores.flatMap((store) => (store.type === 'local' ? [resolve(store.path)] : []));
}

/** Returns the configuration for a process that gets no cluster and no store, or gets them later. */
function emptyConfiguration(config: Config): string {
  return packConfig({ ...configurationFor(NO_CLUSTER, config), clusters: {}, stores: {} });
}

/** Probes the disk of a local store, in a process that lives as long as the disk hangs. */
export function createDiskProbe(config: () => Config, logger: Logger): ProbeDisk {
  return async ({ path }, onStarted, signal) => {
    let pid = 0;
    await runInChild({
      job: { kind: 'probe', request: { cluster: NO_CLUSTER, path } },
      configuration: emptyConfiguration(config()),
      logger,
      progress: () => onStarted(pid),
      started: (id) => (pid = id),
      signal,
      stopMs: () => 0,
      killTimeoutMs: () => config().daemon.graceMs * KILL_TIMEOUT_SHARE,
      // A probe waits until its disk responds.
      stallMs: MAX_TIMER_MS,
    });
  };
}
