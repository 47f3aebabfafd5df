/**
 * The metrics as one cluster's controller sees them. A job or a probe may end long after a reload has removed its
 * cluster or store. Nothing would update or remove the series that it then sets, so they would alert permanently.
 */
import type { ClusterConfig } from '../../config/types.ts';
import type { Metrics } from '../../telemetry/metrics.ts';

export interface ClusterMetrics extends Metrics {
  /** Removes the series of the stores that the cluster no longer has, and ignores later values for them. */
  configure(config: ClusterConfig): void;
  /** Removes all series of the cluster, and ignores later calls: a new controller may have the same name. */
  close(): void;
}

export function createClusterMetrics(metrics: Metrics, config: ClusterConfig): ClusterMetrics {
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
