/**
 * A cluster that is known only from its backups: it is not configured, and this daemon has no access to its etcd. With
 * `watch`, its backups are evaluated, verified and drilled like those of a configured cluster.
 */
import type { ScannedCluster, InventoriedCluster } from '../../backup/inventory/discovery-result.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { newer } from './post-backup/stored-backups.ts';
import type { ClusterContext } from './context.ts';
import type { ClusterStatus } from './controller.ts';
import { DrillSchedule } from './drill-schedule.ts';
import { recordInventory } from './job-metrics.ts';
import { ProtectionTracker, protectionStateFile } from './protection-tracker.ts';
import { drillStateFile } from './state-files.ts';
import { VerificationSchedule } from './verification-schedule.ts';

interface Schedules {
  readonly verification: VerificationSchedule;
  readonly drills: DrillSchedule;
  readonly protection: ProtectionTracker;
}

/** Once its stores have not been listed for this long, a cluster that had recent backups is not reported as overdue. */
const STALE_INVENTORY_MS = 45 * 60_000;

export class DiscoveredCluster {
  readonly #name: string;
  readonly #context: ClusterContext;
  readonly #stopping = new AbortController();
  /** When the cluster was discovered. This daemon could not verify or drill its backups before that. */
  readonly #discoveredMs: number;
  #file: string | undefined;
  /** Undefined without `watch`. */
  #config: ClusterConfig | undefined;
  #schedules: Schedules | undefined;
  #scanned: InventoriedCluster;
  #scannedMs: number;
  /** The inventory for the schedules, adjusted so that the time allowed for the first drill starts at discovery. */
  #inventory: BackupInventory;

  constructor(scanned: InventoriedCluster, context: Omit<ClusterContext, 'leadership' | 'stopping'>) {
    this.#name = scanned.name;
    this.#context = { ...context, leadership: () => ({ role: 'watcher' }), stopping: this.#stopping.signal };
    this.#scanned = scanned;
    this.#discoveredMs = context.clock.now();
    this.#scannedMs = this.#discoveredMs;
    this.#inventory = startingAt(this.#discoveredMs, scanned.inventory);
  }

  get isDismissed(): boolean {
    return this.#scanned.dismissed === true;
  }

  async configure({ watched, stateDir, file }: Pick<Config, 'watched' | 'stateDir' | 'file'>): Promise<void> {
    this.#file = file;
    const before = this.#config;
    this.#config = watched && this.#settings(watched);
    if (this.#config === undefined) {
      await this.#closeSchedules();
      return;
    }
    if (before !== undefined && this.#schedules !== undefined) {
      const { verification, drills } = this.#schedules;
      for (const part of [verification, drills]) part.configure(this.#config);
      return;
    }
    const context = this.#context;
    const schedules = {
      verification: new VerificationSchedule(this.#config, context, () => {}),
      drills: new DrillSchedule(this.#config, { ...context, stateFile: drillStateFile(stateDir, this.#name) }),
      protection: new ProtectionTracker({ ...context, state: protectionStateFile(stateDir, this.#name) }),
    };
    await Promise.all([schedules.drills.open(), schedules.protection.open()]);
    this.#schedules = schedules;
    this.#recordMetrics();
  }

  /**
   * Applies the result of a scan of the stores.
   * @param failed the names of stores that were not listed completely
   */
  update({ inventory, ...found }: ScannedCluster, failed: readonly string[]): void {
    // A store that was not listed may have newer backups.
    if (!this.#scanned.inventory.stores.some(({ store }) => failed.includes(store))) this.#scannedMs = this.#context.clock.now();
    if (inventory === undefined) {
      this.#scanned = { ...this.#scanned, ...found };
      return;
    }
    const stores = this.#scanned.inventory.stores.map(({ store }) => store);
    this.#scanned = { ...found, inventory: withFailedStores(this.#scanned.inventory, inventory, failed) };
    this.#inventory = startingAt(this.#discoveredMs, this.#scanned.inventory);
    if (this.#config === undefined) return;
    const settings = this.#settings(this.#config);
    if (settings.backup.stores.join() !== stores.join()) {
      this.#config = settings;
      this.#schedules?.drills.configure(settings);
    }
    this.#recordMetrics();
  }

  /** Starts the work that is due. */
  tick(nowMs: number): void {
    if (this.#schedules === undefined || this.isDismissed) return;
    const { verification, drills, protection } = this.#schedules;
    verification.tick(nowMs, this.#inventory);
    drills.tick(nowMs, this.#inventory);
    protection.tick(this.status(nowMs), nowMs);
    const { metrics } = this.#context;
    const [labels, maxAgeMs] = [{ cluster: this.#name }, this.#maxAgeMs(nowMs)];
    // Another daemon may export its own limit, which must then take effect.
    if (maxAgeMs === Infinity) metrics.remove('etcd_warden_backup_max_age_seconds', labels);
    else metrics.set('etcd_warden_backup_max_age_seconds', labels, maxAgeMs / 1000);
  }

  status(nowMs: number): ClusterStatus {
    const { inventory } = this.#scanned;
    const { newest, newestComplete, unaccepted, proof } = inventory;
    return {
      cluster: this.#name,
      isDiscovered: true,
      file: this.#file,
      leadership: this.#schedules === undefined ? undefined : { role: 'watcher' },
      maxAgeMs: this.#maxAgeMs(nowMs),
      nextSlotMs: undefined,
      running: undefined,
      consecutiveFailures: 0,
      lastError: undefined,
      inventory,
      newest,
      newestComplete,
      unaccepted,
      disagreement: proof.disagreement,
      maintenance: { enabled: false, signals: undefined, running: undefined, nextMs: undefined, last: undefined, error: undefined },
      drills: this.#schedules?.drills.status() ?? {
        enabled: false,
        maxAgeMs: Infinity,
        nextMs: undefined,
        running: undefined,
        stores: inventory.drills,
      },
      observation: undefined,
      forecast: undefined,
      doctorRun: undefined,
      leaderChanges: { hour: 0, day: 0, newest: undefined },
      protectionSinceMs: this.#schedules?.protection.sinceMs,
    };
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#closeSchedules();
  }

  async #closeSchedules(): Promise<void> {
    const schedules = this.#schedules;
    this.#schedules = undefined;
    await Promise.all(Object.values(schedules ?? {}).map((part: Schedules[keyof Schedules]) => part.close()));
  }

  /** Without `watch`, there is no age limit. */
  #maxAgeMs(nowMs: number): number {
    const { maxAgeMs = Infinity, newestComplete } = this.#scanned.inventory;
    if (this.#schedules === undefined) return Infinity;
    // While its stores cannot be read, they may contain new backups.
    const wasOverdue = newestComplete === undefined || this.#scannedMs - newestComplete.timeMs > maxAgeMs;
    return wasOverdue || nowMs - this.#scannedMs <= STALE_INVENTORY_MS ? maxAgeMs : Infinity;
  }

  /** The cluster's stores are those that contain its backups. */
  #settings(watched: ClusterConfig): ClusterConfig {
    const stores = this.#scanned.inventory.stores.map(({ store }) => store);
    return { ...watched, name: this.#name, backup: { ...watched.backup, stores } };
  }

  #recordMetrics(): void {
    const { metrics } = this.#context;
    const cluster = this.#name;
    if (this.isDismissed) metrics.forgetCluster(cluster);
    if (this.#schedules === undefined || this.isDismissed) return;
    const { inventory } = this.#scanned;
    const { sound } = inventory.verification;
    // Another daemon may have verified the backups until it stopped. This daemon can be overdue only with its own verifications.
    const own = this.#config?.verify.schedule.cron === undefined ? [] : sound.filter(({ atMs }) => atMs >= this.#discoveredMs);
    recordInventory(
      metrics,
      cluster,
      { ...inventory, verification: { ...inventory.verification, sound: own } },
      inventory.newestComplete?.timeMs,
    );
    metrics.set('etcd_warden_leader', { cluster }, 1);
  }
}

function startingAt(discoveredMs: number, inventory: BackupInventory): BackupInventory {
  return {
    ...inventory,
    drills: inventory.drills.map((drill) => ({ ...drill, firstMs: drill.firstMs && Math.max(drill.firstMs, discoveredMs) })),
  };
}

/** A store that was not listed may have newer backups than the others. */
function withFailedStores(before: BackupInventory, now: BackupInventory, failed: readonly string[]): BackupInventory {
  const lost = before.stores.filter(({ store }) => failed.includes(store) && now.stores.every((each) => each.store !== store));
  if (lost.length === 0) return now;
  return {
    ...now,
    stores: [...now.stores, ...lost],
    newest: newer(before.newest, now.newest),
    newestComplete: newer(before.newestComplete, now.newestComplete),
  };
}
