/** Tracks job processes that cannot be killed. They no longer occupy a queue slot, but may still modify a store. */
import { resolve } from 'node:path';
import { asError } from '../../errors.ts';
import {
  removeStuckProcessRecord,
  type StuckProcess,
  recordStuckProcess,
  readStuckProcesses,
  narrowToHungStores,
} from '../../disk/stuck-processes.ts';
import { isAbandoned, nameOfProcess } from '../../disk/temporary-files.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';
import type { ProbeDisk } from './disk-monitor.ts';

const POLL_INTERVAL_MS = 5_000;

interface AbandonedJobsPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly stateDir: string;
}

export class AbandonedJobs {
  readonly #ports: AbandonedJobsPorts;
  #known: readonly StuckProcess[] = [];
  /** The jobs that are not yet saved in the state directory, by process name. */
  readonly #unsaved = new Map<string, StuckProcess>();
  /** The state file names, by process ID. */
  readonly #names = new Map<number, string>();
  /** Processes that have exited but whose state files still exist. */
  readonly #exited = new Set<number>();
  #pending: Promise<void> = Promise.resolve();

  constructor(ports: AbandonedJobsPorts) {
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
