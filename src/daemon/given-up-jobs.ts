/** Tracks job processes that cannot be killed. They no longer occupy a queue slot, but may still modify a store. */
import { resolve } from 'node:path';
import { asError } from '../errors.ts';
import { forgetGivenUp, type GivenUp, noteGivenUp, processesGivenUp, withSureStores } from '../store/local/given-up.ts';
import { isLeftBehind, nameOfProcess } from '../store/temporary.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import type { Clock } from './clock.ts';
import type { ProbeDisk } from './disks.ts';

const AGAIN_MS = 5_000;

interface GivenUpPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly stateDir: string;
}

export class GivenUpJobs {
  readonly #ports: GivenUpPorts;
  #known: readonly GivenUp[] = [];
  /** The jobs that are not yet saved in the state directory, by process name. */
  readonly #unsaved = new Map<string, GivenUp>();
  /** The state file names, by process ID. */
  readonly #names = new Map<number, string>();
  /** Processes that have exited but whose state files still exist. */
  readonly #ended = new Set<number>();
  #changing: Promise<void> = Promise.resolve();

  constructor(ports: GivenUpPorts) {
    this.#ports = ports;
    ports.metrics.set('etcd_warden_jobs_stuck', {}, 0);
  }

  get known(): readonly GivenUp[] {
    return this.#known;
  }

  add(job: GivenUp): void {
    const { logger, metrics } = this.#ports;
    metrics.add('etcd_warden_jobs_given_up_total', { verb: job.verb });
    logger.error(
      { ...job },
      'a job is blocked on a disk and cannot be killed; it was abandoned, and nothing is removed from its stores until its process exits',
    );
    this.note(job);
  }

  /** Records the process so that commands on this host know about it. */
  note(job: GivenUp): void {
    const { logger, stateDir } = this.#ports;
    if (this.#known.some(({ pid }) => pid === job.pid)) return;
    this.#set([...this.#known, job]);
    const name = nameOfProcess(job.pid);
    this.#names.set(job.pid, name);
    this.#unsaved.set(name, job);
    void this.#inTurn(async () => {
      await noteGivenUp(stateDir, name, job).then(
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
    return async (store, asked, signal) => {
      const path = resolve(store.path);
      const earlier = this.#known.find(({ verb, stores }) => verb === 'probe' && stores.includes(path));
      if (earlier === undefined) return probe(store, asked, signal);
      asked(earlier.pid);
      while (!signal.aborted && this.#known.some(({ pid }) => pid === earlier.pid)) await this.#ports.clock.sleep(AGAIN_MS, signal);
    };
  }

  /** Call this when the process has exited. */
  forget(pid: number): void {
    const name = this.#names.get(pid);
    this.#names.delete(pid);
    this.#set(this.#known.filter((job) => job.pid !== pid));
    if (name === undefined) return;
    this.#unsaved.delete(name);
    this.#ended.add(pid);
    void this.#inTurn(async () => {
      await forgetGivenUp(this.#ports.stateDir, name).finally(() => this.#ended.delete(pid));
    });
  }

  /** Checks which processes have exited. The first call also finds those of an earlier daemon. */
  async tick(): Promise<void> {
    const { clock, logger, stateDir } = this.#ports;
    await this.#inTurn(async () => {
      for (const name of this.#unsaved.keys()) if (isLeftBehind(name, 0, Infinity) === true) this.#unsaved.delete(name);
      const saved = await processesGivenUp(stateDir, clock.now());
      const now = [...saved, ...this.#unsaved.values()].filter(({ pid }) => !this.#ended.has(pid));
      for (const { pid, verb, cluster } of this.#known)
        if (verb !== 'probe' && !now.some((job) => job.pid === pid))
          logger.info({ pid, verb, cluster }, 'the process of an abandoned job has exited');
      this.#set(now);
    });
  }

  #set(known: readonly GivenUp[]): void {
    this.#known = withSureStores(known);
    this.#ports.metrics.set('etcd_warden_jobs_stuck', {}, known.filter(({ verb }) => verb !== 'probe').length);
  }

  /** Runs the steps one at a time. Never rejects. */
  #inTurn(step: () => Promise<void>): Promise<void> {
    this.#changing = this.#changing
      .then(step)
      .catch((error: unknown) =>
        this.#ports.logger.error({ error: asError(error) }, 'unexpected error while checking for abandoned processes'),
      );
    return this.#changing;
  }
}
