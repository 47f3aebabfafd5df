/** Takes the backups of one cluster, on schedule and on API request. */
import { uncheckedOf } from '../../backup/advisory.ts';
import type { BackupResult } from '../../backup/backup.ts';
import { isSuccess, type Shortfall } from '../../backup/shortcomings.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError, type ErrorCode } from '../../errors.ts';
import { isShortfall, lacksClientData, shortfallsOf } from '../../format/backup-warnings.ts';
import { filesGapOf, staleFilesOf } from '../../format/files-gap.ts';
import { sendHeartbeat } from '../../notify/heartbeat.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import type { PostBackupTasks } from './post-backup/tasks.ts';
import { retryDelayMs } from '../clock.ts';
import { failureAt, type ClusterContext, type JobFailure } from './context.ts';
import type { Submitted } from '../jobs/queue.ts';
import { isActive } from './leader-election.ts';
import { recordBackup, recordFailure } from './job-metrics.ts';
import { clockIsSet, decideSlot, EMPTY_SLOT_STATE, slotsOf, withoutSlot, type Decision, type SlotState, type Slots } from './slots.ts';
import type { StateFile } from '../../disk/state-file.ts';
import type { RunNote } from './run-notes.ts';

export interface ScheduleContext extends ClusterContext {
  readonly postBackupTasks: PostBackupTasks;
  readonly stateFile: StateFile<SlotState>;
  /** Saves the outcome of a backup for commands. The error is undefined after a success. Never rejects. */
  readonly saveAttempt: (error: WardenError | undefined) => Promise<void>;
  /** Never rejects. */
  readonly saveRunNote: (note: RunNote) => Promise<void>;
  /** Called when a backup finds that etcd rejects writes, so that the cluster is probed immediately. */
  readonly onNoSpace: () => void;
  /** Returns when any daemon last stored a scheduled backup, if that is known. */
  readonly lastServedMs: () => number | undefined;
}

/** Times are in Unix milliseconds. */
export interface ScheduleStatus {
  readonly maxAgeMs: number;
  readonly nextSlotMs: number | undefined;
  readonly running: { readonly slotMs: number; readonly attempt: number; readonly sinceMs: number } | undefined;
  /** A backup is running or about to start, also one that no slot has asked for. */
  readonly isBackingUp?: boolean;
  /** The backup waits for other jobs. */
  readonly isQueued?: boolean;
  readonly lastSuccessMs?: number | undefined;
  /** When any daemon last stored a scheduled backup. Known only with several daemons. */
  readonly lastServedMs?: number | undefined;
  readonly consecutiveFailures: number;
  readonly lastError: JobFailure | undefined;
  /** Set if the last backup of this process has a shortfall. */
  readonly lastShortfall?: Shortfall | undefined;
}

/** These errors persist until an operator changes something or the daemon restarts. */
const NON_RETRYABLE_CODES: ReadonlySet<ErrorCode> = new Set(['config-invalid', 'usage', 'refused', 'interrupted', 'permission-denied']);
/**
 * A backup abandons slow stores this long before the next slot, because it needs time to remove what it has uploaded.
 * For short intervals, the share of the interval applies instead.
 */
const DEADLINE_MARGIN_MS = 10_000;
const DEADLINE_MARGIN_SHARE = 0.25;
/** The timeout for slow stores if there is no next slot. */
const UNSCHEDULED_TIMEOUT_MS = 60 * 60_000;
/** On shutdown, the daemon waits this long for the heartbeat of the last backup. */
const SHUTDOWN_HEARTBEAT_TIMEOUT_MS = 3_000;
const MAX_FAILURE_TIMES = 10;
/** A shorter time in the queue is not worth a log line. */
const LONG_QUEUE_TIME_MS = 10_000;

interface ActiveBackup {
  readonly job: Submitted<'backup'>;
  /** Resolves once the result has been handled: to the error, or to undefined after a success. */
  readonly error: Promise<WardenError | undefined>;
}

interface SlotRun {
  readonly slotMs: number;
  readonly sinceMs: number;
  attempt: number;
  /** The last slot that was skipped because of this run. */
  skippedMs?: number | undefined;
}

export class BackupSchedule {
  readonly #context: ScheduleContext;
  #config: ClusterConfig;
  #slots: Slots | undefined;
  #state: SlotState = EMPTY_SLOT_STATE;
  #saving: Promise<void> = Promise.resolve();
  #active: ActiveBackup | undefined;
  /** The slot in progress, including its retries. */
  #run: SlotRun | undefined;
  /** The slot during which this daemon last yielded. */
  #yieldedRun: SlotRun | undefined;
  #running: Promise<void> | undefined;
  #heartbeat: Promise<void> = Promise.resolve();
  readonly #heartbeatTimeout = new AbortController();
  #reloaded = new AbortController();
  #lastSuccessMs: number | undefined;
  #failures = 0;
  #failureTimesMs: readonly number[] = [];
  #lastError: JobFailure | undefined;
  #lastShortfall: Shortfall | undefined;
  /** Counted apart from the failures, because they cause neither a retry nor a handover. */
  #shortfalls = 0;
  /** Since when the backup that failed last has been wanted: the first attempt of its slot, or else its failure. */
  #wantedSinceMs: number | undefined;
  /** When a job last crashed or stalled. It may have recorded its slot and filled a store before that. */
  #crashedMs = -Infinity;
  /** The record of runs knows that this daemon does not follow the schedule. */
  #isPauseNoted = false;
  /** At the last tick, the slots were this daemon's to serve. */
  #isOnDuty = false;

  constructor(config: ClusterConfig, context: ScheduleContext) {
    this.#context = context;
    this.#config = config;
    this.configure(config);
  }

  /** Loads the saved state. Call this before the first tick. */
  async open(): Promise<void> {
    const { state, problem } = await this.#context.stateFile.read();
    this.#state = state;
    if (problem !== undefined)
      this.#context.logger.warn(
        { reason: problem, error: problem },
        'cannot load the schedule state; the daemon determines from the stores which backups were taken',
      );
  }

  /** Resets the state after the stores have changed: in an empty store, no slot has been served. */
  reset(): void {
    this.#state = EMPTY_SLOT_STATE;
  }

  /** A running backup keeps its old configuration. A failed backup is retried immediately, because the reload may have fixed the cause. */
  configure(config: ClusterConfig): void {
    this.#reloaded.abort();
    this.#reloaded = new AbortController();
    const { metrics } = this.#context;
    const { schedule, maxAgeMs } = config.backup;
    const before = this.#config.backup.schedule;
    // No slot of the new schedule can have been missed yet.
    if (before.cron !== schedule.cron || before.timeZone !== schedule.timeZone) this.#state = { ...this.#state, lastDueMs: undefined };
    this.#config = config;
    this.#slots = slotsOf(schedule);
    const cluster = config.name;
    if (!config.backup.enabled) {
      this.#clearFailures();
      return;
    }
    metrics.set('etcd_warden_backup_max_age_seconds', { cluster }, maxAgeMs / 1000);
    metrics.set('etcd_warden_backup_consecutive_failures', { cluster }, this.#failures + this.#shortfalls);
    if (this.#slots !== undefined) return;
    metrics.remove('etcd_warden_backup_interval_seconds', { cluster });
    metrics.remove('etcd_warden_backup_next_timestamp_seconds', { cluster });
  }

  /** Starts a backup if a slot is due. @returns when to call this again */
  tick(nowMs: number): number {
    const { postBackupTasks, leadership, random, stopping } = this.#context;
    if (this.#isFailureSuperseded(nowMs) || this.#isShortfallSuperseded()) this.#forgetFailure();
    if (this.#slots === undefined && this.#config.backup.stores.length > 0) this.#notePause(nowMs);
    if (this.#slots === undefined || postBackupTasks.inventoryDue || stopping.aborted) return Infinity;
    this.#isOnDuty = isActive(leadership());
    const { schedule, catchUpMs } = this.#config.backup;
    const before = this.#state;
    const decision = decideSlot(this.#slots, before, {
      nowMs,
      running: this.#run !== undefined,
      standby: !this.#isOnDuty,
      newestBackupMs: postBackupTasks.stored.newest?.timeMs,
      catchUpMs,
      jitterMs: schedule.jitterMs,
      random,
    });
    this.#state = decision.state;
    this.#recordMetrics(decision, this.#slots, nowMs);
    if (decision.skipped > 0 && this.#run !== undefined) this.#run.skippedMs = decision.state.lastDueMs;
    const isLeftToOthers = decision.standbySlots > 0 && leadership() !== undefined;
    if (isLeftToOthers) this.#notePause(decision.state.lastDueMs ?? nowMs);
    if (decision.start !== undefined) this.#startSlot(decision.start);
    else if (this.#run === undefined && before.handled !== decision.state.handled) this.#save();
    return decision.wakeAtMs;
  }

  /** Starts a backup, or joins the one that is already queued or running. */
  backupNow(): { joined: boolean; job: Submitted<'backup'> } {
    if (this.#active !== undefined) return { joined: true, job: this.#active.job };
    const { job, error } = this.#submitBackup(undefined);
    void error.then(() => this.#context.postBackupTasks.start());
    return { joined: false, job };
  }

  /** Like `backupNow`, but waits for the backup. */
  async runNow(): Promise<void> {
    this.backupNow();
    await this.#active?.error;
  }

  /** The slot in progress keeps its retries, because the successor may fail too, or find the slot too old. */
  onYield(): void {
    this.#yieldedRun = this.#run;
  }

  get hasFailed(): boolean {
    return this.#lastError !== undefined;
  }

  /** Whether a backup is running, or is waiting for its jitter or its retry. */
  get isBusy(): boolean {
    const isPending = this.#slots !== undefined && this.#state.pending !== undefined;
    return this.#active !== undefined || this.#run !== undefined || isPending;
  }

  /** When a backup was last due. Undefined without a schedule. */
  get lastSlotMs(): number | undefined {
    return this.#slots === undefined ? undefined : this.#state.lastDueMs;
  }

  get lastSuccessMs(): number | undefined {
    return this.#lastSuccessMs;
  }

  /** When the latest consecutive attempts failed, oldest first. */
  get failureTimesMs(): readonly number[] {
    return this.#failureTimesMs;
  }

  status(): ScheduleStatus {
    const nowMs = this.#context.clock.now();
    return {
      maxAgeMs: this.#config.backup.maxAgeMs,
      nextSlotMs: clockIsSet(nowMs) ? this.#slots?.next(nowMs) : undefined,
      running: this.#run && { slotMs: this.#run.slotMs, attempt: this.#run.attempt, sinceMs: this.#run.sinceMs },
      isBackingUp: this.isBusy,
      isQueued: this.#active !== undefined && this.#context.queue.get(this.#active.job.id)?.state === 'queued',
      lastSuccessMs: this.#lastSuccessMs,
      lastServedMs: this.#context.lastServedMs(),
      consecutiveFailures: this.#failures,
      lastError: this.#lastError,
      lastShortfall: this.#lastShortfall,
    };
  }

  /** Waits for the running backup. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#active?.error, this.#running]);
    if (this.#isOnDuty && this.#slots !== undefined) this.#saveRunNote({ kind: 'stop', sinceMs: this.#context.clock.now() });
    const timer = setTimeout(() => this.#heartbeatTimeout.abort(), SHUTDOWN_HEARTBEAT_TIMEOUT_MS);
    await this.#heartbeat;
    clearTimeout(timer);
    await this.#saving;
  }

  #recordMetrics({ missed, skipped, standbySlots, start, caughtUp }: Decision, slots: Slots, nowMs: number): void {
    const { logger, metrics } = this.#context;
    const cluster = this.#config.name;
    const started = start === undefined ? 0 : 1;
    const counts = { missed, skipped, standby: standbySlots, caught_up: caughtUp ? started : 0, started: caughtUp ? 0 : started };
    for (const [outcome, count] of Object.entries(counts))
      if (count > 0) metrics.add('etcd_warden_backup_slots_total', { cluster, outcome }, count);
    if (missed > 0) logger.warn({ slots: missed }, 'scheduled backups were missed');
    if (skipped > 0) logger.warn({}, LOG_MESSAGES.backupSkipped);
    const next = slots.next(nowMs);
    if (next === undefined) return;
    metrics.set('etcd_warden_backup_next_timestamp_seconds', { cluster }, next / 1000);
    const afterNext = slots.next(next);
    if (afterNext !== undefined) metrics.set('etcd_warden_backup_interval_seconds', { cluster }, (afterNext - next) / 1000);
  }

  #startSlot(slotMs: number): void {
    const { postBackupTasks, clock, logger, stopping, wake } = this.#context;
    const run: SlotRun = { slotMs, attempt: 1, sinceMs: clock.now() };
    this.#run = run;
    this.#isPauseNoted = false;
    this.#running = this.#runSlot(run)
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error during a scheduled backup'))
      .finally(() => {
        this.#run = undefined;
        // The daemon was stopped during the backup, and will take it after the restart.
        if (stopping.aborted && !this.#isServed(slotMs) && this.#slots !== undefined)
          this.#state = withoutSlot(this.#state, this.#slots, run.skippedMs ?? slotMs);
        if (run.skippedMs !== undefined && this.#mustMakeUp(run.skippedMs)) this.#startSlot(run.skippedMs);
        this.#save();
        postBackupTasks.start();
        wake();
      });
  }

  /** A slot is skipped in favor of the running backup. If that fails, the slot gets its own attempts after all. */
  #mustMakeUp(skippedMs: number): boolean {
    const { leadership, stopping } = this.#context;
    const isOnDuty = !stopping.aborted && this.#config.backup.enabled && this.#slots !== undefined && isActive(leadership());
    return isOnDuty && this.hasFailed && !this.#isServed(skippedMs);
  }

  /** Takes the backup for a slot, and retries failed attempts until the next slot. */
  async #runSlot(run: SlotRun): Promise<void> {
    const { clock, leadership, logger, random, stopping } = this.#context;
    const slot = new Date(run.slotMs).toISOString();
    logger.info({ slot }, 'starting the backup that is due');
    for (;;) {
      // Join a backup that is already queued or running, such as one that the API started.
      const backup = this.#active ?? this.#submitBackup(run.slotMs);
      const error = await backup.error;
      const { retries, retryDelayMs: firstMs } = this.#config.backup;
      if (error === undefined || stopping.aborted || NON_RETRYABLE_CODES.has(error.code)) return;
      if (run.skippedMs !== undefined) return;
      if (run.attempt > retries) {
        logger.error({ slot, attempts: run.attempt, error }, 'no scheduled backup was taken: all attempts failed');
        return;
      }
      const delayMs = retryDelayMs(firstMs, run.attempt, random);
      const nextMs = this.#slots?.next(run.slotMs) ?? Infinity;
      if (clock.now() + delayMs >= nextMs) {
        logger.warn({ slot, error }, 'not retrying the failed backup, because the next scheduled backup comes first');
        return;
      }
      logger.info({ attempt: run.attempt + 1, inMs: delayMs }, 'the daemon will retry the backup');
      await clock.sleep(delayMs, AbortSignal.any([stopping, this.#reloaded.signal]));
      // In the meantime, another daemon may have been elected, or the API may have started a backup.
      const isResponsible = isActive(leadership()) || this.#yieldedRun === run;
      const isServed = this.#isServed(run.slotMs) || this.#isServedByAnyDaemonSince(run.sinceMs);
      if (stopping.aborted || !this.#config.backup.enabled || !isResponsible || isServed) return;
      run.attempt += 1;
    }
  }

  /** A backup dated in the future comes from a wrong clock, so it does not count. */
  #isServed(slotMs: number): boolean {
    const { postBackupTasks, clock } = this.#context;
    const newestMs = postBackupTasks.stored.newest?.timeMs;
    return newestMs !== undefined && newestMs >= slotMs && newestMs <= clock.now();
  }

  /** Queues the job that calls `backUp` in a child process. It backs up a new generation too, because no operator can be prompted. */
  #submitBackup(slotMs: number | undefined): ActiveBackup {
    const { clock, queue, postBackupTasks } = this.#context;
    const { slowStores } = postBackupTasks;
    const { name, backup } = this.#config;
    const fromMs = slotMs ?? clock.now();
    const nextMs = this.#slots?.next(fromMs) ?? fromMs + UNSCHEDULED_TIMEOUT_MS;
    const marginMs = Math.min(DEADLINE_MARGIN_MS, (nextMs - fromMs) * DEADLINE_MARGIN_SHARE);
    const sinceMs = clock.now();
    const slot = slotMs === undefined ? undefined : new Date(slotMs).toISOString();
    const job = queue.submit({
      kind: 'backup',
      request: {
        cluster: name,
        label: backup.label,
        acceptCluster: false,
        onNewGeneration: 'open',
        slot,
        deadline: new Date(nextMs - marginMs).toISOString(),
        ...(slowStores.length > 0 && { slowStores }),
      },
    });
    const error = job.done.then((result) => {
      this.#active = undefined;
      if (result instanceof WardenError) {
        const { code } = result;
        if (isLostJob(code)) this.#saveRunNote({ kind: 'lost-job', slot, sinceMs, endedMs: clock.now(), code });
        this.#handleFailure(result);
        return result;
      }
      this.#handleSuccess(result);
      return undefined;
    });
    this.#active = { job, error };
    if (queue.get(job.id)?.state === 'queued') void this.#logLongQueueTime(job.id);
    return this.#active;
  }

  async #logLongQueueTime(jobId: string): Promise<void> {
    const { clock, logger, queue, stopping } = this.#context;
    await clock.sleep(LONG_QUEUE_TIME_MS, stopping);
    const job = queue.get(jobId);
    if (job?.state === 'queued') logger.info({ reason: job.progress?.message }, 'the backup waits in the queue');
  }

  #isServedByAnyDaemonSince(sinceMs: number): boolean {
    const servedMs = this.#context.lastServedMs();
    return servedMs !== undefined && servedMs > Math.max(sinceMs, this.#crashedMs);
  }

  #isFailureSuperseded(nowMs: number): boolean {
    const { leadership, postBackupTasks } = this.#context;
    const sinceMs = this.#wantedSinceMs;
    // A running job records its slot before it ends, and may still fail.
    if (sinceMs === undefined || this.#active !== undefined) return false;
    if (this.#isServedByAnyDaemonSince(sinceMs)) return true;
    // An operator may have taken a backup in the stores, which says nothing about the active daemon.
    if (isActive(leadership())) return false;
    const { inventory, newestComplete } = postBackupTasks.stored;
    // One copy is enough, because the active daemon cannot fill a directory on this host.
    const newestMs = (inventory?.newestVerified ?? newestComplete)?.timeMs;
    return newestMs !== undefined && newestMs > Math.max(sinceMs, this.#crashedMs) && newestMs <= nowMs;
  }

  /** Whether an operator or another daemon has taken a backup without a shortfall since. */
  #isShortfallSuperseded(): boolean {
    const { newest } = this.#context.postBackupTasks.stored;
    if (this.#lastShortfall === undefined || this.hasFailed || newest === undefined) return false;
    return newest.id > this.#lastShortfall.id && newest.shortfalls === undefined;
  }

  #forgetFailure(): void {
    const { metrics, postBackupTasks } = this.#context;
    this.#clearFailures();
    this.#saveAttempt(undefined);
    metrics.set('etcd_warden_backup_consecutive_failures', { cluster: this.#config.name }, 0);
    postBackupTasks.start();
  }

  #clearFailures(): void {
    this.#failures = 0;
    this.#shortfalls = 0;
    this.#lastShortfall = undefined;
    this.#failureTimesMs = [];
    this.#lastError = undefined;
    this.#wantedSinceMs = undefined;
  }

  #handleFailure(error: WardenError): void {
    const { postBackupTasks, clock, logger, metrics, onNoSpace } = this.#context;
    if (error.code === 'no-space') onNoSpace();
    if (error.code === 'interrupted') {
      logger.warn({ error }, LOG_MESSAGES.backupStopped);
      return;
    }
    this.#saveAttempt(error);
    if (isLostJob(error.code)) {
      this.#crashedMs = clock.now();
      postBackupTasks.requireSweep();
    }
    // Maintenance may hold the lock for minutes, which should not raise an alert. If the lock is never released, the
    // backup age raises one.
    const isPostponed = error.code === 'locked';
    if (!isPostponed) {
      this.#failures += 1;
      this.#failureTimesMs = [...this.#failureTimesMs, clock.now()].slice(-MAX_FAILURE_TIMES);
    }
    this.#lastError = failureAt(clock.now(), error);
    this.#wantedSinceMs = this.#run?.sinceMs ?? clock.now();
    recordFailure(metrics, this.#config.name, error, this.#failures + this.#shortfalls);
    if (isPostponed) logger.warn({ error }, 'the backup was not taken, because another process holds the lock');
    else logger.error({ error, failures: this.#failures }, 'the backup failed');
  }

  #handleSuccess(result: BackupResult): void {
    const { postBackupTasks, clock, logger, metrics, onNoSpace } = this.#context;
    const { id, revision, plainBytes, storedBytes, suspect, kubernetes, outcome, durationMs, warnings } = result;
    const reasons = outcome === 'skipped' ? [] : shortfallsOf(result);
    const earlierShortfalls = this.#shortfalls;
    this.#clearFailures();
    if (reasons.length > 0) {
      this.#shortfalls = earlierShortfalls + 1;
      this.#lastShortfall = { id, reasons, ...(lacksClientData(warnings) && { lacksData: true }) };
    }
    this.#lastSuccessMs = clock.now();
    this.#saveAttempt(undefined);
    recordBackup(metrics, this.#config.name, result, this.#shortfalls);
    if (warnings.some(({ code }) => code === 'nospace-armed')) onNoSpace();
    if (outcome === 'skipped') {
      logger.info({}, 'another daemon has already taken this scheduled backup');
      postBackupTasks.requireInventory();
      return;
    }
    postBackupTasks.backupTaken(result, {
      id,
      timeMs: clock.now() - durationMs,
      revision,
      plainBytes,
      storedBytes,
      suspect,
      kubernetes,
      ...(reasons.length > 0 && { shortfalls: warnings.filter(isShortfall) }),
      ...filesGapOf(warnings),
      ...staleFilesOf(warnings),
      ...uncheckedOf(warnings),
    });
    if (isSuccess(result)) this.#heartbeat = this.#sendHeartbeat();
    this.#reportBackup(result);
  }

  #reportBackup(result: BackupResult): void {
    const { logger, metrics } = this.#context;
    const { id, revision, plainBytes, storedBytes, suspect, outcome, durationMs, member, role } = result;
    if (result.disagreement !== undefined)
      logger.error({ id, ...result.disagreement }, 'cluster members have different data: one of them is corrupt');
    if (suspect !== undefined) logger.error({ id, reason: suspect }, 'the backup is suspect');
    if (result.newGeneration !== undefined) {
      const { lineage, reason, accepted } = result.newGeneration;
      if (accepted) logger.info({ id, lineage, reason }, 'the backup starts a new generation, as announced by a restore');
      else
        logger.error(
          { id, lineage, reason },
          'the backup starts a new generation: the cluster has lost its data, was rolled back, or is a different one; `etcd-warden doctor` shows how to go back. No old backups are pruned until you do that, or run `etcd-warden accept-cluster`',
        );
    }
    const missing = result.stores
      .filter((store) => store.outcome === 'failed')
      .map(({ store, error }) => ({ store, code: error?.code, message: error?.message }));
    for (const { store } of missing.filter(({ code }) => code === 'store-slow')) {
      metrics.add('etcd_warden_backup_stores_deferred_total', { cluster: this.#config.name, store });
      logger.warn({ id, store }, 'the backup did not wait for a slow store; it will be copied there later');
    }
    const fields = { id, revision, bytes: plainBytes, storedBytes, durationMs, member, role };
    const shortfalls = shortfallsOf(result);
    if (outcome === 'partial') logger.warn({ ...fields, missing }, 'backup partial: some stores do not have it');
    if (shortfalls.length > 0) logger.error({ ...fields, shortfalls }, 'the backup is stored, but falls short of its configuration');
    else if (outcome === 'complete') logger.info(fields, 'backup complete');
  }

  async #sendHeartbeat(): Promise<void> {
    const { heartbeatUrl } = this.#config.backup;
    if (heartbeatUrl === undefined) return;
    const { failingHeartbeatPeers, logger, metrics } = this.#context;
    const failing = failingHeartbeatPeers?.() ?? [];
    if (failing.length > 0) {
      logger.warn({ failing }, 'no heartbeat is sent, because another cluster with this URL has failed, or is overdue');
      return;
    }
    const error = await sendHeartbeat(heartbeatUrl, this.#heartbeatTimeout.signal);
    metrics.add('etcd_warden_messages_total', { receiver: 'heartbeat', outcome: error === undefined ? 'ok' : 'failed' });
    if (error !== undefined) logger.warn({ error }, 'the heartbeat after the backup failed');
  }

  /** Without this note, the report would count the slots until the next run as missed. */
  #notePause(sinceMs: number): void {
    if (this.#isPauseNoted || !clockIsSet(sinceMs)) return;
    this.#isPauseNoted = true;
    this.#saveRunNote({ kind: 'pause', sinceMs });
  }

  #saveRunNote(note: RunNote): void {
    this.#saving = this.#saving.then(() => this.#context.saveRunNote(note));
  }

  #saveAttempt(failure: WardenError | undefined): void {
    this.#saving = this.#saving.then(() => this.#context.saveAttempt(failure));
  }

  /** Saves the state without the slot of the running backup, so that the daemon retakes this backup after a crash. */
  #save(): void {
    const { logger, stateFile } = this.#context;
    const state =
      this.#run === undefined || this.#slots === undefined ? this.#state : withoutSlot(this.#state, this.#slots, this.#run.slotMs);
    this.#saving = this.#saving
      .then(() => stateFile.write(state))
      .catch((error: unknown) =>
        logger.warn({ error: asError(error) }, 'cannot save the schedule state; after a restart, the daemon will read the stores instead'),
      );
  }
}

function isLostJob(code: ErrorCode): boolean {
  return code === 'job-crashed' || code === 'job-stalled';
}
