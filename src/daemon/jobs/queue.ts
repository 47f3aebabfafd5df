/**
 * Decides when each background job runs.
 *
 * Backups, maintenance and proofs lock their cluster in etcd, so they never run concurrently on one cluster. If several
 * are waiting, the backup starts first, because a late backup is worse than late maintenance. The exception is urgent
 * NOSPACE recovery of a cluster that accepts no writes.
 */
import { randomUUID } from 'node:crypto';
import type { ProgressEvent } from '../../context.ts';
import { WardenError, asError, type ErrorCode } from '../../errors.ts';
import { codeLabel, type Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';
import { maximum } from '../../util/values.ts';
import { JOBS, type JobRequest, type JobResult, type Lane, type JobKind } from './registry.ts';

export type Outcome = { readonly ok: true; readonly result: unknown } | { readonly ok: false; readonly error: WardenError };

export interface JobView {
  readonly id: string;
  readonly kind: JobKind;
  readonly cluster: string;
  readonly state: 'queued' | 'running' | 'done' | 'failed';
  readonly queuedAtMs: number;
  readonly startedAtMs: number | undefined;
  readonly endedAtMs: number | undefined;
  readonly progress: ProgressEvent | undefined;
  readonly outcome: Outcome | undefined;
}

export interface Submitted<V extends JobKind = JobKind> {
  readonly id: string;
  /** The job's result or error. Never rejects. */
  readonly done: Promise<JobResult<V> | WardenError>;
}

export type JobExecutor = (
  job: JobRequest,
  hooks: {
    signal: AbortSignal;
    yieldSignal: AbortSignal;
    progress: (event: ProgressEvent) => void;
    alive: () => void;
    stuck: () => void;
  },
) => Promise<unknown>;

const JOB_HISTORY_SIZE = 100;
/** How many clusters may run a round concurrently. A round may wait a long time for a member that does not come back. */
const MAINTENANCE_SLOTS = 2;
/** How many clusters may compact ahead of their quota concurrently. Each needs a process for a few seconds. */
const CUT_SLOTS = 4;
/** Doctor runs share a process (executor.ts). Each takes seconds, and there may be hundreds of clusters, each due every 15 minutes. */
const DOCTOR_SLOTS = 4;
/** An urgent round is retried every minute. Without this limit, the backup might never start. */
const MAX_OVERTAKES = 2;
/** A job that takes longer is probably waiting for a store. The next job in its lane may then start alongside it. */
const SLOW_JOB_THRESHOLD_MS: Readonly<Partial<Record<Lane, number>>> = { light: 10_000, doctor: 60_000, copy: 5 * 60_000 };
/** Limits the slow jobs per lane, because each one is a process. */
const MAX_SLOW_JOBS = 3;

/** A daemon that is stopping does not wait for these jobs: they are read-only or never finish. */
const STOPPED_IMMEDIATELY: ReadonlySet<JobKind> = new Set<JobKind>(['doctor', 'others', 'record', 'succession']);

type Mutable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] };

interface Entry extends Mutable<JobView> {
  /** Undefined once the job has finished. */
  job: JobRequest | undefined;
  readonly urgent: boolean;
  readonly onStep: ((step: string) => void) | undefined;
  readonly onProgress: ((event: ProgressEvent) => void) | undefined;
  /** For a backup: how many urgent rounds of the same cluster started while it was waiting. */
  overtaken: number;
  /** This time and the next are on the monotonic clock. */
  startedMs: number;
  aliveMs: number;
  /** The job is blocked on a disk, so other jobs get its slot. */
  isStuck: boolean;
  readonly stop: AbortController;
  readonly yieldRequest: AbortController;
  readonly ended: AbortController;
  readonly settle: (outcome: Outcome) => void;
}

interface SubmitOptions {
  readonly urgent?: boolean;
  readonly onStep?: (step: string) => void;
  readonly onProgress?: (event: ProgressEvent) => void;
}

export class JobQueue {
  readonly #execute: JobExecutor;
  readonly #clock: Clock;
  readonly #metrics: Metrics;
  readonly #entries = new Map<string, Entry>();
  readonly #slots: Record<Lane, number> = {
    backup: 1,
    maintenance: MAINTENANCE_SLOTS,
    cut: CUT_SLOTS,
    heavy: 1,
    copy: 1,
    light: 1,
    // These jobs mostly sleep between two probes, and must not delay other jobs.
    doctor: DOCTOR_SLOTS,
    // One per cluster.
    record: Infinity,
    unqueued: 0,
  };
  readonly #idle = Promise.withResolvers<void>();
  #closed = false;

  constructor(run: JobExecutor, clock: Clock, metrics: Metrics) {
    this.#execute = run;
    this.#clock = clock;
    this.#metrics = metrics;
    // Prometheus cannot see the first increase of a counter that did not exist before.
    for (const [kind, { lane }] of Object.entries(JOBS))
      if (lane !== 'unqueued') for (const outcome of OUTCOMES) metrics.add('etcd_warden_jobs_total', { verb: kind, outcome }, 0);
  }

  /**
   * @param options.urgent the cluster rejects writes, or is about to: start before a waiting backup, even if the lane is full
   * @param options.onStep called when the job starts a new step
   * @param options.onProgress called for each progress event
   */
  submit<V extends JobKind>(
    job: JobRequest & { readonly kind: V },
    { urgent = false, onStep, onProgress }: SubmitOptions = {},
  ): Submitted<V> {
    const { promise: ended, resolve: settle } = Promise.withResolvers<Outcome>();
    const entry: Entry = {
      id: randomUUID(),
      kind: job.kind,
      cluster: job.request.cluster,
      state: 'queued',
      queuedAtMs: this.#clock.now(),
      startedAtMs: undefined,
      endedAtMs: undefined,
      progress: undefined,
      outcome: undefined,
      job,
      urgent,
      onStep,
      onProgress,
      overtaken: 0,
      startedMs: 0,
      aliveMs: 0,
      isStuck: false,
      stop: new AbortController(),
      yieldRequest: new AbortController(),
      ended: new AbortController(),
      settle,
    };
    this.#entries.set(entry.id, entry);
    if (this.#closed) this.#drop(entry);
    else this.#update();
    return { id: entry.id, done: ended.then((outcome) => (outcome.ok ? (outcome.result as JobResult<V>) : outcome.error)) };
  }

  get(id: string): JobView | undefined {
    return this.#entries.get(id);
  }

  /** Returns queued and running jobs, then finished jobs, newest first. */
  list(): readonly JobView[] {
    const active = [...this.#entries.values()].filter(({ endedAtMs }) => endedAtMs === undefined);
    return [...active, ...this.#ended().toReversed()];
  }

  get running(): number {
    return this.#inState('running').length;
  }

  /** Returns the longest time since a running job last sent a message, or 0 if no job is running. */
  maxIdleMs(): number {
    return maximum([0, ...this.#inState('running').map(({ aliveMs }) => this.#clock.monotonicMs() - aliveMs)]);
  }

  /** Sets the concurrency limit for backups, and for the heavy jobs that follow them. */
  setHeavyLimit(limit: number): void {
    this.#slots.backup = this.#slots.heavy = Math.max(1, limit);
    this.#update();
  }

  /** Drops the queued jobs, and resolves when no job is running anymore. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const { kind, stop } of this.#inState('running'))
      if (STOPPED_IMMEDIATELY.has(kind)) stop.abort(new WardenError('interrupted', 'etcd-warden is shutting down'));
    for (const entry of this.#inState('queued')) this.#drop(entry);
    if (this.running > 0) await this.#idle.promise;
  }

  stopJob(id: string, reason: string): void {
    const entry = this.#entries.get(id);
    if (entry?.state === 'queued') this.#drop(entry);
    else entry?.stop.abort(new WardenError('interrupted', reason));
  }

  stop(reason: string): void {
    for (const { stop } of this.#inState('running')) stop.abort(new WardenError('interrupted', reason));
  }

  #inState(state: JobView['state']): Entry[] {
    return [...this.#entries.values()].filter((entry) => entry.state === state);
  }

  /** Oldest first. */
  #ended(): Entry[] {
    const ended = [...this.#entries.values()].filter(({ endedAtMs }) => endedAtMs !== undefined);
    return ended.sort((a, b) => (a.endedAtMs ?? 0) - (b.endedAtMs ?? 0));
  }

  #update(): void {
    if (!this.#closed) this.#startWaiting();
    this.#preempt();
    this.#metrics.set('etcd_warden_jobs_running', {}, this.running);
    this.#metrics.set('etcd_warden_jobs_queued', {}, this.#inState('queued').length);
    if (this.#closed && this.running === 0) this.#idle.resolve();
  }

  #startWaiting(): void {
    // With many clusters, hundreds of jobs may be waiting, so full lanes are cached.
    const full = new Set<Lane>();
    // The sort is stable, so jobs with the same order start in submission order.
    for (const entry of this.#inState('queued').sort((a, b) => JOBS[a.kind].order - JOBS[b.kind].order)) {
      const { lane } = JOBS[entry.kind];
      if (!full.has(lane) && this.#slotsInUse(lane) >= this.#slots[lane]) full.add(lane);
      if ((entry.urgent || !full.has(lane)) && !this.#mustWait(entry)) void this.#start(entry);
    }
  }

  #slotsInUse(lane: Lane): number {
    const running = this.#inState('running').filter(({ kind }) => JOBS[kind].lane === lane);
    const bypassed = running.filter((entry) => entry.isStuck || this.#mayBeBypassed(entry)).length;
    return running.length - (lane === 'backup' ? bypassed : Math.min(MAX_SLOW_JOBS, bypassed));
  }

  /** Whether the next job in the lane may start although this job is still running. */
  #mayBeBypassed({ kind, progress, startedMs }: Entry): boolean {
    // A backup that is building its key index has released the lock and no longer needs a member.
    if (kind === 'backup') return progress?.step === 'index';
    return this.#clock.monotonicMs() - startedMs >= (SLOW_JOB_THRESHOLD_MS[JOBS[kind].lane] ?? Infinity);
  }

  /** Whether another job of the same cluster comes first. */
  #mustWait({ kind, cluster, urgent }: Entry): boolean {
    if (!JOBS[kind].exclusive) return false;
    // A round would plan with sizes that are about to change.
    const isCutting = (other: Entry): boolean => other.kind === 'trim' && other.cluster === cluster;
    if (kind === 'maintain' && !urgent && this.#inState('running').some(isCutting)) return true;
    const conflicting = (state: JobView['state']): Entry[] =>
      this.#inState(state).filter((other) => other.cluster === cluster && JOBS[other.kind].exclusive);
    if (conflicting('running').some((other) => !this.#mayBeBypassed(other))) return true;
    if (kind === 'backup') return false;
    return conflicting('queued').some((other) => other.kind === 'backup' && !(urgent && other.overtaken < MAX_OVERTAKES));
  }

  /** Cuts short the jobs that a backup or maintenance is waiting for. The daemon completes their work later. */
  #preempt(): void {
    const queued = this.#inState('queued');
    const backups = queued.filter(({ kind }) => kind === 'backup');
    const noFreeSlot = backups.length > 0 && this.#slotsInUse('backup') >= this.#slots.backup;
    for (const { kind, cluster, yieldRequest, stop } of this.#inState('running')) {
      if (kind === 'backup' && (noFreeSlot || queued.some((other) => other.kind === 'maintain' && other.cluster === cluster)))
        yieldRequest.abort();
      if (kind === 'prove' && backups.some((other) => other.cluster === cluster))
        stop.abort(new WardenError('interrupted', 'a backup of the same cluster has priority; the proof will be retried after it'));
    }
  }

  async #start(entry: Entry): Promise<void> {
    const { job, stop, yieldRequest, ended } = entry;
    if (job === undefined) return;
    entry.state = 'running';
    entry.startedAtMs = this.#clock.now();
    entry.startedMs = entry.aliveMs = this.#clock.monotonicMs();
    const slowThresholdMs = SLOW_JOB_THRESHOLD_MS[JOBS[entry.kind].lane];
    if (slowThresholdMs !== undefined)
      void this.#clock.sleep(slowThresholdMs, ended.signal).then(() => (ended.signal.aborted ? undefined : this.#update()));
    if (entry.urgent)
      for (const other of this.#inState('queued')) if (other.kind === 'backup' && other.cluster === entry.cluster) other.overtaken += 1;
    const alive = (): void => void (entry.aliveMs = this.#clock.monotonicMs());
    const progress = (event: ProgressEvent): void => {
      const isNewStep = event.step !== entry.progress?.step;
      entry.progress = event;
      entry.onProgress?.(event);
      if (!isNewStep) return;
      entry.onStep?.(event.step);
      this.#update();
    };
    const stuck = (): void => {
      if (entry.isStuck) return;
      entry.isStuck = true;
      // The job does not need to wait for this store if another store has the backup.
      yieldRequest.abort();
      this.#update();
    };
    const outcome = await this.#execute(job, { signal: stop.signal, yieldSignal: yieldRequest.signal, progress, alive, stuck }).then(
      (result): Outcome => ({ ok: true, result }),
      (thrown: unknown): Outcome => ({ ok: false, error: asWardenError(thrown) }),
    );
    this.#finish(entry, outcome);
  }

  #drop(entry: Entry): void {
    this.#finish(entry, { ok: false, error: new WardenError('interrupted', 'etcd-warden is shutting down') });
  }

  #finish(entry: Entry, outcome: Outcome): void {
    entry.ended.abort();
    entry.state = outcome.ok ? 'done' : 'failed';
    entry.endedAtMs = this.#clock.now();
    // The daemon keeps the last hundred jobs. The results of these jobs have already been used, so they are dropped.
    const dropsResult = outcome.ok && isMinorJob(entry.kind);
    entry.outcome = dropsResult ? { ok: true, result: undefined } : outcome;
    entry.job = undefined;
    const label = outcome.ok ? 'ok' : (FAILURES[outcome.error.code] ?? 'failed');
    this.#metrics.add('etcd_warden_jobs_total', { verb: entry.kind, outcome: label });
    entry.settle(outcome);
    for (const { id } of this.#ended().slice(0, -JOB_HISTORY_SIZE)) this.#entries.delete(id);
    this.#update();
  }
}

export function isMinorJob(kind: JobKind): boolean {
  const { lane } = JOBS[kind];
  return lane === 'light' || lane === 'doctor';
}

function asWardenError(thrown: unknown): WardenError {
  return thrown instanceof WardenError ? thrown : new WardenError(codeLabel(thrown), asError(thrown).message, { cause: thrown });
}

const OUTCOMES = ['ok', 'failed', 'crashed', 'stalled', 'stopped'] as const;
const FAILURES: Partial<Record<ErrorCode, (typeof OUTCOMES)[number]>> = {
  'job-crashed': 'crashed',
  'job-stalled': 'stalled',
  interrupted: 'stopped',
};
