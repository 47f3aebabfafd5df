/** Drives all configured clusters: it calls each controller's `tick` whenever work may be due. */
import { createHash } from 'node:crypto';
import { findHeartbeatPeers } from '../config/heartbeats.ts';
import { packConfig } from '../config/pack.ts';
import { storeIdsOf, storeLocationsOf } from '../config/store-locations.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { asError } from '../errors.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import { minimum } from '../util/values.ts';
import { MAX_SLEEP_MS } from './clock.ts';
import { ClusterController, type ClusterStatus, type ControllerPorts } from './cluster/controller.ts';
import { initCounters } from './cluster/job-metrics.ts';
import { withholdsHeartbeat } from './cluster/shared-heartbeat.ts';
import { configurationFor } from './jobs/child-process.ts';

const OBSERVE_INTERVAL_MS = 60_000;
/**
 * The pause after each iteration, as a multiple of its duration, which limits CPU use with many clusters. The loop
 * still reacts within a second.
 */
const PAUSE_FACTOR = 20;
const MAX_PAUSE_MS = 1_000;
/** At this rate, hundreds of clusters are probed within seconds. */
const PROBE_BATCH_SIZE = 8;
const PROBE_BATCH_INTERVAL_MS = 100;
/** For this long after a request for the status page, the members are probed as often as the page polls the daemon. */
const PAGE_VIEW_WINDOW_MS = 60_000;
const PAGE_VIEW_INTERVAL_MS = 10_000;

export class Scheduler {
  readonly #ports: Omit<ControllerPorts, 'wake'>;
  readonly #controllers = new Map<string, ClusterController>();
  readonly #clusterMetrics = new Map<string, ClusterMetrics>();
  /** Per cluster: the locations of its stores. */
  readonly #storeLocations = new Map<string, string>();
  readonly #storeIds = new Map<string, readonly string[]>();
  /** Per cluster: a hash of the configuration that its recorder receives. */
  readonly #settings = new Map<string, string>();
  #clusters: Config['clusters'] = {};
  #wake = new AbortController();
  /** This time and the next are on the monotonic clock. */
  #tickedMs: number;
  #observedMs = -Infinity;
  #pageViewedMs = -Infinity;

  constructor(ports: Omit<ControllerPorts, 'wake'>) {
    this.#ports = ports;
    this.#tickedMs = ports.clock.monotonicMs();
  }

  /** Adds and removes clusters, and reconfigures the remaining ones. */
  async apply(config: Config, fileDigest?: string): Promise<void> {
    const { clusters, stores, stateDir } = config;
    const { logger, metrics } = this.#ports;
    this.#clusters = clusters;
    for (const [name, controller] of this.#controllers) if (clusters[name] === undefined) await this.#remove(name, controller);
    for (const cluster of Object.values(clusters)) {
      const { name } = cluster;
      const locations = storeLocationsOf(cluster, stores);
      const storesChanged = this.#storeLocations.get(name) !== locations;
      this.#storeLocations.set(name, locations);
      this.#storeIds.set(name, storeIdsOf(cluster.backup.stores, stores));
      const settings = cluster.changes.keepMs === undefined ? '' : settingsOf(name, config);
      const settingsChanged = this.#settings.get(name) !== settings;
      this.#settings.set(name, settings);
      initCounters(metrics, cluster);
      const existing = this.#controllers.get(name);
      if (existing !== undefined) {
        this.#clusterMetrics.get(name)?.configure(cluster);
        await existing.configure(cluster, { storesChanged, settingsChanged });
        existing.onConfigLoaded(config.file, fileDigest);
        continue;
      }
      const clusterMetrics = createClusterMetrics(metrics, cluster);
      this.#clusterMetrics.set(name, clusterMetrics);
      const ports = {
        ...this.#ports,
        metrics: clusterMetrics,
        logger: logger.child({ cluster: name }),
        wake: () => this.wake(),
        failingHeartbeatPeers: () => this.#findFailingHeartbeatPeers(name),
      };
      const controller = new ClusterController(cluster, stateDir, ports, () => this.#storeIds.get(name) ?? []);
      controller.onConfigLoaded(config.file, fileDigest);
      await controller.open();
      this.#controllers.set(name, controller);
    }
    this.wake();
  }

  async run(signal: AbortSignal, afterTick: () => void): Promise<void> {
    const { clock, logger, metrics } = this.#ports;
    while (!signal.aborted) {
      this.#wake = new AbortController();
      this.#tickedMs = clock.monotonicMs();
      const nowMs = clock.now();
      metrics.set('etcd_warden_scheduler_last_tick_timestamp_seconds', {}, nowMs / 1000);
      const controllers = [...this.#controllers.values()];
      const nextMs = minimum(controllers.map((controller) => controller.tick()));
      const isPageViewed = this.#tickedMs - this.#pageViewedMs < PAGE_VIEW_WINDOW_MS;
      const intervalMs = isPageViewed ? PAGE_VIEW_INTERVAL_MS : OBSERVE_INTERVAL_MS;
      if (this.#tickedMs - this.#observedMs >= intervalMs) {
        this.#observedMs = this.#tickedMs;
        void this.#observe(controllers, signal);
      }
      try {
        afterTick();
      } catch (error) {
        logger.error({ error: asError(error) }, 'unexpected error while reporting the state of the clusters; the schedules continue');
      }
      // Each cluster wakes the loop several times a minute, and every iteration ticks all clusters.
      const pauseMs = Math.min(MAX_PAUSE_MS, (clock.monotonicMs() - this.#tickedMs) * PAUSE_FACTOR);
      if (pauseMs > 0) await clock.sleep(pauseMs, signal);
      // The lower limit prevents a busy loop if a wrong time is ever returned.
      const sleepMs = Math.max(10, Math.min(isPageViewed ? PAGE_VIEW_INTERVAL_MS : MAX_SLEEP_MS, nextMs - clock.now()));
      await clock.sleep(sleepMs, AbortSignal.any([signal, this.#wake.signal]));
    }
  }

  /** Probes in batches: hundreds of concurrent probes would need a lot of memory and delay everything else. */
  async #observe(controllers: readonly ClusterController[], signal: AbortSignal): Promise<void> {
    for (const [index, controller] of controllers.entries()) {
      if (index > 0 && index % PROBE_BATCH_SIZE === 0) await this.#ports.clock.sleep(PROBE_BATCH_INTERVAL_MS, signal);
      if (signal.aborted) return;
      void controller.observe();
    }
  }

  /** Called when the status page is viewed, so that its data is at most a few seconds old. */
  onPageViewed(): void {
    this.#pageViewedMs = this.#ports.clock.monotonicMs();
    if (this.#pageViewedMs - this.#observedMs >= PAGE_VIEW_INTERVAL_MS) this.wake();
  }

  /** Makes the loop call `tick` now. */
  wake(): void {
    this.#wake.abort();
  }

  get(cluster: string): ClusterController | undefined {
    return this.#controllers.get(cluster);
  }

  /** Called when the disk of a local store responds again, because its backups may be behind. */
  onStoreRecovered(store: string): void {
    for (const controller of this.#controllers.values()) controller.onStoreRecovered(store);
  }

  statuses(): ClusterStatus[] {
    return [...this.#controllers.values()].map((controller) => controller.status());
  }

  sinceTickMs(): number {
    return this.#ports.clock.monotonicMs() - this.#tickedMs;
  }

  /** Starts no new work, and waits for the running jobs. */
  async close(): Promise<void> {
    await Promise.all([...this.#controllers.values()].map((controller) => controller.close()));
  }

  /** Lets the standbys take over immediately. */
  async resign(): Promise<void> {
    await Promise.allSettled([...this.#controllers.values()].map((controller) => controller.resign()));
  }

  #findFailingHeartbeatPeers(name: string): string[] {
    const cluster = this.#clusters[name];
    // A reload has removed the cluster during its last backup.
    if (cluster === undefined) return [];
    const nowMs = this.#ports.clock.now();
    const statuses = findHeartbeatPeers(cluster, Object.values(this.#clusters)).flatMap((peer) => this.get(peer.name)?.status() ?? []);
    return statuses.filter((status) => withholdsHeartbeat(status, nowMs)).map((status) => status.cluster);
  }

  async #remove(name: string, controller: ClusterController): Promise<void> {
    this.#controllers.delete(name);
    this.#settings.delete(name);
    this.#clusterMetrics.get(name)?.close();
    this.#clusterMetrics.delete(name);
    await controller.resign();
    void controller.close();
  }
}

/** Changes with the settings of the cluster and its stores, and with their secrets. */
function settingsOf(name: string, config: Config): string {
  return createHash('sha256')
    .update(packConfig(configurationFor(name, config)))
    .digest('hex');
}

// The metrics as one cluster's controller sees them. A job or a probe may end long after a reload has removed its
// cluster or store. Nothing would update or remove the series that it then sets, so they would alert permanently.

interface ClusterMetrics extends Metrics {
  /** Removes the series of the stores that the cluster no longer has, and ignores later values for them. */
  configure(config: ClusterConfig): void;
  /** Removes all series of the cluster, and ignores later calls: a new controller may have the same name. */
  close(): void;
}

function createClusterMetrics(metrics: Metrics, config: ClusterConfig): ClusterMetrics {
  const removedStores = new Set<string>();
  let stores = storesOf(config);
  let isClosed = false;

  function accepts({ store = '' }: { readonly store?: string }): boolean {
    return !isClosed && !removedStores.has(store);
  }

  return {
    ...metrics,
    set(name, labels, value) {
      if (accepts(labels)) metrics.set(name, labels, value);
    },
    add(name, labels, by) {
      if (accepts(labels)) metrics.add(name, labels, by);
    },
    observe(name, labels, value) {
      if (accepts(labels)) metrics.observe(name, labels, value);
    },
    remove(name, labels) {
      if (!isClosed) metrics.remove(name, labels);
    },
    forgetCluster(cluster, names) {
      if (!isClosed) metrics.forgetCluster(cluster, names);
    },
    configure(next) {
      for (const store of stores) removedStores.add(store);
      stores = storesOf(next);
      for (const store of stores) removedStores.delete(store);
      for (const store of removedStores) metrics.forgetStore(config.name, store);
    },
    close() {
      isClosed = true;
      metrics.forgetCluster(config.name);
    },
  };
}

function storesOf({ backup, changes }: ClusterConfig): readonly string[] {
  return [...backup.stores, ...changes.stores];
}
