/**
 * Decides when the daemon requests a maintenance round: at the scheduled slots, when a threshold is crossed, when etcd
 * has run out of space, and when the reasons for the last refusal may no longer apply. The planner in the job probes
 * the cluster again and decides what to do.
 */
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError, withRetryNote } from '../../errors.ts';
import type { QuotaWarning, Rule } from '../../maintenance/planner/types.ts';
import type { RoundResult } from '../../maintenance/types.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { retryDelayMs } from '../clock.ts';
import { failureAt, type ClusterContext, type JobFailure } from './context.ts';
import { isActive } from './leader-election.ts';
import { recordRound, recordRoundError, summaryOf, type RoundSummary, REFUSAL_METRICS } from './job-metrics.ts';
import { NoticeLog } from './cut-schedule.ts';
import { clockIsSet, slotsOf, type Slots } from './slots.ts';
import type { ClusterSignals } from './observer.ts';

interface MaintenanceContext extends ClusterContext {
  /** For how long each voter has been cut off from its peers, by member ID. */
  readonly partitionedMs?: () => Readonly<Record<string, number>>;
}

type Cause = 'schedule' | 'threshold' | 'no-space' | 'again' | 'retry';

/** Times are in Unix milliseconds. */
export interface MaintenanceStatus {
  readonly enabled: boolean;
  /** Undefined until the daemon has probed the members. */
  readonly signals: ClusterSignals | undefined;
  readonly running:
    | { readonly sinceMs: number; readonly cause: string; readonly step: string | undefined; readonly subject: string | undefined }
    | undefined;
  /** Describes a defragmentation that takes much longer than predicted. */
  readonly overdue?: string | undefined;
  /** The next round starts no later than this. If undefined, it starts when a threshold is crossed. */
  readonly nextMs: number | undefined;
  readonly last: (RoundSummary & { readonly atMs: number; readonly cause: string }) | undefined;
  /** Set if the last round failed before it had a plan. */
  readonly error: JobFailure | undefined;
  /** Undefined if no round has run recently. */
  readonly quotaWarnings?: readonly QuotaWarning[] | undefined;
}

/** Without an election, two daemons may start a round together. The jitter lets one of them go first. */
const NOT_ELECTED_JITTER_MS = 5_000;
/** While the NOSPACE alarm is active, the cluster accepts no writes, so the daemon retries often. */
const NO_SPACE_INTERVAL_MS = 60_000;
/** A round under NOSPACE waits for the cluster lock itself. If it gives up, the next one follows at once. */
const NO_SPACE_LOCK_RETRY_MS = 1_000;
/** Rate-limits the backup that NOSPACE recovery waits for, which may fail repeatedly. */
const RECOVERY_BACKUP_INTERVAL_MS = 5 * 60_000;
/** The time that the planner returns may already have passed when the result arrives. */
const MIN_REPLAN_DELAY_MS = 10_000;
const INITIAL_RETRY_DELAY_MS = 30_000;
const MAX_RETRY_DELAY_MS = 10 * 60_000;
/** These refusals clear when other work finishes. The planner cannot predict when, so the daemon retries. */
const RETRIED_RULES: ReadonlySet<Rule> = new Set<Rule>([
  'lock-elsewhere',
  'foreign-snapshot',
  'foreign-hash',
  'defrag-inflight',
  'compacting',
  'no-quorum',
  'leader-unclear',
  'member-slow',
  'member-lagging',
  'revisions-differ',
  'learner-catching-up',
  'raft-snapshot',
]);

export class MaintenanceSchedule {
  readonly notices: NoticeLog;
  readonly #context: MaintenanceContext;
  /** Called after a round, to probe the members again. */
  readonly #onRoundEnd: () => void;
  /** Takes a backup now. Resolves when it has finished, whatever the result. */
  readonly #takeBackup: () => Promise<unknown>;
  #config: ClusterConfig;
  #slots: Slots | undefined;
  /** Infinity until the first tick, so that no slot is due at the start. */
  #slotMs = Infinity;
  #signals: ClusterSignals | undefined;
  /** The reasons for which the daemon has already requested a round. */
  #handled: ReadonlySet<string> = new Set();
  /** When the planner wants to run again. */
  #replanMs = Infinity;
  /** This time and the next four are on the monotonic clock. */
  #retryMs = Infinity;
  #endedMs = -Infinity;
  #backupMs = -Infinity;
  #leaderMovedMs: number | undefined;
  #pending: { readonly cause: Cause; readonly startMs: number } | undefined;
  #run: { readonly job: string; readonly sinceMs: number; readonly cause: Cause; readonly done: Promise<void> } | undefined;
  /** Consecutive rounds that did not succeed for a transient reason. */
  #attempts = 0;
  #last: MaintenanceStatus['last'];
  #error: JobFailure | undefined;

  constructor(config: ClusterConfig, context: MaintenanceContext, onRoundEnd: () => void, takeBackup: () => Promise<unknown>) {
    this.notices = new NoticeLog(context);
    this.#context = context;
    this.#onRoundEnd = onRoundEnd;
    this.#takeBackup = takeBackup;
    this.#config = config;
    this.#slots = slotsOf(config.maintenance.schedule);
  }

  configure(config: ClusterConfig): void {
    const isSame = JSON.stringify(config.maintenance) === JSON.stringify(this.#config.maintenance);
    this.#config = config;
    if (isSame) return;
    this.#slots = slotsOf(config.maintenance.schedule);
    this.#slotMs = Infinity;
    // The planner may decide differently with the new settings.
    this.#handled = new Set();
    this.#replanMs = Infinity;
    this.#context.metrics.remove('etcd_warden_maintenance_next_timestamp_seconds', { cluster: config.name });
  }

  /** Called after each probe of the cluster. */
  onSignals(signals: ClusterSignals): void {
    const { logger, wake } = this.#context;
    const before = this.#signals;
    if (signals.corrupt && before?.corrupt !== true)
      logger.error(
        {},
        'the CORRUPT alarm is active: members have different data; maintenance is suspended until an operator has repaired the cluster',
      );
    if (signals.noSpace && before?.noSpace !== true) logger.error({}, 'the NOSPACE alarm is active: etcd accepts no writes');
    if (!signals.noSpace && before?.noSpace === true) logger.info({}, 'the NOSPACE alarm has cleared');
    this.#signals = signals;
    // A reason that disappears and comes back needs a new round.
    const reasons = reasonsIn(signals);
    this.#handled = new Set([...this.#handled].filter((reason) => reasons.has(reason)));
    if (this.#hasNewReason()) wake();
  }

  /** Starts a round if one is due. @returns when to call this again */
  tick(nowMs: number): number {
    const { clock, leadership, random, stopping } = this.#context;
    const isSlotDue = nowMs >= this.#slotMs;
    this.#slotMs = this.#slots?.next(nowMs) ?? Infinity;
    this.#recordMetrics();
    if (stopping.aborted || !this.#config.maintenance.enabled) return Infinity;
    if (!isActive(leadership())) {
      // If this daemon is elected later, it starts with a round for all signals at that time.
      this.#handled = new Set();
      this.#pending = undefined;
      return this.#slotMs;
    }
    if (this.#run !== undefined) return this.#slotMs;
    const monotonicMs = clock.monotonicMs();
    const isElected = leadership()?.role === 'leader';
    const cause = this.#due(nowMs, monotonicMs, isSlotDue);
    if (cause !== undefined && this.#pending === undefined) {
      const delayMs = isElected || !this.#config.coordinate ? 0 : random() * NOT_ELECTED_JITTER_MS;
      this.#pending = { cause, startMs: monotonicMs + delayMs };
    }
    if (this.#pending !== undefined && monotonicMs >= this.#pending.startMs) {
      this.#start(this.#pending.cause, isElected);
      return this.#slotMs;
    }
    const isWaiting = this.#signals?.noSpace === true && this.#pending === undefined;
    const noSpaceMs = isWaiting ? this.#endedMs + NO_SPACE_INTERVAL_MS : Infinity;
    const nextMs = Math.min(this.#pending?.startMs ?? Infinity, this.#retryMs, noSpaceMs);
    return Math.min(this.#slotMs, this.#replanMs, nowMs + nextMs - monotonicMs);
  }

  /** Runs a round as if a slot were due. Without a schedule, it takes a crossed threshold or NOSPACE. */
  async runNow(): Promise<void> {
    const { clock, stopping } = this.#context;
    if (stopping.aborted || !this.#config.maintenance.enabled) return;
    const hasSchedule = this.#slots !== undefined;
    const cause = this.awaitsBackup ? 'again' : this.#due(clock.now(), clock.monotonicMs(), hasSchedule);
    if (cause !== undefined) this.#start(cause, false);
    await this.#run?.done;
  }

  /** Whether the last round was a NOSPACE recovery that needs a new backup to continue. */
  get awaitsBackup(): boolean {
    return this.#last?.refusals.some(({ rule }) => rule === 'not-saved') === true;
  }

  status(): MaintenanceStatus {
    const { enabled } = this.#config.maintenance;
    const run = this.#run;
    const progress = this.#progress();
    const nextMs = Math.min(this.#slotMs, this.#replanMs);
    return {
      enabled,
      signals: this.#signals,
      running: run && { sinceMs: run.sinceMs, cause: run.cause, step: progress?.step, subject: progress?.subject },
      overdue: progress?.overdue === true ? progress.message : undefined,
      nextMs: enabled && Number.isFinite(nextMs) ? nextMs : undefined,
      last: this.#last,
      error: this.#error,
      quotaWarnings: this.notices.quotaWarnings,
    };
  }

  /** When a round last transferred leadership, on the monotonic clock. */
  get leaderMovedMs(): number | undefined {
    return this.#leaderMovedMs;
  }

  async close(): Promise<void> {
    await this.#run?.done;
  }

  #hasNewReason(): boolean {
    return this.#signals !== undefined && [...reasonsIn(this.#signals)].some((reason) => !this.#handled.has(reason));
  }

  #due(nowMs: number, monotonicMs: number, isSlotDue: boolean): Cause | undefined {
    const isNew = this.#hasNewReason();
    if (this.#signals?.noSpace === true && (isNew || monotonicMs - this.#endedMs >= NO_SPACE_INTERVAL_MS)) return 'no-space';
    // Without the time of day, the planner knows neither the maintenance window nor the age of past work.
    if (!clockIsSet(nowMs)) return undefined;
    if (isNew) return 'threshold';
    if (isSlotDue) return 'schedule';
    if (nowMs >= this.#replanMs) return 'again';
    return monotonicMs >= this.#retryMs ? 'retry' : undefined;
  }

  #start(cause: Cause, elected: boolean): void {
    const { queue, clock, logger, stopping, wake } = this.#context;
    const signals = this.#signals;
    this.#pending = undefined;
    this.#replanMs = Infinity;
    this.#retryMs = Infinity;
    if (signals !== undefined) this.#handled = reasonsIn(signals);
    logger[cause === 'schedule' ? 'debug' : 'info']({ cause, crossed: signals?.crossed ?? [] }, 'maintenance started');
    const request = {
      cluster: this.#config.name,
      work: { kind: 'routine' },
      elected,
      ...signals?.outOfRoom,
      partitionedMs: this.#context.partitionedMs?.(),
    } as const;
    const onStep = (step: string): void => {
      if (step === 'move-leader') this.#leaderMovedMs = clock.monotonicMs();
    };
    const urgent = signals?.noSpace === true || signals?.outOfRoom !== undefined;
    const submitted = queue.submit({ kind: 'maintain', request }, { urgent, onStep });
    const done = submitted.done
      .then((round) => {
        if (round instanceof WardenError) this.#handleError(round);
        else this.#handleRound(round, cause);
      })
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error during maintenance'))
      .finally(() => {
        this.#run = undefined;
        this.#endedMs = clock.monotonicMs();
        this.#recordMetrics();
        if (stopping.aborted) return;
        this.#onRoundEnd();
        wake();
      });
    this.#run = { job: submitted.id, sinceMs: clock.now(), cause, done };
    this.#recordMetrics();
  }

  #handleRound(result: RoundResult, cause: Cause): void {
    const round = summaryOf(result);
    this.notices.reportFullRound(result);
    const { clock, logger, metrics } = this.#context;
    const nowMs = clock.now();
    const before = this.#last;
    recordRound(metrics, this.#config.name, round, nowMs, before?.refusals ?? []);
    this.#last = { ...round, atMs: nowMs, cause };
    this.#error = undefined;
    const { outcome, actions, failure, refusals, againMs } = round;
    if (againMs !== undefined) this.#replanMs = Math.max(againMs, nowMs + MIN_REPLAN_DELAY_MS);
    const isTransient = outcome === 'refused' && refusals.some(({ rule }) => RETRIED_RULES.has(rule));
    this.#attempts = isTransient ? this.#attempts + 1 : 0;
    // After a failed round, the planner determines how long to back off, so run it again soon.
    if (isTransient || outcome === 'failed') this.#retryLater(Math.max(1, this.#attempts));
    if (this.awaitsBackup) this.#backUpForRecovery();
    const fields = {
      outcome,
      ...(actions.length > 0 ? { actions: actions.map(({ action, member, tookMs }) => ({ action, member, tookMs })) } : {}),
      ...(refusals.length > 0 ? { refusals: refusals.map(({ rule, member, message }) => ({ rule, member, message })) } : {}),
    };
    const isRepeated = before?.outcome === outcome && rulesIn(before) === rulesIn(round);
    if (outcome === 'failed')
      logger.error({ ...fields, error: failure }, 'maintenance stopped after an unexpected result; a later round will retry');
    else if (outcome === 'refused' && !isRepeated) logger.warn(fields, LOG_MESSAGES.maintenanceRefused);
    else logger[actions.length > 0 ? 'info' : 'debug'](fields, 'maintenance finished');
  }

  /** Without this backup, NOSPACE recovery does not pause a member while another member is down. */
  #backUpForRecovery(): void {
    const { clock, logger, wake } = this.#context;
    const { enabled, stores } = this.#config.backup;
    if (clock.monotonicMs() - this.#backupMs < RECOVERY_BACKUP_INTERVAL_MS || !enabled || stores.length === 0) return;
    this.#backupMs = clock.monotonicMs();
    logger.info({}, 'NOSPACE recovery needs a backup, which is starting now');
    void this.#takeBackup().then(() => {
      // A round that is already waiting for the backup to finish will find it.
      if (this.#run === undefined) this.#replanMs = 0;
      wake();
    });
  }

  /** Scheduled rounds recur anyway, but a round for a crossed threshold must not wait that long. */
  #retryLater(attempt: number): void {
    const { clock, random } = this.#context;
    if (this.#signals === undefined || reasonsIn(this.#signals).size === 0) return;
    this.#retryMs = clock.monotonicMs() + Math.min(MAX_RETRY_DELAY_MS, retryDelayMs(INITIAL_RETRY_DELAY_MS, attempt, random));
  }

  #handleError(error: WardenError): void {
    const { clock, logger, metrics } = this.#context;
    if (error.code === 'interrupted') {
      // Either the daemon is stopping, or an operator stopped only this job.
      this.#retryLater(1);
      return;
    }
    recordRoundError(metrics, this.#config.name, error);
    const isRepeated = this.#error?.code === error.code && this.#error.message === error.message;
    this.#error = failureAt(clock.now(), error);
    this.#attempts += 1;
    const isRecoveryLockedOut = error.code === 'locked' && this.#signals?.noSpace === true;
    if (isRecoveryLockedOut) this.#retryMs = clock.monotonicMs() + NO_SPACE_LOCK_RETRY_MS;
    else this.#retryLater(this.#attempts);
    logger[isRepeated ? 'debug' : 'warn']({ error }, withRetryNote('maintenance failed', 'the next round will retry', error));
  }

  #progress() {
    return this.#run && this.#context.queue.get(this.#run.job)?.progress;
  }

  #recordMetrics(): void {
    const { metrics } = this.#context;
    const { name: cluster, maintenance } = this.#config;
    metrics.set('etcd_warden_maintenance_running', { cluster }, this.#run === undefined ? 0 : 1);
    metrics.set('etcd_warden_defrag_overdue', { cluster }, this.#progress()?.overdue === true ? 1 : 0);
    if (!maintenance.enabled) metrics.forgetCluster(cluster, REFUSAL_METRICS);
    if (maintenance.enabled && Number.isFinite(this.#slotMs))
      metrics.set('etcd_warden_maintenance_next_timestamp_seconds', { cluster }, this.#slotMs / 1000);
  }
}

/** Includes the reachable members, because the return of a member may make maintenance possible. */
function reasonsIn({ noSpace, crossed, outOfRoom, reachable }: ClusterSignals): ReadonlySet<string> {
  const reasons = [...(noSpace ? ['no-space'] : []), ...(outOfRoom ? ['out-of-room'] : []), ...crossed];
  return new Set(reasons.length === 0 ? [] : [...reasons, ...reachable.map((member) => `up ${member}`)]);
}

function rulesIn({ refusals }: RoundSummary): string {
  return JSON.stringify(refusals.map(({ rule, member }) => [rule, member]));
}
