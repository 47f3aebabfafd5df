/** Runs the daemon in this process, on the shifted clock. It tracks its own work, so that the clock jumps only while it is idle. */
import { setImmediate } from 'node:timers/promises';
import type { Config } from '../../../src/config/types.ts';
import { observeWithClient, readQuotaFromMetrics } from '../../../src/daemon/cluster/observer.ts';
import { assessWithClient } from '../../../src/daemon/cluster/succession-monitor.ts';
import { type DaemonPorts, runDaemon } from '../../../src/daemon/daemon.ts';
import type { JobExecutor } from '../../../src/daemon/jobs/queue.ts';
import { send } from '../../../src/notify/send.ts';
import { createLogger } from '../../../src/telemetry/pino.ts';
import { version } from '../../../src/version.ts';
import { until } from '../../../test/support/processes.ts';
import { daemonClock, jumpTo, MINUTE_MS } from './clock.ts';
import { createJobExecutor } from './jobs.ts';
import { advanceStopwatch, TIMEOUT_FACTOR } from './timeouts.ts';

/** The daemon repeats its response to a scrape for this long, which may be several hours on the shifted clock. */
const METRICS_CACHE_MS = 1_000;
const IDLE_POLLS = 3;
const POLLING = { everyMs: 10, timeoutMs: (4 * MINUTE_MS) / TIMEOUT_FACTOR };

interface Changes {
  readonly wrapExecutor?: (execute: JobExecutor) => JobExecutor;
  readonly ports?: Partial<DaemonPorts>;
}

interface Running {
  readonly address: string;
  readonly stopping: AbortController;
  readonly done: Promise<void>;
}

export class InProcessDaemon {
  /** One JSON document for each line. */
  readonly log: string[] = [];
  readonly #config: Config;
  readonly #changes: Changes;
  #running: Running | undefined;
  #pendingCalls = 0;

  constructor(config: Config, changes: Changes) {
    this.#config = config;
    this.#changes = changes;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  get isBusy(): boolean {
    return this.#pendingCalls > 0;
  }

  async start(): Promise<void> {
    const config = this.#config;
    const stopping = new AbortController();
    const listening = Promise.withResolvers<string>();
    const done = runDaemon({
      config,
      version,
      reload: () => Promise.resolve(config),
      logger: createLogger({ level: 'info', format: 'json', stream: { write: (line) => this.log.push(line) } }),
      signal: stopping.signal,
      onReady: ({ probes }) => listening.resolve(probes!),
      ports: this.#ports(),
    });
    done.catch(listening.reject);
    this.#running = { address: await listening.promise, stopping, done };
  }

  async stop(): Promise<void> {
    this.#running?.stopping.abort();
    // The grace period of a running job would never end.
    if (this.isBusy) await this.#skipGracePeriod();
    await this.#running?.done;
    this.#running = undefined;
  }

  async scrape(): Promise<string> {
    advanceStopwatch(METRICS_CACHE_MS);
    return this.get('/metrics');
  }

  async get(path: string): Promise<string> {
    const response = await fetch(`http://${this.#running!.address}${path}`, { headers: { connection: 'close' } });
    return response.text();
  }

  async #skipGracePeriod(): Promise<void> {
    await setImmediate();
    jumpTo(Date.now() + this.#config.daemon.graceMs);
  }

  #ports(): Partial<DaemonPorts> {
    const { wrapExecutor = (same) => same, ports } = this.#changes;
    return {
      clock: daemonClock,
      random: () => 0.5,
      createExecutor: (config, logger) => this.#counted(wrapExecutor(createJobExecutor(config, logger))),
      observe: this.#counted(observeWithClient),
      readQuota: this.#counted(readQuotaFromMetrics),
      openStatusClient: undefined,
      assess: this.#counted(assessWithClient),
      send: this.#counted(send),
      ...ports,
    };
  }

  #counted<Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>): (...args: Args) => Promise<Result> {
    return (...args) => {
      this.#pendingCalls += 1;
      return call(...args).finally(() => (this.#pendingCalls -= 1));
    };
  }
}

/** @param awaitsWork whether work is due that has not started yet */
export async function waitUntilIdle(daemons: readonly InProcessDaemon[], awaitsWork: () => boolean = () => false): Promise<void> {
  let idlePolls = 0;
  const hasSettled = (): boolean => {
    const isBusy = awaitsWork() || daemons.some((daemon) => daemon.isBusy) || isUsingFiles();
    idlePolls = isBusy ? 0 : idlePolls + 1;
    return idlePolls >= IDLE_POLLS;
  };
  await until(hasSettled, () => `the daemon does not finish its work:\n${daemons.flatMap(({ log }) => log).join('')}`, POLLING);
}

/** Between two jobs, a daemon may be writing a state file. */
function isUsingFiles(): boolean {
  return process.getActiveResourcesInfo().some((resource) => /^FSReq|CloseReq$/.test(resource));
}
