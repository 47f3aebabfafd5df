/**
 * Detects hung disks of local stores. The daemon itself never touches them, because a process in uninterruptible sleep
 * cannot be killed. Instead, one child process per store writes a small file. While a disk hangs, that process stays
 * blocked on it, and no job may use the store.
 */
import { resolve } from 'node:path';
import type { LocalStoreConfig, StoreConfig } from '../config/types.ts';
import { formatDurationShort } from '../config/units.ts';
import { asError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import type { Clock } from './clock.ts';

/**
 * Resolves when the disk has responded, with or without an error.
 * @param asked called with the process ID, just before the process first accesses the disk
 */
export type ProbeDisk = (store: LocalStoreConfig, asked: (pid: number) => void, signal: AbortSignal) => Promise<void>;

export interface HungDisk {
  readonly store: string;
  /** An absolute path. */
  readonly path: string;
  /** The process that is blocked on the disk. */
  readonly pid: number;
  /** In Unix milliseconds. */
  readonly sinceMs: number;
}

interface DisksPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly probe: ProbeDisk;
  readonly hangs: (disk: HungDisk) => void;
  readonly answers: (disk: HungDisk) => void;
}

/** Disks are probed even if no job stalls, so that a hung disk is found before the next backup. */
const INTERVAL_MS = 5 * 60_000;
/** Under heavy load, a sync can take several seconds, and a sleeping disk needs ten to spin up. */
const LIMIT_MS = 20_000;
/** After this time, running jobs stop waiting for the disk. A slow disk may need a minute to flush their writes. */
const LEAVE_MS = 2 * 60_000;

interface Known {
  config: LocalStoreConfig;
  /** On the monotonic clock. */
  startedMs: number;
  running: AbortController | undefined;
  hung: HungDisk | undefined;
}

export class Disks {
  readonly #ports: DisksPorts;
  readonly #known = new Map<string, Known>();
  readonly #followers = new Set<(folder: string) => void>();
  readonly #stopping = new AbortController();

  constructor(ports: DisksPorts) {
    this.#ports = ports;
  }

  configure(stores: Readonly<Record<string, StoreConfig>>): void {
    for (const [name, known] of this.#known) {
      const config = stores[name];
      if (config?.type === 'local' && config.path === known.config.path) continue;
      known.running?.abort();
      this.#known.delete(name);
      this.#ports.metrics.remove('etcd_warden_store_hangs', { store: name });
    }
    for (const config of Object.values(stores)) {
      if (config.type !== 'local' || this.#known.has(config.name)) continue;
      this.#known.set(config.name, { config, startedMs: -Infinity, running: undefined, hung: undefined });
      this.#ports.metrics.set('etcd_warden_store_hangs', { store: config.name }, 0);
    }
  }

  /** Probes the disks that have not been probed recently. */
  tick(): void {
    for (const known of this.#known.values()) if (this.#sinceMs(known) >= INTERVAL_MS) this.#ask(known);
  }

  /** Probes the disks of these stores now, because a job that uses them reports no progress. */
  suspect(stores: readonly string[]): void {
    for (const name of stores) {
      const known = this.#known.get(name);
      if (known !== undefined && this.#sinceMs(known) >= LIMIT_MS) this.#ask(known);
    }
  }

  /**
   * @param tell called with the directory of a store whose disk has been hung for a long time
   * @returns a function that unsubscribes
   */
  follow(tell: (folder: string) => void): () => void {
    this.#followers.add(tell);
    return () => this.#followers.delete(tell);
  }

  get hung(): readonly HungDisk[] {
    return [...this.#known.values()].flatMap(({ hung }) => hung ?? []);
  }

  /** Stops the probes, without waiting for those that cannot be killed. */
  close(): void {
    this.#stopping.abort();
  }

  #sinceMs({ startedMs }: Known): number {
    return this.#ports.clock.monotonicMs() - startedMs;
  }

  #ask(known: Known): void {
    const { clock, logger, probe } = this.#ports;
    // One process per store is enough: the blocked process reports when the disk responds again.
    if (known.running !== undefined || this.#stopping.signal.aborted) return;
    const stop = (known.running = new AbortController());
    known.startedMs = clock.monotonicMs();
    const done = new AbortController();
    const asked = (pid: number): void => void this.#watch(known, pid, AbortSignal.any([stop.signal, done.signal, this.#stopping.signal]));
    probe(known.config, asked, AbortSignal.any([stop.signal, this.#stopping.signal]))
      .catch((error: unknown) => logger.debug({ store: known.config.name, error: asError(error) }, "cannot probe a store's disk"))
      .finally(() => {
        done.abort();
        known.running = undefined;
        if (!stop.signal.aborted && !this.#stopping.signal.aborted) this.#answered(known);
      });
  }

  async #watch(known: Known, pid: number, over: AbortSignal): Promise<void> {
    const { clock, logger, metrics, hangs } = this.#ports;
    const sinceMs = clock.now();
    await clock.sleep(LIMIT_MS, over);
    if (over.aborted) return;
    const { name } = known.config;
    const path = resolve(known.config.path);
    known.hung = { store: name, path, pid, sinceMs };
    metrics.set('etcd_warden_store_hangs', { store: name }, 1);
    logger.error(
      { store: name, path },
      "a store's disk is not responding; backups go to the other stores until it does, and all other work continues",
    );
    hangs(known.hung);
    await clock.sleep(LEAVE_MS - LIMIT_MS, over);
    if (!over.aborted) for (const tell of this.#followers) tell(path);
  }

  #answered(known: Known): void {
    const { clock, logger, metrics, answers } = this.#ports;
    if (known.hung === undefined) return;
    const disk = known.hung;
    const { store, sinceMs } = disk;
    known.hung = undefined;
    metrics.set('etcd_warden_store_hangs', { store }, 0);
    logger.info({ store, lasted: formatDurationShort(clock.now() - sinceMs) }, "a store's disk is responding again");
    answers(disk);
  }
}
