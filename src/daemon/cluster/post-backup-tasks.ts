/**
 * The tasks that follow the backups of one cluster: take an inventory of the stores, prune old backups, sweep
 * leftovers, request missing proofs, build key indexes and complete missing copies. A failed task is retried in the
 * next run.
 */
import type { BackupResult } from '../../backup/backup.ts';
import type { PruneOptions } from '../../backup/cleanup/prune.ts';
import { failedRemovalsOf } from '../../backup/shortcomings.ts';
import type { StoredChange } from '../../changes/recorder/recording-report.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { windowAt } from '../../config/time-window.ts';
import type { Failure } from '../../doctor/backups/facts.ts';
import { asError, errorDetails, ERRORS, WardenError } from '../../errors.ts';
import { timeOfId } from '../../format/ids.ts';
import type { StoreNote } from '../../store/types.ts';
import type { ClusterContext } from './context.ts';
import type { JobRequest, JobResult, JobKind } from '../jobs/registry.ts';
import { isActive } from './leader-election.ts';
import { INVENTORY_METRICS, recordDeferredProofs, recordPrune, recordInventory } from './job-metrics.ts';
import type { InventoryBackup, BackupInventory } from '../../backup/inventory/inventory.ts';

/** What the daemon knows about the backups in the stores. */
export interface StoredBackups {
  /** The latest inventory of the stores. */
  readonly inventory: BackupInventory | undefined;
  /** Why there is no inventory, if every attempt has failed. */
  readonly listingError?: Failure | undefined;
  readonly newest: InventoryBackup | undefined;
  readonly newestComplete: InventoryBackup | undefined;
  /** The newest generation, if an operator has yet to accept it. */
  readonly unaccepted: BackupInventory['unaccepted'];
  /** Set while cluster members have different data. */
  readonly disagreement: BackupInventory['proof']['disagreement'];
}

const INTERVAL_MS = 60 * 60_000;
/** This is short because an operator who mounts a store's missing disk then waits for the status to recover. */
const MISSING_STORE_INTERVAL_MS = 60_000;
/** A store that responds again gets its missing copies within this time. */
const UNREACHABLE_STORE_INTERVAL_MS = 5 * 60_000;
/** How many inventories a standby takes per `maxAge`, so that the active daemon's backups do not appear too old. */
const STANDBY_INVENTORIES_PER_MAX_AGE = 4;
/** A standby without a recent backup is unready until it has listed the next backup of the active daemon. */
const UNREADY_STANDBY_INTERVAL_MS = 60_000;
const MIN_INTERVAL_MS = 10_000;
/** The first backup waits at most this long for the first inventory, even if a store hangs. */
const INVENTORY_WAIT_MS = 60_000;
/** Once one store has responded, the first inventory waits this long for the other stores. */
const FIRST_INVENTORY_GRACE_MS = 10_000;
/** A sweep skips recent files, so the leftovers of a crash must age first. */
const SWEEP_INTERVAL_MS = 24 * 60 * 60_000;
const SINGLE_RUN_COPIES_MS = 15 * 60_000;

const NOTHING_STORED: StoredBackups = {
  inventory: undefined,
  newest: undefined,
  newestComplete: undefined,
  unaccepted: undefined,
  disagreement: undefined,
};

export class PostBackupTasks {
  readonly #context: ClusterContext;
  readonly #relatedClusterId: () => string | undefined;
  readonly #uploaded: () => StoredChange | undefined;
  #config: ClusterConfig;
  #stored = NOTHING_STORED;
  #running: Promise<void> | undefined;
  #rerunRequested = false;
  #startedMs = -Infinity;
  /** Copies may take hours, so they run concurrently with the other tasks. */
  #copies: Promise<void> | undefined;
  /** The backup with which the running copy job starts, and the stores that wait for it. */
  #copying: PruneOptions['copying'];
  /** No copy job starts after the earlier ones have used up this time. */
  #copyBudgetMs = Infinity;
  #slowStores: readonly string[] = [];
  /** Joining change log segments also runs concurrently. */
  #joins: Promise<unknown> | undefined;
  #inventoryDue = true;
  /** A backup has ended since the last inventory started. */
  #isInventoryOutdated = false;
  #pruneDue = false;
  #indexDue = true;
  /** Change log segments may be waiting on this host. */
  #deliveryDue = true;
  /** On the monotonic clock. */
  #sweepDueMs = -Infinity;
  /** Found by a deferred proof, so no manifest records it. */
  #laterDisagreement: StoredBackups['disagreement'];
  /** What the last prune could not remove. */
  #failedRemovals: readonly string[] = [];
  /** Backups that no member can confirm anymore. */
  readonly #unprovable = new Set<string>();
  /** Backups that were verified because their index could not be built. */
  readonly #verified = new Set<string>();
  /** Notes about stores that have already been logged. */
  readonly #logged = new Set<string>();

  /**
   * @param relatedClusterId returns the ID of the running cluster, if it took part in a recovery
   * @param uploaded returns the newest change that the recorder has uploaded
   */
  constructor(
    config: ClusterConfig,
    context: ClusterContext,
    relatedClusterId: () => string | undefined = () => undefined,
    uploaded: () => StoredChange | undefined = () => undefined,
  ) {
    this.#uploaded = uploaded;
    this.#relatedClusterId = relatedClusterId;
    this.#config = config;
    this.#context = context;
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
  }

  get stored(): StoredBackups {
    return this.#config.backup.enabled ? this.#stored : NOTHING_STORED;
  }

  /** The schedule waits for this inventory, because the stores may already have a backup for the current slot. */
  get inventoryDue(): boolean {
    return this.#inventoryDue;
  }

  /** Whether the inventory includes all backups that this daemon knows of. */
  get isInventoryCurrent(): boolean {
    return !this.#inventoryDue && !this.#isInventoryOutdated;
  }

  /** The stores that were too slow for a backup, and have not caught up. Only copies upload to them. */
  get slowStores(): readonly string[] {
    return this.#slowStores;
  }

  /** Leaves a long backlog to later runs, because a timer takes no backup while this one lasts. */
  limitCopies(): void {
    this.#copyBudgetMs = SINGLE_RUN_COPIES_MS;
  }

  get isBusy(): boolean {
    return this.#running !== undefined || this.#copies !== undefined;
  }

  /** Discards what is known after the stores have changed. The new stores may be empty. */
  reset(): void {
    this.#stored = NOTHING_STORED;
    this.#context.metrics.forgetCluster(this.#config.name, INVENTORY_METRICS);
    this.#inventoryDue = true;
    this.start();
  }

  /** Requests a new inventory, because another daemon may have taken backups. */
  requireInventory(): void {
    this.#inventoryDue = true;
    if (this.#running !== undefined) void this.#limitWait();
  }

  /** Adds a backup that is not in an inventory yet. */
  backupTaken({ outcome, proof, disagreement, newGeneration, stores }: BackupResult, backup: InventoryBackup): void {
    this.#slowStores = stores.filter(({ error }) => error?.code === 'store-slow').map(({ store }) => store);
    this.#isInventoryOutdated = true;
    this.#pruneDue = true;
    this.#indexDue = true;
    const before = this.#stored;
    const isCompared = proof !== undefined || disagreement !== undefined;
    if (isCompared) this.#laterDisagreement = undefined;
    this.#stored = {
      inventory: before.inventory,
      newest: backup,
      newestComplete: outcome === 'complete' ? backup : before.newestComplete,
      unaccepted:
        newGeneration === undefined
          ? before.unaccepted
          : newGeneration.accepted
            ? undefined
            : { lineage: newGeneration.lineage, clusterId: '' },
      disagreement: isCompared ? disagreement : before.disagreement,
    };
  }

  /** Requests a sweep after a crashed job, whose leftovers use space that the next job needs. */
  requireSweep(): void {
    this.#sweepDueMs = -Infinity;
  }

  /** Starts the tasks if they are due. @returns when to call this again */
  tick(nowMs: number): number {
    if (this.#running !== undefined || this.#context.stopping.aborted || !this.#config.backup.enabled) return Infinity;
    const intervalMs = this.#intervalMs();
    const sinceMs = nowMs - this.#startedMs;
    // Negative if the clock was set back.
    if (this.#inventoryDue || sinceMs >= intervalMs || sinceMs < 0 || this.#proofWindowHasOpened(nowMs)) this.start();
    return this.#startedMs + intervalMs;
  }

  /** If the tasks are already running, they run once more afterwards. */
  start(): void {
    const { clock, logger, stopping, wake } = this.#context;
    if (stopping.aborted || !this.#config.backup.enabled) return;
    this.#startedMs = clock.now();
    if (this.#inventoryDue) void this.#limitWait();
    this.#rerunRequested = true;
    this.#running ??= this.#runWhileRequested()
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a post-backup task'))
      .finally(() => {
        this.#running = undefined;
        // A request may have arrived after the loop had ended.
        if (this.#rerunRequested) this.start();
        wake();
      });
  }

  /** Waits until no task is running, including those that other tasks start. */
  async settled(): Promise<void> {
    while (this.#running !== undefined || this.#copies !== undefined) await Promise.all([this.#running, this.#copies]);
  }

  async close(): Promise<void> {
    await Promise.all([this.#running, this.#copies, this.#joins]);
  }

  #intervalMs(): number {
    if (this.#stored.inventory?.stores.some(({ error }) => error?.code === 'store-missing') === true) return MISSING_STORE_INTERVAL_MS;
    const isUnreachable = this.#stored.inventory?.stores.some(({ error }) => error !== undefined) === true;
    const intervalMs = isUnreachable ? UNREACHABLE_STORE_INTERVAL_MS : INTERVAL_MS;
    if (isActive(this.#context.leadership())) return intervalMs;
    const { maxAgeMs } = this.#config.backup;
    const { newest } = this.#stored;
    const hasRecentBackup = newest !== undefined && this.#context.clock.now() - newest.timeMs <= maxAgeMs;
    const limitMs = hasRecentBackup || isUnreachable ? intervalMs : UNREADY_STANDBY_INTERVAL_MS;
    return Math.min(limitMs, Math.max(MIN_INTERVAL_MS, maxAgeMs / STANDBY_INVENTORIES_PER_MAX_AGE));
  }

  /** Whether the proof window has opened since the last run while backups are waiting for a proof. */
  #proofWindowHasOpened(nowMs: number): boolean {
    const { window } = this.#config.proof;
    if (window === undefined || (this.#stored.inventory?.proof.wanting.length ?? 0) === 0) return false;
    const { open, startedMs = 0 } = windowAt(window, nowMs);
    return open && this.#startedMs < startedMs;
  }

  async #limitWait(): Promise<void> {
    const { clock, logger, stopping, wake } = this.#context;
    await clock.sleep(INVENTORY_WAIT_MS, stopping);
    if (!this.#inventoryDue || stopping.aborted) return;
    this.#inventoryDue = false;
    logger.warn({}, 'listing the stores is taking too long; backups start without an inventory');
    wake();
  }

  async #runWhileRequested(): Promise<void> {
    while (this.#rerunRequested && this.#config.backup.enabled && !this.#context.stopping.aborted) {
      this.#rerunRequested = false;
      await this.#runOnce();
      this.#context.wake();
    }
  }

  async #runOnce(): Promise<void> {
    const { clock, leadership } = this.#context;
    const cluster = this.#config.name;
    const isActiveDaemon = isActive(leadership());
    if (!isActiveDaemon) this.#failedRemovals = [];
    let isListed = this.#inventoryDue && (await this.#takeInventory(FIRST_INVENTORY_GRACE_MS));
    // Only a new backup allows retention to remove old ones. Waiting backups also depend on copies and on free space.
    if (isActiveDaemon && (this.#pruneDue || this.#hasWaitingBackups())) {
      this.#pruneDue = false;
      await this.#prune();
      isListed = false;
    }
    if (!isListed) await this.#takeInventory();
    if (!isActiveDaemon) return this.#deliver();
    this.#deliveryDue = true;
    // A running copy may still use files that look like leftovers.
    if (clock.monotonicMs() >= this.#sweepDueMs && this.#copies === undefined) {
      const isSwept = await this.#run({ kind: 'sweep', request: { cluster } });
      if (isSwept) this.#sweepDueMs = clock.monotonicMs() + SWEEP_INTERVAL_MS;
    }
    await this.#prove();
    await this.#index();
    if (this.#config.changes.keepMs !== undefined) this.#joins ??= this.#join().finally(() => (this.#joins = undefined));
    if (this.#copies === undefined) this.#startCopies();
  }

  #startCopies(): void {
    const { logger } = this.#context;
    const newestId = this.#stored.newest?.id;
    this.#copies = this.#completeCopies(newestId)
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error while completing copies'))
      .finally(() => {
        this.#copies = undefined;
        // All tasks run again instead of only the copies, or a store that never catches up would prevent every sweep.
        if (this.#stored.newest?.id !== newestId && this.#countMissing() > 0) this.start();
      });
  }

  #countMissing(): number {
    return this.#stored.inventory?.stores.reduce((sum, store) => sum + store.missing, 0) ?? 0;
  }

  /** @returns undefined if the job failed */
  async #run<V extends JobKind>(job: JobRequest & { readonly kind: V }): Promise<JobResult<V> | undefined> {
    const { queue, logger, metrics } = this.#context;
    const result = await queue.submit<V>(job).done;
    if (!(result instanceof WardenError)) return result;
    if (job.kind === 'survey' && result.code !== 'interrupted') this.#markStoresUnlisted(result);
    if (job.kind === 'prune') metrics.add('etcd_warden_retention_failures_total', { cluster: this.#config.name, code: result.code });
    if (result.code !== 'interrupted')
      logger.warn({ verb: job.kind, error: result }, 'a post-backup task failed; it will be retried, at the latest after the next backup');
    return undefined;
  }

  /**
   * @param graceMs how long to wait for the other stores once one has responded; by default, there is no timeout
   * @returns false if the inventory skipped a slow store
   */
  async #takeInventory(graceMs?: number): Promise<boolean> {
    const cluster = this.#config.name;
    const clusterId = this.#relatedClusterId();
    const uploaded = this.#uploaded();
    const request = {
      cluster,
      ...(graceMs === undefined ? {} : { graceMs }),
      ...(clusterId === undefined ? {} : { clusterId }),
      ...(uploaded === undefined ? {} : { uploaded }),
    };
    const newestBefore = this.#stored.newest;
    const listed = await this.#run({ kind: 'survey', request });
    // The inventory has counted the backups of a different cluster.
    if (listed !== undefined && clusterId !== this.#relatedClusterId()) return this.#takeInventory(graceMs);
    // A backup has ended meanwhile, and the listing may lack it.
    const isOutdated = this.#stored.newest !== newestBefore;
    if (listed !== undefined && isOutdated && this.#inventoryDue) return this.#takeInventory(graceMs);
    // The schedule continues even if the inventory failed: one backup too many is better than none.
    this.#context.wake();
    this.#inventoryDue = false;
    if (listed === undefined) return true;
    this.#isInventoryOutdated = isOutdated;
    this.#applyInventory(listed);
    return !listed.stores.some(({ error }) => error?.code === 'store-slow');
  }

  #applyInventory(listed: BackupInventory): void {
    const disagreement = listed.proof.disagreement ?? this.#laterDisagreement;
    const inventory = { ...withFailedRemovals(listed, this.#failedRemovals), proof: { ...listed.proof, disagreement } };
    const isPartial = inventory.stores.some(({ error }) => error !== undefined);
    const stillKnown = (backup: InventoryBackup | undefined): InventoryBackup | undefined => {
      if (this.#isInventoryOutdated) return backup;
      // Copies in a store that could not be listed still exist.
      return isPartial ? withoutLost(backup, inventory) : undefined;
    };
    const newestVerified = newer(stillKnown(this.#stored.inventory?.newestVerified), inventory.newestVerified);
    this.#stored = {
      inventory: { ...inventory, newestVerified },
      newest: newer(stillKnown(this.#stored.newest), inventory.newest),
      newestComplete: newer(stillKnown(this.#stored.newestComplete), inventory.newestComplete),
      unaccepted: inventory.unaccepted,
      disagreement,
    };
    const isBehind = (name: string): boolean => inventory.stores.some(({ store, missing }) => store === name && missing > 0);
    if (!this.#isInventoryOutdated) this.#slowStores = this.#slowStores.filter(isBehind);
    recordInventory(this.#context.metrics, this.#config.name, inventory, this.#stored.newestComplete?.timeMs);
  }

  /** The whole job has failed, for example for lack of credentials. The last inventory must not pass for a current one. */
  #markStoresUnlisted(error: WardenError): void {
    const before = this.#stored.inventory;
    if (before === undefined) {
      this.#stored = { ...this.#stored, listingError: errorDetails(error) };
      return;
    }
    const stores = before.stores.map((store) => ({ ...store, missing: 0, error: store.error ?? errorDetails(error) }));
    this.#stored = { ...this.#stored, inventory: { ...before, stores } };
    for (const { store } of stores) this.#context.metrics.set('etcd_warden_store_reachable', { cluster: this.#config.name, store }, 0);
  }

  #hasWaitingBackups(): boolean {
    return this.#stored.inventory?.stores.some(({ waiting = 0 }) => waiting > 0) === true;
  }

  async #prune(): Promise<void> {
    const { logger, metrics } = this.#context;
    const cluster = this.#config.name;
    const result = await this.#run({ kind: 'prune', request: { cluster, ...(this.#copying && { copying: this.#copying }) } });
    if (result === undefined) return;
    recordPrune(metrics, cluster, result.lines);
    this.#failedRemovals = failedRemovalsOf(result);
    if (this.#failedRemovals.length > 0) metrics.add('etcd_warden_retention_failures_total', { cluster, code: 'retention-failed' });
    // Until this store can be listed again, the others remove backups only when they are short of space.
    for (const { store, message } of result.skipped) {
      metrics.add('etcd_warden_retention_failures_total', { cluster, code: 'store-unavailable' });
      logger.warn(
        { store, reason: message, error: { code: 'store-unavailable', message } },
        'no old backups were removed: a store that cannot be listed may have holds on them',
      );
    }
    this.#logNotes(result.remarks);
  }

  /** Uploads the local change log segments, because the daemon that is now active cannot read this daemon's directory. */
  async #deliver(): Promise<void> {
    if (!this.#deliveryDue || this.#config.changes.keepMs === undefined) return;
    const result = await this.#run({ kind: 'deliver', request: { cluster: this.#config.name } });
    this.#deliveryDue = result === undefined || result.waiting > 0;
  }

  async #join(): Promise<void> {
    const joined = await this.#run({ kind: 'join', request: { cluster: this.#config.name } });
    this.#logNotes(joined?.flatMap(({ remark }) => remark ?? []) ?? []);
  }

  /** Logs each note once. */
  #logNotes(notes: readonly StoreNote[]): void {
    for (const { code, message } of notes) {
      if (!this.#logged.has(message)) this.#context.logger.warn({ code }, message);
      this.#logged.add(message);
    }
  }

  async #prove(): Promise<void> {
    const { clock, logger, metrics } = this.#context;
    const { name: cluster, proof } = this.#config;
    const { open } = windowAt(proof.window, clock.now());
    const wanting = this.#stored.inventory?.proof.wanting ?? [];
    const isPossible = wanting.some(({ id, code }) => !this.#unprovable.has(id) && (open || code !== 'stall-too-long'));
    if (!proof.enabled || !isPossible) return;
    const result = await this.#run({ kind: 'prove', request: { cluster } });
    if (result === undefined) return;
    recordDeferredProofs(metrics, cluster, result);
    for (const { id, outcome, code, reason, disagreement } of result.lines) {
      if (code === 'revision-compacted') this.#unprovable.add(id);
      if (outcome === 'waiting') logger.info({ id, code, reason }, 'the backup has no proof yet');
      this.#laterDisagreement = disagreement ?? this.#laterDisagreement;
    }
    if (result.lines.some(({ outcome }) => outcome !== 'waiting')) await this.#takeInventory();
  }

  async #index(): Promise<void> {
    const { name: cluster, index } = this.#config;
    if (!index.enabled || !this.#indexDue || this.#stored.inventory?.newest === undefined) return;
    const lines = await this.#run({ kind: 'index', request: { cluster } });
    if (lines === undefined) return;
    const failed = lines.filter(({ outcome }) => outcome === 'failed');
    // Without the private key, a retry cannot help.
    this.#indexDue = failed.some(({ error }) => error?.code !== 'key-missing');
    for (const { id, store, error } of failed)
      this.#context.logger.warn(
        { id, store, code: error?.code, reason: error?.message, error },
        'a backup has no key index, so every query must read the whole backup',
      );
    const damage = ERRORS['verification-failed'].exit;
    await this.#verifyDamaged(failed.flatMap(({ id, error }) => (error !== undefined && ERRORS[error.code].exit === damage ? [id] : [])));
  }

  /** Indexing found damage as a side effect. Only a verification records it for /readyz and for restores. */
  async #verifyDamaged(ids: readonly string[]): Promise<void> {
    const which = [...new Set(ids)].filter((id) => !this.#verified.has(id));
    if (which.length === 0) return;
    const { name: cluster, verify } = this.#config;
    const lines = await this.#run({ kind: 'verify', request: { cluster, which, level: verify.level } });
    if (lines === undefined) return;
    for (const id of which) this.#verified.add(id);
    for (const { id, store, outcome, code, reason } of lines)
      if (outcome === 'failed')
        this.#context.logger.error(
          { id, store, code, reason, error: { code, message: reason } },
          'verification failed: do not restore from this copy of the backup',
        );
    await this.#takeInventory();
  }

  /** Each job starts with the newest backup, and ends when there is a newer one. */
  async #completeCopies(newestId: string | undefined): Promise<void> {
    const { clock, logger, stopping } = this.#context;
    for (let before = Infinity; !stopping.aborted && this.#copyBudgetMs > 0;) {
      const missing = this.#countMissing();
      if (missing === 0 || missing >= before) return;
      before = missing;
      const wereWaiting = this.#hasWaitingBackups();
      logger.info({}, 'completing missing copies');
      if (newestId !== undefined && this.#slowStores.length > 0) this.#copying = { id: newestId, to: this.#slowStores };
      const startedMs = clock.monotonicMs();
      const lines = await this.#run({ kind: 'copy', request: { cluster: this.#config.name } });
      this.#copying = undefined;
      this.#copyBudgetMs -= clock.monotonicMs() - startedMs;
      const failed = lines?.filter(({ outcome }) => outcome === 'failed') ?? [];
      // A copy that cannot succeed must not keep new backups from the store.
      this.#slowStores = lines === undefined ? [] : this.#slowStores.filter((store) => failed.every(({ to }) => to !== store));
      for (const { id, to, error } of failed)
        logger.warn({ id, to, error }, 'a missing copy could not be completed; it will be retried, at the latest after the next backup');
      await this.#takeInventory();
      if (wereWaiting && !this.#hasWaitingBackups()) {
        this.#pruneDue = true;
        this.start();
      }
      if (failed.length > 0 || this.#stored.newest?.id !== newestId) return;
    }
  }
}

function withFailedRemovals(inventory: BackupInventory, failures: readonly string[]): BackupInventory {
  if (failures.length === 0) return inventory;
  return { ...inventory, limits: [...(inventory.limits ?? []), { code: 'retention-failed', message: failures.join('; ') }] };
}

function withoutLost(backup: InventoryBackup | undefined, { losses = [], stores }: BackupInventory): InventoryBackup | undefined {
  if (backup === undefined) return undefined;
  const takenMs = timeOfId(backup.id) ?? backup.timeMs;
  const lacking = stores.filter(
    ({ error, newestVerifiedMs }) => error === undefined && (newestVerifiedMs === undefined || newestVerifiedMs < takenMs),
  );
  const isLost = losses.some((loss) => loss.foundMs > takenMs && lacking.some(({ store }) => store === loss.store));
  return isLost ? undefined : backup;
}

export function newer(a: InventoryBackup | undefined, b: InventoryBackup | undefined): InventoryBackup | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.timeMs >= b.timeMs ? a : b;
}
