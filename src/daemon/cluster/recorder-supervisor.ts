/**
 * Records the change log of one cluster, with a job that runs as long as this daemon is active for it. Takes a full
 * backup when the job needs one.
 */
import { BREAK_REASONS, type RecordingReport, type StoredChange } from '../../changes/recorder/recording-report.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { RecordingFacts } from '../../doctor/assessment/facts.ts';
import { WardenError } from '../../errors.ts';
import { retryDelayMs } from '../clock.ts';
import { minimum } from '../../util/values.ts';
import type { ClusterContext } from './context.ts';
import type { Submitted } from '../jobs/queue.ts';
import { isActive } from './leader-election.ts';

const INITIAL_RETRY_DELAY_MS = 2_000;
const MAX_RETRY_DELAY_MS = 5 * 60_000;
/** The minimum interval between two backups triggered by a break in the change log. */
const BACKUP_INTERVAL_MS = 10 * 60_000;
/** The job finds a new backup in the stores within this time. */
const BACKUP_DISCOVERY_MS = 30_000;

const GAUGES = [
  'etcd_warden_changes_revision',
  'etcd_warden_changes_recorded_timestamp_seconds',
  'etcd_warden_changes_stored_timestamp_seconds',
  'etcd_warden_changes_lag_seconds',
  'etcd_warden_changes_waiting_bytes',
] as const;

interface Backups {
  readonly backupNow: () => { readonly joined: boolean; readonly job: Submitted<'backup'> };
  /** Called when the recovery window has changed, to list the stores again. */
  readonly changed: () => void;
}

export class RecorderSupervisor {
  readonly #context: ClusterContext;
  readonly #backups: Backups;
  #config: ClusterConfig;
  #run: { readonly id: string; readonly done: Promise<void>; stopped: boolean } | undefined;
  #sinceMs: number | undefined;
  #report: RecordingReport | undefined;
  #uploaded: StoredChange | undefined;
  /** The history in the stores at the last inventory that found one. */
  #generationId: string | undefined;
  /** The number of breaks in the running job that have already been counted. */
  #counted = 0;
  #failures = 0;
  /** The earliest times at which the job, and a backup triggered by a break, may start. Both are on the monotonic clock. */
  #startMs = -Infinity;
  #backupMs = -Infinity;
  #backup: Promise<void> | undefined;
  /** When this daemon last yielded to a standby, in Unix milliseconds. */
  #yieldedMs: number | undefined;

  constructor(config: ClusterConfig, context: ClusterContext, backups: Backups) {
    this.#context = context;
    this.#backups = backups;
    this.#config = config;
    this.#initCounters();
  }

  /** @param settingsChanged whether the job must restart because its settings or secrets have changed */
  configure(config: ClusterConfig, settingsChanged: boolean): void {
    this.#config = config;
    this.#initCounters();
    if (settingsChanged || this.#run === undefined) this.restart('the configuration was reloaded');
  }

  /** Restarts the job with the current configuration. No changes are lost in between. */
  restart(reason: string): void {
    this.#stop(reason);
    this.#startMs = -Infinity;
  }

  /** The first backup in an emptied store starts a new history. The job would record into the old one for minutes. */
  followGeneration(generationId: string | undefined): void {
    if (generationId === undefined) return;
    const hasChanged = this.#generationId !== undefined && this.#generationId !== generationId;
    this.#generationId = generationId;
    // A job that waits for a backup finds it within seconds.
    const isUnaware = this.#report?.need === undefined && this.#uploaded?.generationId !== generationId;
    if (hasChanged && isUnaware) this.restart('the backups have started a new history');
  }

  /** The newest change that the stores must have. */
  get uploaded(): StoredChange | undefined {
    return this.#uploaded;
  }

  /**
   * Keeps the job running, also on a standby, until a store has all changes up to now. If no host can write to the stores,
   * a successor cannot continue the change log, because etcd soon compacts the revisions after its stored end.
   */
  onYield(): void {
    this.#yieldedMs = this.#context.clock.now();
  }

  /** Starts and stops the job, and takes a backup if the job needs one. @returns when to call this again */
  tick(nowMs: number): number {
    const { clock, leadership, stopping } = this.#context;
    const shouldRecord = isActive(leadership()) || this.#isHandoverPending;
    if (this.#config.changes.keepMs === undefined || !shouldRecord || stopping.aborted) {
      this.#stop('this daemon no longer records the change log');
      this.#reset();
      return Infinity;
    }
    this.#sinceMs ??= nowMs;
    const monotonicMs = clock.monotonicMs();
    if (this.#run === undefined && monotonicMs >= this.#startMs) this.#start();
    const isNeeded = this.#report?.need !== undefined && this.#backup === undefined;
    if (isNeeded && monotonicMs >= this.#backupMs) this.#takeBackup(monotonicMs);
    if (isActive(leadership())) this.#recordMetrics(nowMs);
    else this.#removeMetrics();
    const waits = [this.#run === undefined ? this.#startMs : Infinity, isNeeded && this.#backup === undefined ? this.#backupMs : Infinity];
    return nowMs + minimum(waits) - monotonicMs;
  }

  status(): RecordingFacts | undefined {
    const { everyMs, keepMs } = this.#config.changes;
    if (keepMs === undefined || this.#sinceMs === undefined || !isActive(this.#context.leadership())) return undefined;
    return { everyMs, keepMs, sinceMs: this.#sinceMs, report: this.#report };
  }

  async close(): Promise<void> {
    this.#stop('the daemon is shutting down');
    await this.#run?.done;
  }

  get #isHandoverPending(): boolean {
    if (this.#yieldedMs === undefined || this.#report === undefined) return false;
    const { need, storedMs = -Infinity } = this.#report;
    // A standby takes no backup.
    return need === undefined && storedMs < this.#yieldedMs;
  }

  #start(): void {
    const { clock, logger, queue, random, wake } = this.#context;
    this.#counted = 0;
    const startedMs = clock.monotonicMs();
    const submitted = queue.submit(
      { kind: 'record', request: { cluster: this.#config.name } },
      { onProgress: ({ changes }) => this.#handleReport(changes as RecordingReport | undefined) },
    );
    const run = { id: submitted.id, stopped: false, done: Promise.resolve() };
    run.done = submitted.done.then((result) => {
      this.#run = undefined;
      const isFailure = result instanceof WardenError && !run.stopped;
      const wasStable = clock.monotonicMs() - startedMs > MAX_RETRY_DELAY_MS;
      this.#failures = isFailure ? (wasStable ? 1 : this.#failures + 1) : 0;
      this.#startMs = isFailure
        ? clock.monotonicMs() + Math.min(MAX_RETRY_DELAY_MS, retryDelayMs(INITIAL_RETRY_DELAY_MS, this.#failures, random))
        : -Infinity;
      if (isFailure) logger.warn({ error: result }, 'change log recording has stopped; the daemon will restart it');
      wake();
    });
    this.#run = run;
  }

  #stop(reason: string): void {
    if (this.#run === undefined || this.#run.stopped) return;
    this.#run.stopped = true;
    this.#context.queue.stopJob(this.#run.id, reason);
  }

  #handleReport(report: RecordingReport | undefined): void {
    if (report === undefined || this.#run?.stopped === true) return;
    const { metrics, wake } = this.#context;
    const isNew = report.need !== undefined && this.#report?.need?.sinceMs !== report.need.sinceMs;
    if (this.#report?.need !== undefined && report.need === undefined) this.#backups.changed();
    this.#report = report;
    this.#noteUpload(report);
    const { reason, count = 0 } = report.broken ?? {};
    if (reason !== undefined && count > this.#counted)
      metrics.add('etcd_warden_changes_breaks_total', { cluster: this.#config.name, reason }, count - this.#counted);
    this.#counted = count;
    if (isNew) wake();
  }

  #noteUpload({ uploaded }: RecordingReport): void {
    if (uploaded === undefined) return;
    const isFirst = uploaded.generationId !== this.#uploaded?.generationId;
    if (isFirst || uploaded.revision !== this.#uploaded?.revision) this.#uploaded = { ...uploaded, storedMs: this.#context.clock.now() };
    // The first segment of a history opens its recovery window.
    if (isFirst) this.#backups.changed();
  }

  /** A backup that is already running does not count, because it may have started before the break. */
  #takeBackup(monotonicMs: number): void {
    const { clock, logger, stopping, wake } = this.#context;
    const reason = this.#report?.need?.reason;
    const { joined, job } = this.#backups.backupNow();
    if (!joined) this.#backupMs = monotonicMs + BACKUP_INTERVAL_MS;
    logger.info({ reason, joined }, 'taking a backup, because the change log needs one');
    this.#backup = job.done
      .then(() => clock.sleep(BACKUP_DISCOVERY_MS, stopping))
      .finally(() => {
        this.#backup = undefined;
        wake();
      });
  }

  #initCounters(): void {
    if (this.#config.changes.keepMs === undefined) return;
    for (const reason of BREAK_REASONS)
      this.#context.metrics.add('etcd_warden_changes_breaks_total', { cluster: this.#config.name, reason }, 0);
  }

  #recordMetrics(nowMs: number): void {
    if (this.#report === undefined) return;
    const { metrics } = this.#context;
    const cluster = { cluster: this.#config.name };
    const { revision, recordedMs, storedMs, waitingBytes } = this.#report;
    metrics.set('etcd_warden_changes_revision', cluster, Number(revision));
    metrics.set('etcd_warden_changes_waiting_bytes', cluster, waitingBytes);
    if (recordedMs !== undefined) metrics.set('etcd_warden_changes_recorded_timestamp_seconds', cluster, recordedMs / 1000);
    if (storedMs === undefined) return;
    metrics.set('etcd_warden_changes_stored_timestamp_seconds', cluster, storedMs / 1000);
    metrics.set('etcd_warden_changes_lag_seconds', cluster, Math.max(0, nowMs - storedMs) / 1000);
  }

  #reset(): void {
    if (this.#sinceMs === undefined) return;
    this.#sinceMs = undefined;
    this.#report = undefined;
    this.#yieldedMs = undefined;
    this.#removeMetrics();
  }

  #removeMetrics(): void {
    for (const name of GAUGES) this.#context.metrics.remove(name, { cluster: this.#config.name });
  }
}
