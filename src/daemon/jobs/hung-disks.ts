/** Tracks the hung disks of local stores, and the job processes that are blocked on them. */
import { resolve } from 'node:path';
import type { LocalStoreConfig, StoreConfig } from '../../config/types.ts';
import {
  narrowToHungStores,
  readStuckProcesses,
  recordStuckProcess,
  removeStuckProcessRecord,
  type StuckProcess,
} from '../../disk/stuck-processes.ts';
import { isAbandoned, nameOfProcess } from '../../disk/temporary-files.ts';
import { asError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Clock } from '../clock.ts';
import { NO_CLUSTER } from './registry.ts';

interface Services {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

interface HangTrackerOptions extends Services {
  readonly stateDir: string;
  readonly probe: ProbeDisk;
  readonly onStoreRecovered?: (store: string) => void;
}

export function createHangTrackers(options: HangTrackerOptions): { readonly disks: DiskMonitor; readonly abandonedJobs: AbandonedJobs } {
  const { probe, onStoreRecovered } = options;
  const abandonedJobs = new AbandonedJobs(options);
  const disks = new DiskMonitor({
    ...options,
    probe: abandonedJobs.probeWith(probe),
    onHung: ({ path, pid, sinceMs }) => abandonedJobs.note({ pid, verb: 'probe', cluster: NO_CLUSTER, stores: [path], sinceMs }),
    onRecovered: ({ store, pid }) => {
      abandonedJobs.forget(pid);
      void abandonedJobs.tick();
      onStoreRecovered?.(store);
    },
  });
  return { disks, abandonedJobs };
}

// Detects hung disks of local stores. The daemon itself never touches them, because a process in uninterruptible sleep
// cannot be killed. Instead, one child process per store writes a small file. While a disk hangs, that process stays
// blocked on it, and no job may use the store.

/**
 * Resolves when the disk has responded, with or without an error.
 * @param onStarted called with the process ID, just before the process first accesses the disk
 */
export type ProbeDisk = (store: LocalStoreConfig, onStarted: (pid: number) => void, signal: AbortSignal) => Promise<void>;

export interface HungDisk {
  readonly store: string;
  /** An absolute path. */
  readonly path: string;
  /** The process that is blocked on the disk. */
  readonly pid: number;
  /** In Unix milliseconds. */
  readonly sinceMs: number;
}

interface DiskMonitorPorts extends Services {
  readonly probe: ProbeDisk;
  readonly onHung: (disk: HungDisk) => void;
  readonly onRecovered: (disk: HungDisk) => void;
}

/** Disks are probed even if no job stalls, so that a hung disk is found before the next backup. */
const PROBE_INTERVAL_MS = 5 * 60_000;
/** Under heavy load, a sync can take several seconds, and a sleeping disk needs ten to spin up. */
const PROBE_TIMEOUT_MS = 20_000;
/** After this time, running jobs stop waiting for the disk. A slow disk may need a minute to flush their writes. */
const ABANDON_AFTER_MS = 2 * 60_000;

interface MonitoredDisk {
  config: LocalStoreConfig;
  /** On the monotonic clock. */
  startedMs: number;
  running: AbortController | undefined;
  hung: HungDisk | undefined;
  hasResponded: boolean;
}

export class DiskMonitor {
  readonly #ports: DiskMonitorPorts;
  readonly #monitored = new Map<string, MonitoredDisk>();
  readonly #listeners = new Set<(directory: string) => void>();
  readonly #stopping = new AbortController();

  constructor(ports: DiskMonitorPorts) {
    this.#ports = ports;
  }

  configure(stores: Readonly<Record<string, StoreConfig>>): void {
    for (const [name, monitored] of this.#monitored) {
      const config = stores[name];
      if (config?.type === 'local' && config.path === monitored.config.path) continue;
      monitored.running?.abort();
      this.#monitored.delete(name);
      this.#ports.metrics.remove('etcd_warden_store_hangs', { store: name });
    }
    for (const config of Object.values(stores)) {
      if (config.type !== 'local' || this.#monitored.has(config.name)) continue;
      this.#monitored.set(config.name, { config, startedMs: -Infinity, running: undefined, hung: undefined, hasResponded: false });
      this.#ports.metrics.set('etcd_warden_store_hangs', { store: config.name }, 0);
    }
  }

  tick(): void {
    for (const monitored of this.#monitored.values()) if (this.#sinceMs(monitored) >= PROBE_INTERVAL_MS) this.#probe(monitored);
  }

  /** Probes the disks of these stores now, because a job that uses them reports no progress. */
  probeNow(stores: readonly string[]): void {
    for (const name of stores) {
      const monitored = this.#monitored.get(name);
      if (monitored !== undefined && this.#sinceMs(monitored) >= PROBE_TIMEOUT_MS) this.#probe(monitored);
    }
  }

  /** Probes these directories, even if they responded a moment ago, because a process is blocked on one of them. */
  probeSuspects(paths: readonly string[]): void {
    for (const monitored of this.#monitored.values()) if (paths.includes(resolve(monitored.config.path))) this.#probe(monitored);
  }

  /**
   * @param listener called with the directory of a store whose disk has been hung for a long time
   * @returns a function that unsubscribes
   */
  subscribe(listener: (directory: string) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  get hung(): readonly HungDisk[] {
    return [...this.#monitored.values()].flatMap(({ hung }) => hung ?? []);
  }

  /** Whether a disk may hang although none is known to, as just after a start. */
  get isFirstProbePending(): boolean {
    return [...this.#monitored.values()].some(({ hasResponded, hung }) => !hasResponded && hung === undefined);
  }

  /** Stops the probes, without waiting for those that cannot be killed. */
  close(): void {
    this.#stopping.abort();
  }

  #sinceMs({ startedMs }: MonitoredDisk): number {
    return this.#ports.clock.monotonicMs() - startedMs;
  }

  #probe(monitored: MonitoredDisk): void {
    const { clock, logger, probe } = this.#ports;
    // One process per store is enough: the blocked process reports when the disk responds again.
    if (monitored.running !== undefined || this.#stopping.signal.aborted) return;
    const stop = (monitored.running = new AbortController());
    monitored.startedMs = clock.monotonicMs();
    const done = new AbortController();
    const onStarted = (pid: number): void =>
      void this.#watch(monitored, pid, AbortSignal.any([stop.signal, done.signal, this.#stopping.signal]));
    probe(monitored.config, onStarted, AbortSignal.any([stop.signal, this.#stopping.signal]))
      .catch((error: unknown) => logger.debug({ store: monitored.config.name, error: asError(error) }, "cannot probe a store's disk"))
      .finally(() => {
        done.abort();
        monitored.running = undefined;
        if (!stop.signal.aborted && !this.#stopping.signal.aborted) this.#handleResponse(monitored);
      });
  }

  async #watch(monitored: MonitoredDisk, pid: number, signal: AbortSignal): Promise<void> {
    const { clock, logger, metrics, onHung } = this.#ports;
    const sinceMs = clock.now();
    await clock.sleep(PROBE_TIMEOUT_MS, signal);
    if (signal.aborted) return;
    const { name } = monitored.config;
    const path = resolve(monitored.config.path);
    monitored.hung = { store: name, path, pid, sinceMs };
    metrics.set('etcd_warden_store_hangs', { store: name }, 1);
    logger.error(
      { store: name, path },
      "a store's disk is not responding; backups go to the other stores until it does, and all other work continues",
    );
    onHung(monitored.hung);
    await clock.sleep(ABANDON_AFTER_MS - PROBE_TIMEOUT_MS, signal);
    if (!signal.aborted) for (const listener of this.#listeners) listener(path);
  }

  #handleResponse(monitored: MonitoredDisk): void {
    const { clock, logger, metrics, onRecovered } = this.#ports;
    monitored.hasResponded = true;
    if (monitored.hung === undefined) return;
    const disk = monitored.hung;
    const { store, sinceMs } = disk;
    monitored.hung = undefined;
    metrics.set('etcd_warden_store_hangs', { store }, 0);
    logger.info({ store, lasted: formatDurationShort(clock.now() - sinceMs) }, "a store's disk is responding again");
    onRecovered(disk);
  }
}

// Tracks job processes that cannot be killed. They no longer occupy a queue slot, but may still modify a store.

const POLL_INTERVAL_MS = 5_000;

export class AbandonedJobs {
  readonly #ports: Omit<HangTrackerOptions, 'probe'>;
  #known: readonly StuckProcess[] = [];
  /** The jobs that are not yet saved in the state directory, by process name. */
  readonly #unsaved = new Map<string, StuckProcess>();
  /** The state file names, by process ID. */
  readonly #names = new Map<number, string>();
  /** Processes that have exited but whose state files still exist. */
  readonly #exited = new Set<number>();
  #pending: Promise<void> = Promise.resolve();

  constructor(ports: Omit<HangTrackerOptions, 'probe'>) {
    this.#ports = ports;
    ports.metrics.set('etcd_warden_jobs_stuck', {}, 0);
  }

  get known(): readonly StuckProcess[] {
    return this.#known;
  }

  add(job: StuckProcess): void {
    const { logger, metrics } = this.#ports;
    metrics.add('etcd_warden_jobs_given_up_total', { verb: job.verb });
    logger.error(
      { ...job },
      'a job is blocked on a disk and cannot be killed; it was abandoned, and nothing is removed from its stores until its process exits',
    );
    this.note(job);
  }

  /** Records the process so that commands on this host know about it. */
  note(job: StuckProcess): void {
    const { logger, stateDir } = this.#ports;
    if (this.#known.some(({ pid }) => pid === job.pid)) return;
    this.#set([...this.#known, job]);
    const name = nameOfProcess(job.pid);
    this.#names.set(job.pid, name);
    this.#unsaved.set(name, job);
    void this.#serialize(async () => {
      await recordStuckProcess(stateDir, name, job).then(
        () => this.#unsaved.delete(name),
        (error: unknown) =>
          logger.warn(
            { error: asError(error) },
            'commands such as `hold` will not know about this process, because the state directory cannot be written',
          ),
      );
    });
  }

  /**
   * Wraps a probe so that it waits for an earlier daemon's process that is still blocked on the disk, instead of
   * starting a new one. Every hung process keeps its memory.
   */
  probeWith(probe: ProbeDisk): ProbeDisk {
    return async (store, onStarted, signal) => {
      const path = resolve(store.path);
      const earlier = this.#known.find(({ verb, stores }) => verb === 'probe' && stores.includes(path));
      if (earlier === undefined) return probe(store, onStarted, signal);
      onStarted(earlier.pid);
      while (!signal.aborted && this.#known.some(({ pid }) => pid === earlier.pid)) await this.#ports.clock.sleep(POLL_INTERVAL_MS, signal);
    };
  }

  /** Call this when the process has exited. */
  forget(pid: number): void {
    const name = this.#names.get(pid);
    this.#names.delete(pid);
    this.#set(this.#known.filter((job) => job.pid !== pid));
    if (name === undefined) return;
    this.#unsaved.delete(name);
    this.#exited.add(pid);
    void this.#serialize(async () => {
      await removeStuckProcessRecord(this.#ports.stateDir, name).finally(() => this.#exited.delete(pid));
    });
  }

  /** Checks which processes have exited. The first call also finds those of an earlier daemon. */
  async tick(): Promise<void> {
    const { clock, logger, stateDir } = this.#ports;
    await this.#serialize(async () => {
      for (const name of this.#unsaved.keys()) if (isAbandoned(name, 0, Infinity) === true) this.#unsaved.delete(name);
      const saved = await readStuckProcesses(stateDir, clock.now());
      const now = [...saved, ...this.#unsaved.values()].filter(({ pid }) => !this.#exited.has(pid));
      for (const { pid, verb, cluster } of this.#known)
        if (verb !== 'probe' && !now.some((job) => job.pid === pid))
          logger.info({ pid, verb, cluster }, 'the process of an abandoned job has exited');
      this.#set(now);
    });
  }

  #set(known: readonly StuckProcess[]): void {
    this.#known = narrowToHungStores(known);
    this.#ports.metrics.set('etcd_warden_jobs_stuck', {}, known.filter(({ verb }) => verb !== 'probe').length);
  }

  /** Runs the steps one at a time. Never rejects. */
  #serialize(step: () => Promise<void>): Promise<void> {
    this.#pending = this.#pending
      .then(step)
      .catch((error: unknown) =>
        this.#ports.logger.error({ error: asError(error) }, 'unexpected error while checking for abandoned processes'),
      );
    return this.#pending;
  }
}
