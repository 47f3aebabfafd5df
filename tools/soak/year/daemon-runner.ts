/** Takes a daemon through the hours of the year. It lives from one reboot to the next. */
import type { JobExecutor } from '../../../src/daemon/jobs/queue.ts';
import { HOUR_MS, jumpTo, MINUTE_MS } from './clock.ts';
import { InProcessDaemon, waitUntilIdle } from './in-process-daemon.ts';
import { samplesOf, warningsOf } from './signals.ts';
import type { Site } from './site.ts';
import type { HourResult, Runner } from './types.ts';

/** The clock stops at the first of these minutes for `notify.after`, and at the others while a failed backup awaits a retry. */
const MINUTES = [4, 9, 19, 39];
/** To the daemon, skipped hours look like a suspended host, so this warning is correct after them. */
const MISSED_BACKUPS = 'scheduled backups were missed';

export class DaemonRunner implements Runner {
  readonly #daemon: InProcessDaemon;
  #backup: 'awaited' | 'attempted' | 'taken' = 'awaited';
  #lastHourMs = 0;

  constructor({ config }: Site) {
    this.#daemon = new InProcessDaemon(config, { wrapExecutor: (execute) => this.#watchingBackups(execute) });
  }

  async runHour(hourMs: number): Promise<HourResult> {
    if (!this.#daemon.isRunning) await this.#daemon.start();
    await this.#waitUntilIdle();
    for (const minute of MINUTES) {
      jumpTo(hourMs + minute * MINUTE_MS);
      await this.#waitUntilIdle();
      if (this.#backup === 'taken') break;
    }
    this.#backup = 'awaited';

    const scrape = new Map(samplesOf(await this.#daemon.scrape(), 'daemon'));
    const hasSkipped = hourMs - this.#lastHourMs > HOUR_MS;
    this.#lastHourMs = hourMs;
    const warnings = warningsOf(this.#daemon.log.splice(0));
    return { scrape, signals: hasSkipped ? warnings.filter(({ name }) => name !== MISSED_BACKUPS) : warnings };
  }

  stop(): Promise<void> {
    return this.#daemon.stop();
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

  #waitUntilIdle(): Promise<void> {
    return waitUntilIdle([this.#daemon], () => this.#backup === 'awaited');
  }
}
