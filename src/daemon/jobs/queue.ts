/**
 * Decides when each background job runs.
 *
 * Backups, maintenance and proofs lock their cluster in etcd, so they never run concurrently on one cluster. If several
 * are waiting, the backup starts first, because a late backup is worse than late maintenance. The exception is urgent
 * NOSPACE recovery of a cluster that accepts no writes.
 *
 * A job that only waits for a store gives up its slot, but keeps its process, so each lane allows only a few such jobs.
 * While it has that many, the jobs that would wait for the same server stay in the queue, and leave the slots to the others.
 */
import { randomUUID } from 'node:crypto';
import type { ProgressEvent } from '../../context.ts';
import { WardenError, asError, type ErrorCode } from '../../errors.ts';
import { codeLabel, type Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';
import { clusterText, storesText } from '../../util/names.ts';
import { maximum } from '../../util/values.ts';
import { jobNameOf, JOBS, type JobRequest, type JobResult, type Lane, type JobKind } from './registry.ts';
import { awaitedServersOf, serversOf, type StoreLayout } from './store-servers.ts';
import type { StoreWait } from './store-wait.ts';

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
    waits: (wait: StoreWait | undefined) => void;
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
/** Limits the backups that wait for a store without a slot. The shipped memory limit has room for two with a snapshot of 2 GiB. */
const MAX_WAITING_BACKUPS = 2;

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
  wait: StoreWait | undefined;
  /** The error of a job that the queue has stopped to free its slot. */
  eviction: WardenError | undefined;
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
  readonly #maxWaitingBackups: number;
  #layout: StoreLayout = { clusters: {}, stores: {} };
  #closed = false;

  constructor(run: JobExecutor, clock: Clock, metrics: Metrics, maxWaitingBackups = MAX_WAITING_BACKUPS) {
    this.#maxWaitingBackups = maxWaitingBackups;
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
      wait: undefined,
      eviction: undefined,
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

  setStores({ clusters, stores }: StoreLayout): void {
    this.#layout = { clusters, stores };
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
    this.#explainQueuedBackups();
    this.#metrics.set('etcd_warden_jobs_running', {}, this.running);
    this.#metrics.set('etcd_warden_jobs_queued', {}, this.#inState('queued').length);
    if (this.#closed && this.running === 0) this.#idle.resolve();
  }

  #startWaiting(): void {
    // With many clusters, hundreds of jobs may be waiting, so full lanes are cached.
    const full = new Set<Lane>();
    const { unhindered, hindered } = this.#classifyQueued();
    const ready = [...unhindered, ...hindered];
    for (const entry of ready) {
      const { lane } = JOBS[entry.kind];
      if (!full.has(lane) && this.#slotsInUse(lane) >= this.#slots[lane]) full.add(lane);
      if ((entry.urgent || !full.has(lane)) && !this.#mustWait(entry, ready)) void this.#start(entry);
    }
  }

  /**
   * Returns the queued jobs in the order in which they start. A job is `hindered` if it would wait for a server that a
   * running job of its lane already waits for. It is `held` if the lane also has no room for another waiting job.
   */
  #classifyQueued(): Record<'unhindered' | 'hindered' | 'held', Entry[]> {
    // The sort is stable, so jobs with the same order start in submission order.
    const queued = this.#inState('queued').sort((a, b) => JOBS[a.kind].order - JOBS[b.kind].order);
    const waiting = Map.groupBy(
      this.#inState('running').filter((entry) => this.#isWaiting(entry)),
      ({ kind }) => JOBS[kind].lane,
    );
    const groups = Object.groupBy(queued, (entry) => {
      const { lane } = JOBS[entry.kind];
      const ahead = waiting.get(lane) ?? [];
      if (ahead.length === 0 || !this.#wouldWaitLike(entry, ahead)) return 'unhindered';
      return ahead.length < this.#maxWaitingIn(lane) ? 'hindered' : 'held';
    });
    return { unhindered: [], hindered: [], held: [], ...groups };
  }

  /** One working store is enough for a backup. The other jobs wait for each store. */
  #wouldWaitLike({ kind, cluster }: Entry, waiting: readonly Entry[]): boolean {
    const awaited = waiting.flatMap(({ wait }) => awaitedServersOf(wait, this.#layout));
    const isAwaited = (server: string): boolean => awaited.includes(server);
    const servers = serversOf(cluster, this.#layout);
    return servers.some(isAwaited) && (kind !== 'backup' || servers.every(isAwaited));
  }

  #slotsInUse(lane: Lane): number {
    const running = this.#inState('running').filter((entry) => JOBS[entry.kind].lane === lane && needsSlot(entry));
    const waiting = running.filter((entry) => this.#isWaiting(entry));
    return running.length - Math.min(this.#maxWaitingIn(lane), waiting.length);
  }

  #maxWaitingIn(lane: Lane): number {
    return lane === 'backup' ? this.#maxWaitingBackups : MAX_SLOW_JOBS;
  }

  /** Whether a running job is taken to wait for a store. */
  #isWaiting(entry: Entry): boolean {
    const { kind, wait, isStuck, startedMs } = entry;
    if (kind === 'backup') return needsSlot(entry) && wait !== undefined;
    return isStuck || this.#clock.monotonicMs() - startedMs >= (SLOW_JOB_THRESHOLD_MS[JOBS[kind].lane] ?? Infinity);
  }

  /**
   * Whether another job of the same cluster comes first.
   * @param ready the queued jobs that are not held. A held backup must not keep its cluster from being maintained
   */
  #mustWait({ kind, cluster, urgent }: Entry, ready: readonly Entry[]): boolean {
    if (!JOBS[kind].exclusive) return false;
    // A round would plan with sizes that are about to change.
    const isCutting = (other: Entry): boolean => other.kind === 'trim' && other.cluster === cluster;
    if (kind === 'maintain' && !urgent && this.#inState('running').some(isCutting)) return true;
    if (this.#inState('running').some((other) => locksCluster(other, cluster))) return true;
    if (kind === 'backup') return false;
    const backups = ready.filter((other) => other.state === 'queued' && other.kind === 'backup' && other.cluster === cluster);
    return backups.some(({ overtaken }) => !urgent || overtaken >= MAX_OVERTAKES);
  }

  /** Cuts short the jobs that a backup or maintenance is waiting for. The daemon completes their work later. */
  #preempt(): void {
    const { unhindered, hindered, held } = this.#classifyQueued();
    const queued = [...unhindered, ...hindered];
    const backups = queued.filter(isBackup);
    const isLaneFull = this.#slotsInUse('backup') >= this.#slots.backup;
    const noFreeSlot = held.some(isBackup) || (backups.length > 0 && isLaneFull);
    if (isLaneFull && unhindered.some(isBackup)) this.#evictStalledBackup();
    for (const { kind, cluster, yieldRequest, stop } of this.#inState('running')) {
      if (kind === 'backup' && (noFreeSlot || queued.some((other) => other.kind === 'maintain' && other.cluster === cluster)))
        yieldRequest.abort();
      if (kind === 'prove' && backups.some((other) => other.cluster === cluster))
        stop.abort(new WardenError('interrupted', 'a backup of the same cluster has priority; the proof will be retried after it'));
    }
  }

  /** If several servers hang, more backups wait than may do so without a slot. One of them then fails early. */
  #evictStalledBackup(): void {
    const waiting = this.#inState('running').filter((entry) => isBackup(entry) && this.#isWaiting(entry));
    const isOneStopping = waiting.some(({ stop }) => stop.signal.aborted);
    if (waiting.length <= this.#maxWaitingBackups || isOneStopping) return;
    const stalled = waiting.filter(({ wait }) => wait?.isStalled === true);
    // The last backup that waits for a server keeps the other backups to that server in the queue.
    const isRedundant = (entry: Entry): boolean => this.#wouldWaitLike(entry, waiting.toSpliced(waiting.indexOf(entry), 1));
    const evicted = stalled.findLast(isRedundant) ?? stalled[0];
    if (evicted === undefined) return;
    const message = `the backup got no response from ${awaitedStoresText(evicted)}, and was stopped for the backups of other clusters`;
    evicted.eviction = new WardenError('store-unavailable', message, { hint: '`etcd-warden config check --connect` tests the stores' });
    evicted.stop.abort(evicted.eviction);
  }

  /** The API, the status page and the log show this in place of the progress. */
  #explainQueuedBackups(): void {
    const running = this.#inState('running');
    const ahead = running.filter((entry) => isBackup(entry) && needsSlot(entry));
    for (const entry of this.#inState('queued').filter(isBackup)) {
      const own = running.filter((other) => locksCluster(other, entry.cluster));
      const others = (own.length > 0 ? own : ahead).map(runningJobText);
      entry.progress = { step: 'queue', message: `queued behind ${others.join('; ')}` };
    }
  }

  async #start(entry: Entry): Promise<void> {
    const { job, stop, yieldRequest, ended } = entry;
    if (job === undefined) return;
    entry.state = 'running';
    entry.progress = undefined;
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
    const waits = (wait: StoreWait | undefined): void => {
      entry.wait = wait;
      this.#update();
    };
    const hooks = { signal: stop.signal, yieldSignal: yieldRequest.signal, progress, alive, stuck, waits };
    const outcome = await this.#execute(job, hooks).then(
      (result): Outcome => ({ ok: true, result }),
      (thrown: unknown): Outcome => ({ ok: false, error: entry.eviction ?? asWardenError(thrown) }),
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

function isBackup({ kind }: Entry): boolean {
  return kind === 'backup';
}

/** A backup that is building its key index has released the lock and no longer needs a member. */
function isIndexing(entry: Entry): boolean {
  return isBackup(entry) && entry.progress?.step === 'index';
}

/** No later job uses a disk that hangs, so few backups can be blocked on one. */
function needsSlot(entry: Entry): boolean {
  const isBlockedBackup = isBackup(entry) && entry.isStuck;
  return !isIndexing(entry) && !isBlockedBackup;
}

function locksCluster(running: Entry, cluster: string): boolean {
  return running.cluster === cluster && JOBS[running.kind].exclusive && !isIndexing(running);
}

function runningJobText(entry: Entry): string {
  const job = `the ${jobNameOf(entry.kind)} of ${clusterText(entry.cluster)}`;
  return entry.wait === undefined ? job : `${job}, which waits for ${awaitedStoresText(entry)}`;
}

function awaitedStoresText({ wait }: Entry): string {
  return storesText((wait?.stores ?? []).map((name) => ({ name })));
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
