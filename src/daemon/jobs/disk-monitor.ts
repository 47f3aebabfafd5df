/**
 * Detects hung disks of local stores. The daemon itself never touches them, because a process in uninterruptible sleep
 * cannot be killed. Instead, one child process per store writes a small file. While a disk hangs, that process stays
 * blocked on it, and no job may use the store.
 */
import { resolve } from 'node:path';
import type { LocalStoreConfig, StoreConfig } from '../../config/types.ts';
import { formatDurationShort } from '../../util/units.ts';
import { asError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';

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

interface DiskMonitorPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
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

  /** Probes the disks that have not been probed recently. */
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
