/** Runs restore drills on a schedule, with one job per store so that other clusters get a turn. */
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import type { DrillResult } from '../../drill/drill.ts';
import { failedDrill, isArchivedResult, overdueMs, type DrillSummary, type DrillRecord } from '../../verify/drill-summary.ts';
import type { ClusterContext } from './context.ts';
import { isActive } from './leader-election.ts';
import { ScheduledTask } from './slots.ts';
import type { StateFile } from '../../disk/state-file.ts';
import type { DrillState } from './state-files.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';

export interface DrillContext extends ClusterContext {
  /** A store may reject or expire the record of a drill, so the daemon persists the results too. */
  readonly stateFile: StateFile<DrillState>;
}

/** Times are in Unix milliseconds. */
export interface DrillStatus {
  readonly enabled: boolean;
  readonly maxAgeMs: number;
  readonly nextMs: number | undefined;
  /** The store whose drill is queued or running. */
  readonly running: string | undefined;
  /** In configuration order. */
  readonly stores: readonly DrillSummary[];
}

export class DrillSchedule {
  readonly #context: DrillContext;
  readonly #work: ScheduledTask;
  #config: ClusterConfig;
  #known = new Map<string, DrillSummary>();
  #lastInventory: BackupInventory | undefined;
  #running: string | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(config: ClusterConfig, context: DrillContext) {
    this.#context = context;
    this.#config = config;
    this.#work = new ScheduledTask(config.drill.schedule, context, () => {
      this.#running = undefined;
      context.wake();
    });
  }

  /** Loads the saved state. Call this before the first tick. */
  async open(): Promise<void> {
    const { state, problem } = await this.#context.stateFile.read();
    this.#known = new Map(state);
    if (problem !== undefined)
      this.#context.logger.warn(
        { reason: problem, error: problem },
        'cannot load the drill state; the daemon reads earlier drill results from the stores',
      );
  }

  configure(config: ClusterConfig): void {
    for (const store of this.#config.backup.stores)
      this.#context.metrics.remove('etcd_warden_drill_overdue', { cluster: config.name, store });
    this.#config = config;
    this.#work.configure(config.drill.schedule);
  }

  /** Starts the drills that are due. A missed slot is caught up once. @returns when to call this again */
  tick(nowMs: number, inventory: BackupInventory | undefined): number {
    this.#mergeInventory(inventory, nowMs);
    this.#recordMetrics(nowMs);
    return this.#work.tick(nowMs, (slotMs) => {
      if (inventory === undefined || slotMs === undefined || !isActive(this.#context.leadership())) return undefined;
      const due = this.#dueSince(slotMs, nowMs, inventory);
      return due.length === 0 ? undefined : () => this.#drill(due);
    });
  }

  status(): DrillStatus {
    const { drill, backup } = this.#config;
    return {
      enabled: this.#work.isScheduled,
      maxAgeMs: drill.maxAgeMs,
      nextMs: this.#work.nextMs(this.#context.clock.now()),
      running: this.#running,
      stores: backup.stores.map((store) => this.#known.get(store) ?? emptyDrillHistory(store)),
    };
  }

  async close(): Promise<void> {
    await this.#work.close();
    await this.#saving;
  }

  /** Returns the stores that had a backup at the time of the slot, and no drill since. */
  #dueSince(slotMs: number, nowMs: number, inventory: BackupInventory): string[] {
    return inventory.stores.flatMap(({ store, newestVerifiedMs, error }) => {
      if (newestVerifiedMs === undefined || error !== undefined || !this.#config.backup.stores.includes(store)) return [];
      const { firstMs = -Infinity, last } = this.#known.get(store) ?? {};
      // A drill dated in the future comes from a wrong clock, so it does not count.
      const isDone = last !== undefined && last.atMs >= slotMs && last.atMs <= nowMs;
      return firstMs <= slotMs && !isDone ? [store] : [];
    });
  }

  async #drill(stores: readonly string[]): Promise<void> {
    const { queue, clock, metrics, stopping } = this.#context;
    const cluster = this.#config.name;
    for (const store of stores) {
      if (stopping.aborted) return;
      this.#running = store;
      const job = queue.submit({ kind: 'drill', request: { cluster, stores: [store] } });
      const result = await job.done;
      const atMs = clock.now();
      const isError = result instanceof WardenError;
      if (isError && result.code === 'interrupted') return;
      // The job could not remove the restored data, which is the whole database in plain text.
      if (isError && (result.code === 'job-crashed' || result.code === 'job-stalled'))
        await queue.submit({ kind: 'sweep', request: { cluster } }).done;
      const { store: _, ...drill }: DrillResult & { readonly atMs: number } = isError
        ? { store, atMs, outcome: 'inconclusive', reason: result.message }
        : { ...result[0]!, atMs };
      const startedMs = queue.get(job.id)?.startedAtMs;
      if (startedMs !== undefined) metrics.set('etcd_warden_drill_duration_seconds', { cluster, store }, (atMs - startedMs) / 1000);
      metrics.add('etcd_warden_drills_total', { cluster, store, outcome: drill.outcome });
      this.#log(store, drill);
      const found = {
        ...emptyDrillHistory(store),
        last: drill,
        ...(drill.outcome === 'ok' ? { sound: drill } : {}),
        ...(drill.outcome === 'failed' ? { failed: drill } : {}),
      };
      this.#known.set(store, withKnownDrills(found, this.#known, atMs));
      this.#save();
      this.#recordMetrics(atMs);
    }
  }

  #log(store: string, drill: DrillRecord): void {
    const { logger } = this.#context;
    const { outcome, atMs: _, ...rest } = drill;
    const fields = { store, ...rest, ...(outcome === 'ok' ? {} : { error: { code: rest.code, message: rest.reason ?? outcome } }) };
    if (outcome === 'failed') logger.error(fields, 'drill failed: a restore from this store would not reproduce the data of the backup');
    else if (isArchivedResult(rest))
      logger.info(fields, 'drill skipped by design: the data in this store must first be restored from the archive tier');
    else if (outcome === 'inconclusive') logger.warn(fields, 'the drill could not run');
    else if (rest.reason !== undefined) logger.warn(fields, 'drill succeeded, but it checked less than configured');
    else logger.info(fields, 'drill succeeded');
  }

  #mergeInventory(inventory: BackupInventory | undefined, nowMs: number): void {
    if (inventory === undefined || inventory === this.#lastInventory) return;
    this.#lastInventory = inventory;
    const before = JSON.stringify([...this.#known.values()]);
    for (const entry of inventory.drills) this.#known.set(entry.store, withKnownDrills(entry, this.#known, nowMs));
    if (JSON.stringify([...this.#known.values()]) !== before) this.#save();
  }

  #recordMetrics(nowMs: number): void {
    const { metrics } = this.#context;
    const cluster = this.#config.name;
    const { enabled, maxAgeMs, stores } = this.status();
    for (const entry of stores) {
      const { store, last, sound } = entry;
      if (enabled) metrics.set('etcd_warden_drill_overdue', { cluster, store }, overdueMs(entry, maxAgeMs, nowMs) === undefined ? 0 : 1);
      // After a reload, the name may mean another store, which has had no drill.
      if (last === undefined) metrics.remove('etcd_warden_drill_failed', { cluster, store });
      else metrics.set('etcd_warden_drill_failed', { cluster, store }, failedDrill(entry) === undefined ? 0 : 1);
      if (sound === undefined) {
        this.#forgetSuccess(store);
        continue;
      }
      const { level = 'offline', atMs, recoveryMs } = sound;
      metrics.set('etcd_warden_drill_last_success_timestamp_seconds', { cluster, store, level }, atMs / 1000);
      if (recoveryMs !== undefined) metrics.set('etcd_warden_drill_recovery_seconds', { cluster, store }, recoveryMs / 1000);
    }
  }

  #forgetSuccess(store: string): void {
    const { metrics } = this.#context;
    const cluster = this.#config.name;
    metrics.remove('etcd_warden_drill_recovery_seconds', { cluster, store });
    for (const level of ['started', 'offline'])
      metrics.remove('etcd_warden_drill_last_success_timestamp_seconds', { cluster, store, level });
  }

  #save(): void {
    const { logger, stateFile } = this.#context;
    this.#saving = this.#saving
      .then(() => stateFile.write(this.#known))
      .catch((error: unknown) =>
        logger.warn({ error: asError(error) }, 'cannot save the drill results; after a restart, the daemon will read the stores instead'),
      );
  }
}

function emptyDrillHistory(store: string): DrillSummary {
  return { store, firstMs: undefined, last: undefined, sound: undefined, failed: undefined };
}

/** Adds what was saved under the store's name, unless the name then meant another store. */
export function withKnownDrills(entry: DrillSummary, known: DrillState, nowMs: number): DrillSummary {
  const saved = known.get(entry.store) ?? entry;
  const isOtherStore = saved.address !== undefined && entry.address !== undefined && saved.address !== entry.address;
  if (isOtherStore) return entry;
  const unlessDisregarded = (drill: DrillRecord | undefined): DrillRecord | undefined =>
    drill?.outcome === 'failed' && entry.disregardedMs?.includes(drill.atMs) === true ? undefined : drill;
  return mergeDrillHistories({ ...saved, last: unlessDisregarded(saved.last), failed: unlessDisregarded(saved.failed) }, entry, nowMs);
}

/**
 * Keeps the newer of each pair of drills, and the older first backup. A drill dated in the future comes from a wrong
 * clock, so any other drill counts as newer.
 */
export function mergeDrillHistories(a: DrillSummary, b: DrillSummary, nowMs: number): DrillSummary {
  const newer = (one: DrillRecord | undefined, other: DrillRecord | undefined): DrillRecord | undefined => {
    if (one === undefined || other === undefined) return one ?? other;
    const isAhead = one.atMs > nowMs;
    if (isAhead !== other.atMs > nowMs) return isAhead ? other : one;
    return other.atMs > one.atMs ? other : one;
  };
  return {
    store: a.store,
    address: b.address ?? a.address,
    firstMs: a.firstMs === undefined || b.firstMs === undefined ? (a.firstMs ?? b.firstMs) : Math.min(a.firstMs, b.firstMs),
    last: newer(a.last, b.last),
    sound: newer(a.sound, b.sound),
    failed: newer(a.failed, b.failed),
  };
}
