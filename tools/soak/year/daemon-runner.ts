/** Runs the daemon in this process. It lives from one reboot to the next, and is idle whenever the clock jumps. */
import { setImmediate } from 'node:timers/promises';
import { observeWithClient } from '../../../src/daemon/cluster/observer.ts';
import { readQuotaFromMetrics } from '../../../src/daemon/cluster/quota-cache.ts';
import { assessWithClient } from '../../../src/daemon/cluster/succession-monitor.ts';
import { type DaemonPorts, runDaemon } from '../../../src/daemon/daemon.ts';
import type { JobExecutor } from '../../../src/daemon/jobs/queue.ts';
import { send } from '../../../src/notify/send.ts';
import { createLogger } from '../../../src/telemetry/pino.ts';
import { version } from '../../../src/version.ts';
import { until } from '../../../test/support/processes.ts';
import { daemonClock, HOUR_MS, jumpTo, MINUTE_MS } from './clock.ts';
import { createJobExecutor } from './jobs.ts';
import { samplesOf, warningsOf } from './signals.ts';
import type { Site } from './site.ts';
import { advanceStopwatch, TIMEOUT_FACTOR } from './timeouts.ts';
import type { HourResult, Runner } from './types.ts';

/** The clock stops at the first of these minutes for `notify.after`, and at the others while a failed backup awaits a retry. */
const MINUTES = [4, 9, 19, 39];
/** The daemon repeats its response to a scrape for this long, which may be several hours of the soak. */
const METRICS_CACHE_MS = 1_000;
const IDLE_POLLS = 3;
const POLLING = { everyMs: 10, timeoutMs: (4 * MINUTE_MS) / TIMEOUT_FACTOR };
/** To the daemon, skipped hours look like a suspended host, so this warning is correct after them. */
const MISSED_BACKUPS = 'scheduled backups were missed';

interface RunningDaemon {
  readonly address: string;
  readonly stopping: AbortController;
  readonly done: Promise<void>;
}

export class DaemonRunner implements Runner {
  readonly #site: Site;
  readonly #log: string[] = [];
  #daemon: RunningDaemon | undefined;
  #pendingCalls = 0;
  #backup: 'awaited' | 'attempted' | 'taken' = 'awaited';
  #lastHourMs = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  async runHour(hourMs: number): Promise<HourResult> {
    this.#daemon ??= await this.#start();
    await this.#waitUntilIdle();
    for (const minute of MINUTES) {
      jumpTo(hourMs + minute * MINUTE_MS);
      await this.#waitUntilIdle();
      if (this.#backup === 'taken') break;
    }
    this.#backup = 'awaited';

    advanceStopwatch(METRICS_CACHE_MS);
    const response = await fetch(`http://${this.#daemon.address}/metrics`, { headers: { connection: 'close' } });
    const scrape = new Map(samplesOf(await response.text(), 'daemon'));
    const hasSkipped = hourMs - this.#lastHourMs > HOUR_MS;
    this.#lastHourMs = hourMs;
    const warnings = warningsOf(this.#log.splice(0));
    return { scrape, signals: hasSkipped ? warnings.filter(({ name }) => name !== MISSED_BACKUPS) : warnings };
  }

  async stop(): Promise<void> {
    this.#daemon?.stopping.abort();
    // The grace period of a running job would never end.
    if (this.#pendingCalls > 0) await this.#skipGracePeriod();
    await this.#daemon?.done;
    this.#daemon = undefined;
  }

  async #skipGracePeriod(): Promise<void> {
    await setImmediate();
    jumpTo(Date.now() + this.#site.config.daemon.graceMs);
  }

  async #start(): Promise<RunningDaemon> {
    const { config } = this.#site;
    const stopping = new AbortController();
    const listening = Promise.withResolvers<string>();
    const done = runDaemon({
      config,
      version,
      reload: () => Promise.resolve(config),
      logger: createLogger({ level: 'info', format: 'json', stream: { write: (line) => this.#log.push(line) } }),
      signal: stopping.signal,
      onReady: ({ probes }) => listening.resolve(probes!),
      ports: this.#ports(),
    });
    done.catch(listening.reject);
    return { address: await listening.promise, stopping, done };
  }

  #ports(): Partial<DaemonPorts> {
    return {
      clock: daemonClock,
      random: () => 0.5,
      createExecutor: (config, logger) => this.#counted(this.#watchingBackups(createJobExecutor(config, logger))),
      observe: this.#counted(observeWithClient),
      readQuota: this.#counted(readQuotaFromMetrics),
      openStatusClient: undefined,
      assess: this.#counted(assessWithClient),
      send: this.#counted(send),
    };
  }

  #watchingBackups(execute: JobExecutor): JobExecutor {
    return async (job, hooks) => {
      if (job.kind !== 'backup') return execute(job, hooks);
      this.#backup = 'attempted';
      const result = await execute(job, hooks);
      this.#backup = 'taken';
      return result;
    };
  }

  #counted<Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>): (...args: Args) => Promise<Result> {
    return (...args) => {
      this.#pendingCalls += 1;
      return call(...args).finally(() => (this.#pendingCalls -= 1));
    };
  }

  async #waitUntilIdle(): Promise<void> {
    let idlePolls = 0;
    const hasSettled = (): boolean => {
      idlePolls = this.#isBusy() ? 0 : idlePolls + 1;
      return idlePolls >= IDLE_POLLS;
    };
    await until(hasSettled, () => `the daemon does not finish the work of this hour:\n${this.#log.join('')}`, POLLING);
  }

  #isBusy(): boolean {
    if (this.#backup === 'awaited' || this.#pendingCalls > 0) return true;
    // Between two jobs, the daemon may be writing a state file.
    return process.getActiveResourcesInfo().some((resource) => /^FSReq|CloseReq$/.test(resource));
  }
}
