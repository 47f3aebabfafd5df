/**
 * Runs the checks of `etcd-warden doctor` on a schedule. Every daemon does this, because each has its own certificate
 * and its own status page. Standbys do it less often.
 */
import type { ClusterConfig } from '../config/types.ts';
import type { Examination, Finding, Memory } from '../doctor/types.ts';
import { WardenError } from '../errors.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import type { StoredBackups } from './chores.ts';
import type { ClusterContext } from './cluster-context.ts';
import { worksHere } from './leadership.ts';
import { recordExamination } from './job-metrics.ts';
import { ScheduledWork } from './scheduled-work.ts';
import type { ClusterSignals } from './observer.ts';

/** The first doctor run waits this long for the inventory, so that it does not have to list the stores itself. */
const FIRST_WAIT_MS = 60_000;
const STANDBY_INTERVAL_MS = 60 * 60_000;

export class Examinations {
  readonly #context: ClusterContext;
  readonly #openedMs: number;
  readonly #work: ScheduledWork;
  #config: ClusterConfig;
  #startedMs = -Infinity;
  #last: Examination | undefined;
  #memory: Memory | undefined;
  /** The alarms last seen. Only a doctor run can determine how to clear them. */
  #alarms = '';
  #soon = false;
  /** The message of the last failure, which is logged once. */
  #failure: string | undefined;
  /** Incremented when the endpoints may point to a different cluster. */
  #subject = 0;

  constructor(config: ClusterConfig, context: ClusterContext) {
    this.#context = context;
    this.#config = config;
    this.#openedMs = context.clock.monotonicMs();
    this.#work = new ScheduledWork(config.doctor.schedule, context, context.wake);
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
    this.#work.configure(config.doctor.schedule);
    if (!this.#work.isScheduled) this.forget();
  }

  /** Discards the findings, because they are about a different cluster. */
  forget(): void {
    this.#subject += 1;
    this.#last = undefined;
    this.#memory = undefined;
    this.#startedMs = -Infinity;
  }

  /** Schedules a doctor run soon after an alarm is raised. */
  observed({ noSpace, corrupt }: Pick<ClusterSignals, 'noSpace' | 'corrupt'>): void {
    const alarms = `${noSpace} ${corrupt}`;
    const isNew = (noSpace || corrupt) && alarms !== this.#alarms;
    this.#alarms = alarms;
    if (!isNew) return;
    this.#soon = true;
    this.#context.wake();
  }

  /** Undefined if the last doctor run failed, so that earlier findings do not appear current. */
  get last(): Examination | undefined {
    return this.#last;
  }

  /** @returns when to call this again */
  tick(nowMs: number, stored: StoredBackups): number {
    return this.#work.tick(nowMs, (slotMs = -Infinity) => {
      if (!this.#isDue(nowMs, slotMs, stored.survey !== undefined)) return undefined;
      this.#startedMs = nowMs;
      this.#soon = false;
      return () => this.#examine(stored.newest?.id);
    });
  }

  close(): Promise<void> {
    return this.#work.close();
  }

  #isDue(nowMs: number, slotMs: number, isListed: boolean): boolean {
    const { clock, leadership } = this.#context;
    if (leadership() === undefined) return false;
    if (this.#soon) return true;
    if (this.#startedMs === -Infinity) return isListed || clock.monotonicMs() - this.#openedMs >= FIRST_WAIT_MS;
    // The clock was set back.
    if (this.#startedMs > nowMs) return true;
    if (!worksHere(leadership()) && nowMs - this.#startedMs < STANDBY_INTERVAL_MS) return false;
    return slotMs > this.#startedMs;
  }

  async #examine(newestBackup: string | undefined): Promise<void> {
    const { queue, logger, metrics } = this.#context;
    const cluster = this.#config.name;
    const subject = this.#subject;
    const request = { cluster, newestBackup, memory: this.#memory };
    const examination = await queue.submit({ verb: 'doctor', request }).done;
    if (subject !== this.#subject) return;
    if (examination instanceof WardenError) {
      if (examination.code === 'interrupted') return;
      const isRepeated = this.#failure === examination.message;
      logger[isRepeated ? 'debug' : 'warn']({ error: examination }, 'the doctor run failed; the daemon will retry');
      this.#failure = examination.message;
      this.#last = undefined;
      return;
    }
    this.#log(findingsIn(this.#last), findingsIn(examination));
    this.#failure = undefined;
    this.#last = examination;
    this.#memory = examination.memory;
    recordExamination(metrics, cluster, examination);
  }

  /** Logs each problem once when it appears, and once when it is resolved. */
  #log(before: readonly Finding[], now: readonly Finding[]): void {
    const { logger } = this.#context;
    const isIn = (list: readonly Finding[], { code, subject }: Finding): boolean =>
      list.some((other) => other.code === code && other.subject === subject);
    for (const finding of now.filter((each) => !isIn(before, each))) {
      const { code, subject, measured } = finding;
      const { verdict, title } = FINDINGS[code];
      logger[verdict === 'bad' ? 'error' : 'warn']({ code, subject, measured }, `doctor: ${title}`);
    }
    for (const { code, subject } of before.filter((each) => !isIn(now, each)))
      logger.info({ code, subject }, `doctor: resolved: ${FINDINGS[code].title}`);
  }
}

export function findingsIn(examination: Examination | undefined): readonly Finding[] {
  return examination?.checks.flatMap(({ findings }) => findings) ?? [];
}
