/** Executes each job from the queue in a child process, and keeps it away from hung stores. */
import { resolve } from 'node:path';
import { packConfig } from '../config/pack.ts';
import type { Config, StoreConfig } from '../config/types.ts';
import { readMounts } from '../local-data/mounts.ts';
import type { Logger } from '../telemetry/logger.ts';
import { type ChildOptions, GIVE_UP_MS, nameOf, runInChild } from './child.ts';
import type { Disks, ProbeDisk } from './disks.ts';
import { configurationFor, withoutHanging } from './environment.ts';
import type { GivenUpJobs } from './given-up-jobs.ts';
import type { Runner } from './job-queue.ts';
import { NO_CLUSTER, type JobRequest, type Verb } from './jobs.ts';
import { disksOf, Recorders } from './recorders.ts';
import type { OpenProcess, ProcessOptions } from './shared-process.ts';
import { Workers } from './workers.ts';

/** What the daemon knows about hung disks and processes. */
export interface Hanging {
  readonly disks: Pick<Disks, 'hung' | 'suspect' | 'follow'>;
  readonly givenUp: Pick<GivenUpJobs, 'known' | 'add'>;
}

/** The share of the grace period between the stop request and SIGTERM (see FINISH_SHARE in daemon.ts). */
const STOP_SHARE = 0.3;
/** The share of the grace period to wait after SIGKILL. The whole period has elapsed when the last job is abandoned. */
const GIVE_UP_SHARE = 0.05;
/** The stall timeout for a job that uses a hung disk. It is longer than the timeout of a disk operation (store/local/wait.ts). */
const HUNG_MS = 3 * 60_000;
/** A probe waits until its disk responds, so it uses the maximum timer delay. */
const NEVER_MS = 2 ** 31 - 1;
/** Recorder jobs report every few seconds. */
const RECORDERS_STALL_MS = 5 * 60_000;
/** One thread for each hung store disk, and enough for the other disks. Node has four by default. */
const RECORDERS_THREADS = '8';

/** These jobs usually take seconds. A process cannot raise its priority again, so low-priority jobs use separate processes. */
const SMALL: Readonly<Partial<Record<Verb, 'normal' | 'low'>>> = {
  survey: 'normal',
  prune: 'normal',
  sweep: 'normal',
  prove: 'normal',
  maintain: 'normal',
  others: 'normal',
  index: 'low',
  verify: 'low',
  join: 'low',
};

/** Reads the secrets for each job, so that a changed secret needs no reload. */
export function childRunner(config: () => Config, logger: Logger, { disks, givenUp }: Hanging): Runner {
  const stopMs = (): number => config().daemon.graceMs * STOP_SHARE;
  const follow = (tell: (folder: string) => void): (() => void) => disks.follow(tell);
  const giveUp = (pid: number, { verb, request: { cluster } }: JobRequest, paths: readonly string[]): void => {
    const hung = disks.hung.map(({ path }) => path);
    const waitsFor = paths.filter((path) => hung.includes(path));
    givenUp.add({ pid, verb, cluster, stores: waitsFor.length === 0 ? paths : waitsFor, sinceMs: Date.now() });
  };
  const giveUpMs = (signal: AbortSignal) => (): number => (signal.aborted ? config().daemon.graceMs * GIVE_UP_SHARE : GIVE_UP_MS);

  const host = ({ guests, signal, started }: ProcessOptions, more: Partial<ChildOptions>): Promise<unknown> =>
    runInChild({
      job: { verb: 'host', request: { cluster: NO_CLUSTER } },
      configuration: emptyConfiguration(config()),
      logger,
      progress: () => undefined,
      // The last hosted job has already had its grace period.
      stopMs: () => stopMs() / 3,
      follow,
      giveUpMs: giveUpMs(signal),
      guests,
      signal,
      started,
      ...more,
    });
  const openWorker: OpenProcess = (options) =>
    host(options, {
      name: () => (options.latest().job.verb === 'doctor' ? 'the doctor process' : nameOf(options.latest().job)),
      silent: (forMs) => options.latest().silent?.(forMs) === true,
      givenUp: (pid) => options.latest().givenUp?.(pid),
    });
  const workers = { normal: new Workers(openWorker), low: new Workers(openWorker) };
  const recorders = new Recorders((options) =>
    host(options, {
      name: () => 'the change log recorder process',
      stallMs: RECORDERS_STALL_MS,
      environment: { UV_THREADPOOL_SIZE: RECORDERS_THREADS, ...process.env },
      givenUp: (pid) => giveUp(pid, { verb: 'record', request: { cluster: NO_CLUSTER } }, foldersOf(Object.values(config().stores))),
    }),
  );

  return async (job, hooks) => {
    const { verb, request } = job;
    const { cluster } = request;
    const known = configurationFor(cluster, config());
    const stores = withoutHanging(known.stores, verb, { hung: disks.hung, givenUp: givenUp.known });
    const local = Object.values(stores).filter((store) => store.type === 'local' && store.closed === undefined);
    const options = {
      ...hooks,
      job,
      configuration: packConfig({ ...known, stores }),
      logger: logger.child({ ...(cluster === NO_CLUSTER ? {} : { cluster }), job: verb }),
      stopMs,
    };
    const recorded = verb === 'record' ? known.clusters[cluster] : undefined;
    if (recorded !== undefined) return recorders.run(options, disksOf(known, recorded, await readMounts()));
    const hanging = {
      silent(forMs: number): boolean {
        disks.suspect(local.map(({ name }) => name));
        const isStuck = disks.hung.some(({ store }) => local.some(({ name }) => name === store));
        if (isStuck) hooks.stuck();
        return isStuck && forMs >= HUNG_MS;
      },
      givenUp: (pid: number) => giveUp(pid, job, foldersOf(local)),
    };
    if (verb === 'doctor') return workers.normal.runTogether({ ...options, ...hanging });
    const priority = SMALL[verb];
    // After a hung call, one of the process's threads may still be blocked.
    if (priority !== undefined) return workers[priority].run({ ...options, ...hanging }, () => disks.hung.length === 0);
    return runInChild({ ...options, ...hanging, follow, giveUpMs: giveUpMs(hooks.signal) });
  };
}

/** Returns the absolute paths of the local stores. */
function foldersOf(stores: readonly StoreConfig[]): string[] {
  return stores.flatMap((store) => (store.type === 'local' ? [resolve(store.path)] : []));
}

/** Returns the configuration for a process that gets no cluster and no store, or gets them later. */
function emptyConfiguration(config: Config): string {
  return packConfig({ ...configurationFor(NO_CLUSTER, config), clusters: {}, stores: {} });
}

/** Probes the disk of a local store, in a process that lives as long as the disk hangs. */
export function childProbe(config: () => Config, logger: Logger): ProbeDisk {
  return async ({ path }, asked, signal) => {
    let pid = 0;
    await runInChild({
      job: { verb: 'probe', request: { cluster: NO_CLUSTER, path } },
      configuration: emptyConfiguration(config()),
      logger,
      progress: () => asked(pid),
      started: (id) => (pid = id),
      signal,
      stopMs: () => 0,
      giveUpMs: () => config().daemon.graceMs * GIVE_UP_SHARE,
      stallMs: NEVER_MS,
    });
  };
}
