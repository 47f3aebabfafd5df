/** The post-backup tasks that remove data: old backups, and the leftovers of crashed jobs. */
import type { PruneOptions } from '../../../backup/cleanup/prune.ts';
import { failedRemovalsOf } from '../../../backup/shortcomings.ts';
import { recordPrune } from '../job-metrics.ts';
import { runTaskJob, type TaskContext } from './context.ts';
import type { InventoryTask } from './inventory.ts';
import { hasWaitingBackups } from './stored-backups.ts';

// Removes old backups, and reports what could not be removed.

export class PruneTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  #isRequested = false;
  #completedMs: number | undefined;

  constructor(context: TaskContext, inventory: InventoryTask) {
    this.#context = context;
    this.#inventory = inventory;
  }

  /** Only a new backup allows retention to remove old ones. Waiting backups also depend on copies and on free space. */
  get isDue(): boolean {
    return this.#isRequested || hasWaitingBackups(this.#inventory.stored);
  }

  get completedMs(): number | undefined {
    return this.#completedMs;
  }

  markDue(): void {
    this.#isRequested = true;
  }

  async run(copying: PruneOptions['copying']): Promise<void> {
    const { clock, config, logger, logNotes, metrics } = this.#context;
    const cluster = config().name;
    const countFailure = (code: string): void => metrics.add('etcd_warden_retention_failures_total', { cluster, code });
    this.#isRequested = false;
    const request = { cluster, ...(copying && { copying }) };
    const result = await runTaskJob(this.#context, { kind: 'prune', request }, ({ code }) => countFailure(code));
    if (result === undefined) return;

    if (result.skipped.length === 0) this.#completedMs = clock.now();
    recordPrune(metrics, cluster, result.lines);
    const failedRemovals = failedRemovalsOf(result);
    this.#inventory.noteFailedRemovals(failedRemovals);
    if (failedRemovals.length > 0) countFailure('retention-failed');
    // Until this store can be listed again, the others remove backups only when they are short of space.
    for (const { store, message } of result.skipped) {
      countFailure('store-unavailable');
      logger.warn(
        { store, reason: message, error: { code: 'store-unavailable', message } },
        'no old backups were removed: a store that cannot be listed may have holds on them',
      );
    }
    logNotes(result.remarks);
  }
}

// Removes the leftovers of crashed jobs, once a day.

/** A sweep skips recent files, so the leftovers of a crash must age first. */
const SWEEP_INTERVAL_MS = 24 * 60 * 60_000;

export class SweepTask {
  readonly #context: TaskContext;
  /** On the monotonic clock. */
  #dueMs = -Infinity;

  constructor(context: TaskContext) {
    this.#context = context;
  }

  get isDue(): boolean {
    return this.#context.clock.monotonicMs() >= this.#dueMs;
  }

  markDue(): void {
    this.#dueMs = -Infinity;
  }

  async run(): Promise<void> {
    const { clock, config } = this.#context;
    const result = await runTaskJob(this.#context, { kind: 'sweep', request: { cluster: config().name } });
    if (result !== undefined) this.#dueMs = clock.monotonicMs() + SWEEP_INTERVAL_MS;
  }
}
