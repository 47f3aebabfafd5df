/**
 * Discovers clusters that have backups in the stores but are not configured. The status page shows them. With `watch`,
 * the daemon also evaluates, verifies and drills their backups.
 */
import {
  discoveryGapsOf,
  type DiscoveryResult,
  hasInventory,
  type InventoriedCluster,
  madeProgress,
  type ScannedCluster,
} from '../../backup/inventory/discovery-result.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { StateFile } from '../../disk/state-file.ts';
import type { Finding } from '../../doctor/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { NO_CLUSTER } from '../jobs/registry.ts';
import type { ClusterContext } from './context.ts';
import type { ClusterStatus } from './controller.ts';
import { DrillSchedule } from './drill-schedule.ts';
import { recordInventory } from './job-metrics.ts';
import { newer } from './post-backup/stored-backups.ts';
import { protectionStateFile, ProtectionTracker } from './protection-tracker.ts';
import { drillStateFile, knownClustersFile } from './state-files.ts';
import { VerificationSchedule } from './verification-schedule.ts';

const INTERVAL_MS = 60 * 60_000;
const WATCH_INTERVAL_MS = 15 * 60_000;
const RETRY_MS = 60_000;
/** Configured clusters are listed first, but only for this long, because their stores may hang. */
const FIRST_WAIT_MS = 60_000;
/** This many names fit into the state file. A bucket with more contains unrelated directories, or has another writer. */
const MAX_CLUSTERS = 5_000;

type Ports = Omit<ClusterContext, 'leadership' | 'stopping'>;

export class ClusterDiscovery {
  readonly #ports: Ports;
  readonly #openedMs: number;
  readonly #discovered = new Map<string, DiscoveredCluster>();
  /** Per cluster: the marker of its last inventory. Empty for clusters that are known only from before a restart. */
  #marks: Readonly<Record<string, string>> = {};
  #config: Config | undefined;
  #settings = '';
  #stateFile: StateFile<readonly string[]> | undefined;
  /** On the monotonic clock. */
  #dueMs = -Infinity;
  #pendingScan: Promise<void> | undefined;
  #stopped = false;
  #isFirstScanPending = true;
  /** Why some clusters may be unknown. Undefined if all stores were listed. */
  #gap: string | undefined = 'the stores are being listed';
  /** The number of consecutive incomplete scans. A single one is not reported, because it is retried right away. */
  #gaps = Infinity;

  constructor(ports: Ports) {
    this.#ports = ports;
    this.#openedMs = ports.clock.monotonicMs();
  }

  /** Call this before the controllers of the configured clusters start. */
  async configure(config: Config): Promise<void> {
    const { stateDir, watched, clusters } = config;
    const isFirst = this.#config === undefined;
    this.#config = config;
    // After a reload, a store may be new, or a cluster may have been removed from the configuration.
    this.#dueMs = -Infinity;
    for (const name of [...this.#discovered.keys()].filter((name) => Object.hasOwn(clusters, name) || watched === undefined))
      this.#drop(name);
    for (const cluster of this.#discovered.values()) await cluster.configure(config);
    // Changed options or stores can affect every inventory.
    const settings = JSON.stringify([watched, config.stores]);
    if (settings !== this.#settings) this.#marks = Object.fromEntries(Array.from(this.#discovered.keys(), (name) => [name, '']));
    this.#settings = settings;
    if (watched === undefined) return;
    this.#stateFile ??= knownClustersFile(stateDir);
    if (isFirst) this.#marks = Object.fromEntries((await this.#stateFile.read()).state.map((name) => [name, '']));
  }

  /** Includes the clusters that the daemon only lists. */
  statuses(): ClusterStatus[] {
    const nowMs = this.#ports.clock.now();
    return Array.from(this.#discovered.values())
      .filter(({ isDismissed }) => !isDismissed)
      .map((cluster) => cluster.status(nowMs));
  }

  /** Returns the clusters that are treated like configured clusters. */
  watched(): ClusterStatus[] {
    return this.#config?.watched === undefined ? [] : this.statuses();
  }

  get isFirstScanPending(): boolean {
    return this.#isFirstScanPending;
  }

  get dismissed(): readonly string[] {
    return Array.from(this.#discovered).flatMap(([name, { isDismissed }]) => (isDismissed ? [name] : []));
  }

  /**
   * Returns the problems of the discovery itself.
   * @param config the daemon's configuration, because readiness probes arrive before `configure` is called
   */
  findings(config = this.#config): Finding[] {
    if (config?.watched === undefined || this.#gap === undefined || this.#gaps < 2) return [];
    return [{ code: 'watch-incomplete', measured: this.#gap }];
  }

  /** @param areListed whether the stores of all configured clusters were listed */
  tick(areListed: boolean): void {
    const { clock, logger } = this.#ports;
    if (this.#config === undefined || this.#stopped) return;
    const [nowMs, { http, watched }] = [clock.now(), this.#config];
    for (const [cluster, found] of this.#discovered) {
      try {
        found.tick(nowMs);
      } catch (error) {
        logger.error({ cluster, error: asError(error) }, 'unexpected error in a task for this cluster; all other tasks continue');
      }
    }
    if (Object.keys(this.#config.stores).length === 0 && this.#discovered.size === 0) return;
    // Without `watch`, only the status page shows them.
    if (watched === undefined && http.listen === undefined) return;
    const atMs = clock.monotonicMs();
    if (this.#pendingScan !== undefined || atMs < this.#dueMs) return;
    if (!areListed && atMs - this.#openedMs < FIRST_WAIT_MS) return;
    this.#dueMs = atMs + (watched === undefined ? INTERVAL_MS : WATCH_INTERVAL_MS);
    this.#pendingScan = this.#scan(this.#config)
      .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error while discovering clusters'))
      .finally(() => {
        this.#pendingScan = undefined;
        this.#ports.wake();
      });
  }

  async close(): Promise<void> {
    this.#stopped = true;
    await this.#pendingScan;
    await Promise.all(Array.from(this.#discovered.values(), (cluster) => cluster.close()));
  }

  async #scan(config: Config): Promise<void> {
    const { queue, logger, clock } = this.#ports;
    const request = { cluster: NO_CLUSTER, configured: Object.keys(config.clusters), known: this.#marks } as const;
    const result = await queue.submit({ kind: 'others', request }).done;
    // After a reload, the next scan lists the right stores.
    if (this.#config !== config) return;
    if (!(result instanceof WardenError)) await this.#applyScan(result, config);
    else if (result.code !== 'interrupted') {
      this.#reportGap(result.message);
      logger.warn({ error: result }, 'cannot scan the stores for clusters that are not in the configuration');
    }
    if (this.#gap !== undefined && config.watched !== undefined) this.#dueMs = Math.min(this.#dueMs, clock.monotonicMs() + RETRY_MS);
  }

  async #applyScan(result: DiscoveryResult, config: Config): Promise<void> {
    const { clusters, failed, isCut } = result;
    const { logger } = this.#ports;
    const { watched } = config;
    const isNew = ({ name }: { readonly name: string }): boolean => !this.#discovered.has(name);
    const opening = clusters
      .filter(hasInventory)
      .filter(isNew)
      .slice(0, MAX_CLUSTERS - this.#discovered.size)
      .map(async (scanned): Promise<[string, DiscoveredCluster]> => {
        const cluster = new DiscoveredCluster(scanned, { ...this.#ports, logger: logger.child({ cluster: scanned.name }) });
        await cluster.configure(config);
        return [scanned.name, cluster];
      });
    const added = await Promise.all(opening);
    if (this.#config !== config) {
      await Promise.all(added.map(([, cluster]) => cluster.close()));
      return;
    }
    for (const scanned of clusters) this.#discovered.get(scanned.name)?.update(scanned, Object.keys(failed));
    for (const [name, cluster] of added) this.#discovered.set(name, cluster);
    const names = new Set(clusters.map(({ name }) => name));
    const problems = discoveryGapsOf(result, config.stores);
    // A watched cluster that has lost all its backups is still included in the result.
    if (watched === undefined && !isCut && Object.keys(failed).length === 0)
      for (const name of [...this.#discovered.keys()].filter((name) => !names.has(name))) this.#drop(name);
    this.#marks = { ...this.#marks, ...Object.fromEntries(clusters.map(({ name, mark }) => [name, mark])) };
    if (isCut) {
      problems.push(`the scan continues (clusters discovered so far: ${this.#discovered.size})`);
      if (madeProgress(clusters)) this.#dueMs = -Infinity;
    }
    if (names.size > MAX_CLUSTERS) problems.push(`there are more than ${MAX_CLUSTERS} clusters`);
    if (this.#isFirstScanPending && result.skipped !== undefined)
      logger.warn({ directories: result.skipped }, 'some directories hold too much other data to be searched for clusters');
    this.#reportGap(problems.length === 0 ? undefined : problems.join('; '));
    await this.#saveNames();
  }

  /** Logs each reason once. */
  #reportGap(gap: string | undefined): void {
    const { logger } = this.#ports;
    if (gap !== this.#gap && this.#config?.watched !== undefined) {
      if (gap !== undefined) logger.warn({ reason: gap }, 'not all clusters in the stores can be watched');
      else logger.info({ clusters: this.#discovered.size, dismissed: this.dismissed.length }, 'all clusters in the stores are watched');
    }
    this.#isFirstScanPending = false;
    this.#gap = gap;
    this.#gaps = gap === undefined ? 0 : this.#gaps + 1;
  }

  #drop(name: string): void {
    const { metrics } = this.#ports;
    const found = this.#discovered.get(name);
    this.#discovered.delete(name);
    this.#marks = Object.fromEntries(Object.entries(this.#marks).filter(([each]) => each !== name));
    metrics.forgetCluster(name);
    // A drill may keep running for hours, and set metrics when it finishes.
    void found?.close().then(() => {
      if (!this.#discovered.has(name) && !Object.hasOwn(this.#config?.clusters ?? {}, name)) metrics.forgetCluster(name);
    });
  }

  async #saveNames(): Promise<void> {
    if (this.#stateFile === undefined) return;
    await this.#stateFile
      .write([...this.#discovered.keys()])
      .catch((error: unknown) => this.#ports.logger.debug({ error: asError(error) }, 'cannot save the names of the watched clusters'));
  }
}

// A cluster that is known only from its backups: it is not configured, and this daemon has no access to its etcd. With
// `watch`, its backups are evaluated, verified and drilled like those of a configured cluster.

interface Schedules {
  readonly verification: VerificationSchedule;
  readonly drills: DrillSchedule;
  readonly protection: ProtectionTracker;
}

/** Once its stores have not been listed for this long, a cluster that had recent backups is not reported as overdue. */
const STALE_INVENTORY_MS = 45 * 60_000;

class DiscoveredCluster {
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
      protectionSince: this.#schedules?.protection.state,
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
    const verification = { ...inventory.verification, sound: own };
    recordInventory(metrics, cluster, { ...inventory, verification }, inventory.newestComplete?.timeMs);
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
