/**
 * Runs the checks of `etcd-warden doctor` on a schedule. Every daemon does this, because each has its own certificate
 * and its own status page. Standbys do it less often.
 */
import type { ClusterConfig } from '../../config/types.ts';
import { uncheckedCodesOf } from '../../doctor/assessment/unchecked.ts';
import type { DoctorRun, Finding, DoctorState } from '../../doctor/types.ts';
import { WardenError, withRetryNote } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findingTextOf, isWorseForm } from '../../telemetry/findings/findings.ts';
import { awaitsAcceptance, type StoredBackups } from './post-backup/stored-backups.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import { CERTIFICATE_METRICS, recordDoctorRun } from './job-metrics.ts';
import { ScheduledTask } from './slots.ts';
import type { ClusterSignals } from './observer.ts';

/** The first doctor run waits this long for the inventory, so that it does not have to list the stores itself. */
const INVENTORY_WAIT_MS = 60_000;
const STANDBY_INTERVAL_MS = 60 * 60_000;
/** An operator is probably working on a cause on this host, so the finding must follow quickly. */
const CAUSE_INTERVAL_MS = 60_000;
/** Limits the extra runs between two scheduled ones, in case the doctor keeps seeing less than the daemon's probe. */
const MAX_REPEATS = 3;

export class DoctorSchedule {
  readonly #context: ClusterContext;
  readonly #openedMs: number;
  readonly #work: ScheduledTask;
  #config: ClusterConfig;
  #startedMs = -Infinity;
  #last: DoctorRun | undefined;
  #state: DoctorState | undefined;
  /** The alarms last seen. Only a doctor run can determine how to clear them. */
  #alarms = '';
  #runSoon = false;
  #isRunning = false;
  #repeats = 0;
  #awaitedAcceptance = false;
  /** The message of the last failure, which is logged once. */
  #failure: string | undefined;
  /** Incremented when the endpoints may point to a different cluster. */
  #epoch = 0;

  constructor(config: ClusterConfig, context: ClusterContext) {
    this.#context = context;
    this.#config = config;
    this.#openedMs = context.clock.monotonicMs();
    this.#work = new ScheduledTask(config.doctor.schedule, context, context.wake);
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
    this.#work.configure(config.doctor.schedule);
    if (!this.#work.isScheduled) this.reset();
  }

  /** Discards the findings and the expiry times, because they are about a different cluster. */
  reset(): void {
    this.#context.metrics.forgetCluster(this.#config.name, CERTIFICATE_METRICS);
    this.#epoch += 1;
    this.#last = undefined;
    this.#state = undefined;
    this.#startedMs = -Infinity;
  }

  /** Schedules a doctor run soon after an alarm is raised or quorum is lost, and when the cause on this host may be gone. */
  onSignals({ noSpace, corrupt, noQuorum }: Pick<ClusterSignals, 'noSpace' | 'corrupt' | 'noQuorum'>): void {
    const alarms = `${noSpace} ${corrupt} ${noQuorum}`;
    const isNew = (noSpace || corrupt || noQuorum || this.#hasCause) && alarms !== this.#alarms;
    this.#alarms = alarms;
    if (!isNew) return;
    this.#runSoon = true;
    this.#context.wake();
  }

  /** Repeats the checks that had no result, once etcd responds better than it did in the last run. */
  onView(view: ClusterView): void {
    if (this.#isRunning || this.#runSoon || this.#repeats >= MAX_REPEATS) return;
    const stillUnprobed = uncheckedCodesOf(view);
    const canCheckMore = this.#last?.unprobed?.some((code) => !stillUnprobed.includes(code)) === true;
    if (!canCheckMore && this.#failure === undefined) return;
    this.#repeats += 1;
    this.#runSoon = true;
    this.#context.wake();
  }

  /** Undefined if the last doctor run failed, so that earlier findings do not appear current. */
  get last(): DoctorRun | undefined {
    return this.#last;
  }

  /** Undefined without a schedule. */
  get nextMs(): number | undefined {
    const { clock, leadership } = this.#context;
    const nowMs = clock.now();
    const slotMs = this.#work.nextMs(nowMs);
    if (slotMs === undefined) return undefined;
    if (this.#isRunning || this.#runSoon) return nowMs;
    const scheduledMs = isActive(leadership()) ? slotMs : Math.max(slotMs, this.#startedMs + STANDBY_INTERVAL_MS);
    return Math.max(nowMs, this.#hasCause ? Math.min(scheduledMs, this.#startedMs + CAUSE_INTERVAL_MS) : scheduledMs);
  }

  /** @returns when to call this again */
  tick(nowMs: number, stored: StoredBackups): number {
    // `accept-cluster` also resolves findings of the last doctor run.
    if (this.#awaitedAcceptance && !awaitsAcceptance(stored)) this.#runSoon = true;
    this.#awaitedAcceptance = awaitsAcceptance(stored);
    const nextMs = this.#work.tick(nowMs, (slotMs = -Infinity) => {
      if (!this.#isDue(nowMs, slotMs, stored.inventory !== undefined || !this.#config.backup.enabled)) return undefined;
      if (!this.#runSoon) this.#repeats = 0;
      this.#startedMs = nowMs;
      this.#runSoon = false;
      return () => this.#runDoctor(stored.newest?.id);
    });
    const againMs = this.#startedMs + CAUSE_INTERVAL_MS;
    return this.#hasCause && againMs > nowMs ? Math.min(nextMs, againMs) : nextMs;
  }

  get #hasCause(): boolean {
    return findingsIn(this.#last).some(({ role }) => role === 'cause');
  }

  close(): Promise<void> {
    return this.#work.close();
  }

  #isDue(nowMs: number, slotMs: number, isListed: boolean): boolean {
    const { clock, leadership } = this.#context;
    if (leadership() === undefined) return false;
    if (this.#runSoon || (this.#hasCause && nowMs - this.#startedMs >= CAUSE_INTERVAL_MS)) return true;
    if (this.#startedMs === -Infinity) return isListed || clock.monotonicMs() - this.#openedMs >= INVENTORY_WAIT_MS;
    // The clock was set back.
    if (this.#startedMs > nowMs) return true;
    if (!isActive(leadership()) && nowMs - this.#startedMs < STANDBY_INTERVAL_MS) return false;
    return slotMs > this.#startedMs;
  }

  async #runDoctor(newestBackup: string | undefined): Promise<void> {
    const { queue, logger, metrics } = this.#context;
    const cluster = this.#config.name;
    const epoch = this.#epoch;
    const request = { cluster, newestBackup, memory: this.#state };
    this.#isRunning = true;
    const doctorRun = await queue.submit({ kind: 'doctor', request }).done;
    this.#isRunning = false;
    if (epoch !== this.#epoch) return;
    if (doctorRun instanceof WardenError) {
      if (doctorRun.code === 'interrupted') return;
      const isRepeated = this.#failure === doctorRun.message;
      logger[isRepeated ? 'debug' : 'warn'](
        { error: doctorRun },
        withRetryNote('the doctor run failed', 'the daemon will retry', doctorRun),
      );
      this.#failure = doctorRun.message;
      this.#last = undefined;
      return;
    }
    this.#log(findingsIn(this.#last), findingsIn(doctorRun));
    const known = memberGapsIn(this.#last);
    for (const gap of memberGapsIn(doctorRun).filter((each) => !known.includes(each))) logger.warn({ gap }, 'doctor: not measured');
    this.#failure = undefined;
    this.#last = doctorRun;
    if (doctorRun.unprobed?.length === 0) this.#repeats = 0;
    this.#state = doctorRun.memory;
    recordDoctorRun(metrics, cluster, doctorRun);
  }

  /** Logs each problem once when it appears, and once when it is resolved. */
  #log(before: readonly Finding[], now: readonly Finding[]): void {
    const { logger } = this.#context;
    const isIn = (list: readonly Finding[], { code, subject }: Finding): boolean =>
      list.some((other) => other.code === code && other.subject === subject);
    for (const finding of now.filter((each) => !isIn(before, each))) {
      const { code, subject, measured } = finding;
      const { verdict, title } = findingTextOf(finding);
      logger[verdict === 'bad' ? 'error' : 'warn']({ code, subject, measured }, `doctor: ${title}`);
    }
    const hasWorsened = (milder: Finding): boolean => now.some(({ code }) => isWorseForm(code, milder.code));
    for (const finding of before.filter((each) => !isIn(now, each) && !hasWorsened(each)))
      logger.info({ code: finding.code, subject: finding.subject }, `doctor: resolved: ${findingTextOf(finding).title}`);
  }
}

/** These include what the service cannot see of the etcd on its host. */
function memberGapsIn(doctorRun: DoctorRun | undefined): readonly string[] {
  return doctorRun?.checks.find(({ check }) => check === 'members')?.gaps ?? [];
}

export function findingsIn(doctorRun: DoctorRun | undefined): readonly Finding[] {
  return doctorRun?.checks.flatMap(({ findings }) => findings) ?? [];
}
