/**
 * Runs the tasks that follow the backups of one cluster, in the order of `#runAsActive`. Each task has its own state.
 * A failed task is retried in the next run.
 */
import type { BackupResult } from '../../../backup/backup.ts';
import type { InventoryBackup } from '../../../backup/inventory/inventory.ts';
import type { StoredChange } from '../../../changes/recorder/recording-report.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { asError } from '../../../errors.ts';
import type { ClusterContext } from '../context.ts';
import { isActive } from '../leader-election.ts';
import { PruneTask, SweepTask } from './cleanup.ts';
import { ChangeLogTask, CopyTask, KeyIndexTask, ProofTask } from './completion.ts';
import { type TaskContext, taskContextOf } from './context.ts';
import { InventoryTask } from './inventory.ts';
import { awaitsAcceptance, NOTHING_STORED, type StoredBackups } from './stored-backups.ts';
import { hasProofWindowOpened, inventoryIntervalMsOf, taskIntervalMsOf } from './intervals.ts';

/** Once one store has responded, the first inventory waits this long for the other stores. */
const FIRST_INVENTORY_GRACE_MS = 10_000;
const SINGLE_RUN_COPIES_MS = 15 * 60_000;

export class PostBackupTasks {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  readonly #prune: PruneTask;
  readonly #sweep: SweepTask;
  readonly #proofs: ProofTask;
  readonly #keyIndexes: KeyIndexTask;
  readonly #changeLog: ChangeLogTask;
  readonly #copies: CopyTask;
  #config: ClusterConfig;
  #running: Promise<unknown> | undefined;
  #rerunRequested = false;
  #startedMs = -Infinity;
  #endedMs = 0;
  #lastPruneMs: number | undefined;
  #unacceptedSinceMs: number | undefined;

  /**
   * @param relatedClusterId returns the ID of the running cluster, if it took part in a recovery
   * @param uploaded returns the newest change that the recorder has uploaded
   */
  constructor(
    config: ClusterConfig,
    clusterContext: ClusterContext,
    relatedClusterId: () => string | undefined = () => undefined,
    uploaded: () => StoredChange | undefined = () => undefined,
  ) {
    const context = taskContextOf(clusterContext, () => this.#config);
    this.#config = config;
    this.#context = context;
    this.#inventory = new InventoryTask(context, {
      relatedClusterId,
      uploaded,
      onCurrent: (inventory) => this.#copies.forgetCaughtUpStores(inventory),
    });
    this.#prune = new PruneTask(context, this.#inventory);
    this.#sweep = new SweepTask(context);
    this.#proofs = new ProofTask(context, this.#inventory);
    this.#keyIndexes = new KeyIndexTask(context, this.#inventory);
    this.#changeLog = new ChangeLogTask(context);
    this.#copies = new CopyTask(context, this.#inventory, {
      onWaitingEnded: () => {
        this.#prune.markDue();
        this.start();
      },
      // All tasks run again instead of only the copies, or a store that never catches up would prevent every sweep.
      onOvertaken: () => this.start(),
    });
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
  }

  get stored(): StoredBackups {
    return this.#config.backup.enabled ? this.#inventory.stored : NOTHING_STORED;
  }

  /** The schedule waits for this inventory, because the stores may already have a backup for the current slot. */
  get inventoryDue(): boolean {
    return this.#inventory.isDue;
  }

  /** Whether the inventory includes all backups that this daemon knows of. */
  get isInventoryCurrent(): boolean {
    return this.#inventory.isCurrent;
  }

  /** The stores that were too slow for a backup, and have not caught up. Only copies upload to them. */
  get slowStores(): readonly string[] {
    return this.#copies.slowStores;
  }

  /** When a prune last reached all stores. The inventory has its failures. */
  get lastPruneMs(): number | undefined {
    return this.#lastPruneMs;
  }

  get isBusy(): boolean {
    return this.#running !== undefined || this.#copies.running !== undefined;
  }

  /** Leaves a long backlog to later runs, because a timer takes no backup while this one lasts. */
  limitCopies(): void {
    this.#copies.limitTo(SINGLE_RUN_COPIES_MS);
  }

  /** Discards what is known after the stores have changed. The new stores may be empty. */
  reset(): void {
    this.#inventory.reset();
    this.start();
  }

  /** Requests a new inventory, because another daemon may have taken backups. */
  requireInventory(): void {
    this.#inventory.markDue();
    if (this.#running !== undefined) void this.#inventory.limitWait();
  }

  /** Requests a sweep after a crashed job, whose leftovers use space that the next job needs. */
  requireSweep(): void {
    this.#sweep.markDue();
  }

  backupTaken(result: BackupResult, backup: InventoryBackup): void {
    this.#inventory.addBackup(result, backup);
    this.#copies.noteSlowStores(result);
    this.#prune.markDue();
    this.#keyIndexes.markDue();
  }

  /** Starts the tasks if they are due. @returns when to call this again */
  tick(nowMs: number): number {
    if (this.#running !== undefined || !this.#mayRun) return Infinity;
    const intervalMs = taskIntervalMsOf(this.stored, {
      isActiveDaemon: isActive(this.#context.leadership()),
      maxAgeMs: this.#config.backup.maxAgeMs,
      nowMs: this.#context.clock.now(),
    });
    const sinceMs = this.#unacceptedSinceMs ?? nowMs;
    this.#unacceptedSinceMs = awaitsAcceptance(this.stored) ? sinceMs : undefined;
    const nextInventoryMs = this.#endedMs + inventoryIntervalMsOf(this.stored, nowMs - sinceMs);
    if (this.#isDue(nowMs, intervalMs)) this.start();
    else if (nowMs >= nextInventoryMs) this.#running = this.#track(this.#inventory.run());
    const nextRunMs = this.#startedMs + intervalMs;
    return nextInventoryMs > nowMs ? Math.min(nextRunMs, nextInventoryMs) : nextRunMs;
  }

  /** If the tasks are already running, they run once more afterwards. */
  start(): void {
    const { clock } = this.#context;
    if (!this.#mayRun) return;
    this.#startedMs = clock.now();
    if (this.#inventory.isDue) void this.#inventory.limitWait();
    this.#rerunRequested = true;
    this.#running ??= this.#track(this.#runWhileRequested());
  }

  #track(run: Promise<unknown>): Promise<unknown> {
    const { clock, logger, wake } = this.#context;
    return run
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a post-backup task'))
      .finally(() => {
        this.#running = undefined;
        this.#endedMs = clock.now();
        // A request may have arrived after the loop had ended.
        if (this.#rerunRequested) this.start();
        wake();
      });
  }

  /** Waits until no task is running, including those that other tasks start. */
  async settled(): Promise<void> {
    while (this.isBusy) await Promise.all([this.#running, this.#copies.running]);
  }

  async close(): Promise<void> {
    await Promise.all([this.#running, this.#copies.running, this.#changeLog.running]);
  }

  get #mayRun(): boolean {
    return this.#config.backup.enabled && !this.#context.stopping.aborted;
  }

  #isDue(nowMs: number, intervalMs: number): boolean {
    if (this.#inventory.isDue) return true;
    const hasIntervalPassed = nowMs - this.#startedMs >= intervalMs;
    const wasClockSetBack = nowMs < this.#startedMs;
    return hasIntervalPassed || wasClockSetBack || hasProofWindowOpened(this.stored, this.#config, this.#startedMs, nowMs);
  }

  async #runWhileRequested(): Promise<void> {
    const { leadership, wake } = this.#context;
    while (this.#rerunRequested && this.#mayRun) {
      this.#rerunRequested = false;
      if (isActive(leadership())) await this.#runAsActive();
      else await this.#runAsStandby();
      wake();
    }
  }

  async #runAsActive(): Promise<void> {
    const isListed = this.#inventory.isDue && (await this.#takeQuickInventory());
    const shouldPrune = this.#prune.isDue;
    if (shouldPrune) await this.#prune.run(this.#copies.copying);
    if (shouldPrune || !isListed) await this.#inventory.run();
    this.#lastPruneMs = this.#prune.completedMs;
    this.#changeLog.markDeliveryDue();

    // A running copy may still use files that look like leftovers.
    const maySweep = this.#copies.running === undefined;
    if (maySweep && this.#sweep.isDue) await this.#sweep.run();
    if (this.#proofs.isDue) await this.#proofs.run();
    if (this.#keyIndexes.isDue) await this.#keyIndexes.run();

    this.#changeLog.startJoin();
    this.#copies.start();
  }

  async #runAsStandby(): Promise<void> {
    // Only the active daemon prunes, so a standby would report old failures forever.
    this.#inventory.noteFailedRemovals([]);
    const isListed = this.#inventory.isDue && (await this.#takeQuickInventory());
    if (!isListed) await this.#inventory.run();
    await this.#changeLog.deliver();
  }

  /**
   * Takes the inventory for which the backup schedule waits. If it fails, this run does not retry it.
   *
   * @returns false if it skipped a slow store
   */
  async #takeQuickInventory(): Promise<boolean> {
    const outcome = await this.#inventory.run(FIRST_INVENTORY_GRACE_MS);
    return outcome !== 'skipped-slow-store';
  }
}
