/** The post-backup tasks that complete what is stored: missing copies, key indexes, proofs, and the change log. */
import type { BackupResult } from '../../../backup/backup.ts';
import type { PruneOptions } from '../../../backup/cleanup/prune.ts';
import type { BackupInventory } from '../../../backup/inventory/inventory.ts';
import { windowAt } from '../../../config/time-window.ts';
import { asError, type ErrorCode, ERRORS, withRetryNote } from '../../../errors.ts';
import { recordDeferredProofs } from '../job-metrics.ts';
import { runTaskJob, type TaskContext } from './context.ts';
import type { InventoryTask } from './inventory.ts';
import { countMissingCopies, hasWaitingBackups } from './stored-backups.ts';

// Completes missing copies in the background, because that may take hours, and tracks the stores that are behind.

interface CopyEvents {
  /** The backups that were waiting for a copy may now be pruned. */
  readonly onWaitingEnded: () => void;
  /** The task has ended, a backup was taken meanwhile, and copies are still missing. */
  readonly onOvertaken: () => void;
}

export class CopyTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  readonly #events: CopyEvents;
  #running: Promise<void> | undefined;
  #copying: PruneOptions['copying'];
  #budgetMs = Infinity;
  #slowStores: readonly string[] = [];

  constructor(context: TaskContext, inventory: InventoryTask, events: CopyEvents) {
    this.#context = context;
    this.#inventory = inventory;
    this.#events = events;
  }

  get running(): Promise<void> | undefined {
    return this.#running;
  }

  /** The backup with which the running copy job starts, and the stores that wait for it. */
  get copying(): PruneOptions['copying'] {
    return this.#copying;
  }

  get slowStores(): readonly string[] {
    return this.#slowStores;
  }

  /** No copy job starts after the earlier ones have used up this time. */
  limitTo(budgetMs: number): void {
    this.#budgetMs = budgetMs;
  }

  noteSlowStores({ stores }: BackupResult): void {
    this.#slowStores = stores.filter(({ error }) => error?.code === 'store-slow').map(({ store }) => store);
  }

  forgetCaughtUpStores({ stores }: BackupInventory): void {
    const isBehind = (name: string): boolean => stores.some(({ store, missing }) => store === name && missing > 0);
    this.#slowStores = this.#slowStores.filter(isBehind);
  }

  /** Does nothing while the task is running. */
  start(): void {
    if (this.#running !== undefined) return;
    const newestId = this.#newestId;
    this.#running = this.#copyWhileProgressing(newestId)
      .catch((error: unknown) => this.#context.logger.error({ error: asError(error) }, 'unexpected error while completing copies'))
      .finally(() => {
        this.#running = undefined;
        const hasNewerBackup = this.#newestId !== newestId;
        if (hasNewerBackup && countMissingCopies(this.#inventory.stored) > 0) this.#events.onOvertaken();
      });
  }

  get #newestId(): string | undefined {
    return this.#inventory.stored.newest?.id;
  }

  /** Each job starts with the newest backup, and ends when there is a newer one. */
  async #copyWhileProgressing(newestId: string | undefined): Promise<void> {
    let missingBefore = Infinity;
    while (!this.#context.stopping.aborted && this.#budgetMs > 0) {
      const missing = countMissingCopies(this.#inventory.stored);
      if (missing === 0 || missing >= missingBefore) return;
      missingBefore = missing;

      const wereWaiting = hasWaitingBackups(this.#inventory.stored);
      const { hasFailedCopy } = await this.#runJob(newestId);
      await this.#inventory.run();
      if (wereWaiting && !hasWaitingBackups(this.#inventory.stored)) this.#events.onWaitingEnded();
      if (hasFailedCopy || this.#newestId !== newestId) return;
    }
  }

  async #runJob(newestId: string | undefined): Promise<{ readonly hasFailedCopy: boolean }> {
    const { clock, config, logger } = this.#context;
    logger.info({}, 'completing missing copies');
    if (newestId !== undefined && this.#slowStores.length > 0) this.#copying = { id: newestId, to: this.#slowStores };
    const startedMs = clock.monotonicMs();
    const lines = await runTaskJob(this.#context, { kind: 'copy', request: { cluster: config().name } });
    this.#copying = undefined;
    this.#budgetMs -= clock.monotonicMs() - startedMs;

    const failed = lines?.filter(({ outcome }) => outcome === 'failed') ?? [];
    // A copy that cannot succeed must not keep new backups from the store.
    this.#slowStores = lines === undefined ? [] : this.#slowStores.filter((store) => failed.every(({ to }) => to !== store));
    for (const { id, to, error } of failed)
      logger.warn(
        { id, to, error },
        withRetryNote('a missing copy could not be completed', 'it will be retried, at the latest after the next backup', error),
      );
    return { hasFailedCopy: failed.length > 0 };
  }
}

// Builds missing key indexes, and verifies the backups in which that finds damage.

export class KeyIndexTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  #mayBeMissing = true;
  /** Backups that were verified because their index could not be built. */
  readonly #verified = new Set<string>();

  constructor(context: TaskContext, inventory: InventoryTask) {
    this.#context = context;
    this.#inventory = inventory;
  }

  get isDue(): boolean {
    const hasBackups = this.#inventory.stored.inventory?.newest !== undefined;
    return this.#context.config().index.enabled && this.#mayBeMissing && hasBackups;
  }

  markDue(): void {
    this.#mayBeMissing = true;
  }

  async run(): Promise<void> {
    const { config, logger } = this.#context;
    const lines = await runTaskJob(this.#context, { kind: 'index', request: { cluster: config().name } });
    if (lines === undefined) return;
    const failed = lines.filter(({ outcome }) => outcome === 'failed');
    // Without the private key, a retry cannot help.
    this.#mayBeMissing = failed.some(({ error }) => error?.code !== 'key-missing');
    for (const { id, store, error } of failed)
      logger.warn(
        { id, store, code: error?.code, reason: error?.message, error },
        'a backup has no key index, so every query must read the whole backup',
      );
    const damaged = failed.filter(({ error }) => error !== undefined && meansDamage(error.code));
    await this.#verifyOnce(damaged.map(({ id }) => id));
  }

  /** Indexing found damage as a side effect. Only a verification records it for /readyz and for restores. */
  async #verifyOnce(ids: readonly string[]): Promise<void> {
    const { config, logger } = this.#context;
    const which = [...new Set(ids)].filter((id) => !this.#verified.has(id));
    if (which.length === 0) return;
    const { name: cluster, verify } = config();
    const lines = await runTaskJob(this.#context, { kind: 'verify', request: { cluster, which, level: verify.level } });
    if (lines === undefined) return;
    for (const id of which) this.#verified.add(id);
    const failed = lines.filter(({ outcome }) => outcome === 'failed');
    for (const { id, store, code, reason } of failed)
      logger.error(
        { id, store, code, reason, error: { code, message: reason } },
        'verification failed: do not restore from this copy of the backup',
      );
    await this.#inventory.run();
  }
}

function meansDamage(code: ErrorCode): boolean {
  return ERRORS[code].exit === ERRORS['verification-failed'].exit;
}

// Requests the proofs that could not be made when their backups were taken.

export class ProofTask {
  readonly #context: TaskContext;
  readonly #inventory: InventoryTask;
  /** Backups that no member can confirm anymore. */
  readonly #unprovable = new Set<string>();

  constructor(context: TaskContext, inventory: InventoryTask) {
    this.#context = context;
    this.#inventory = inventory;
  }

  /** A proof that would stall a member for too long waits for the proof window. */
  get isDue(): boolean {
    const { clock, config } = this.#context;
    const { proof } = config();
    const { open } = windowAt(proof.window, clock.now());
    const wanting = this.#inventory.stored.inventory?.proof.wanting ?? [];
    const provable = wanting.filter(({ id }) => !this.#unprovable.has(id));
    return proof.enabled && provable.some(({ code }) => open || code !== 'stall-too-long');
  }

  async run(): Promise<void> {
    const { config, logger, metrics } = this.#context;
    const cluster = config().name;
    const result = await runTaskJob(this.#context, { kind: 'prove', request: { cluster } });
    if (result === undefined) return;
    recordDeferredProofs(metrics, cluster, result);
    for (const { id, outcome, code, reason, disagreement } of result.lines) {
      if (code === 'revision-compacted') this.#unprovable.add(id);
      if (outcome === 'waiting') logger.info({ id, code, reason }, 'the backup has no proof yet');
      if (disagreement !== undefined) this.#inventory.noteDisagreement(disagreement);
    }
    const hasNewVerdict = result.lines.some(({ outcome }) => outcome !== 'waiting');
    if (hasNewVerdict) await this.#inventory.run();
  }
}

// The active daemon joins the segments of the change log. A standby uploads those that it recorded while it was active.

export class ChangeLogTask {
  readonly #context: TaskContext;
  #joining: Promise<void> | undefined;
  #mayHaveLocalSegments = true;

  constructor(context: TaskContext) {
    this.#context = context;
  }

  /** The join that runs in the background, if any. */
  get running(): Promise<void> | undefined {
    return this.#joining;
  }

  /** Call this while the daemon is active, and therefore records. */
  markDeliveryDue(): void {
    this.#mayHaveLocalSegments = true;
  }

  /** Uploads the local segments, because the daemon that is now active cannot read this daemon's directory. */
  async deliver(): Promise<void> {
    if (!this.#isEnabled || !this.#mayHaveLocalSegments || this.#isRecording) return;
    const result = await runTaskJob(this.#context, { kind: 'deliver', request: { cluster: this.#context.config().name } });
    this.#mayHaveLocalSegments = result === undefined || result.waiting > 0;
  }

  /** Does nothing while an earlier join is running. */
  startJoin(): void {
    if (this.#isEnabled) this.#joining ??= this.#join().finally(() => (this.#joining = undefined));
  }

  get #isEnabled(): boolean {
    return this.#context.config().changes.keepMs !== undefined;
  }

  /** A daemon that has yielded may still record. That job uploads the segments itself. */
  get #isRecording(): boolean {
    const { config, queue } = this.#context;
    return queue.list().some(({ kind, cluster, state }) => kind === 'record' && cluster === config().name && state === 'running');
  }

  async #join(): Promise<void> {
    const { config, logNotes } = this.#context;
    const joined = await runTaskJob(this.#context, { kind: 'join', request: { cluster: config().name } });
    logNotes(joined?.flatMap(({ remark }) => remark ?? []) ?? []);
  }
}
