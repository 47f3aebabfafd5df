/** The cluster's backups, for checks that read them. The stores are opened once, on first use. */
import { catalogCache, readTrustedCatalog } from '../catalog/load.ts';
import { listClusters } from '../catalog/clusters.ts';
import type { Catalog } from '../catalog/types.ts';
import { readStoredChanges, type StoredSegment } from '../changes/segments/segments.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { openStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';

export interface OpenedBackups {
  readonly stores: readonly Store[];
  readonly catalog: Catalog;
}

export interface StoredSource {
  /** Returns undefined if the command has no stores, as with `--endpoints` alone. */
  read(): Promise<OpenedBackups | undefined>;
  close(): Promise<void>;
}

export function storedSource({ name, backup }: ClusterConfig, context: JobContext): StoredSource {
  const { config, logger } = context;
  const closed = new AbortController();
  const signal = AbortSignal.any([context.signal, closed.signal]);
  let opened: Promise<Store[]> | undefined;
  let found: Promise<OpenedBackups> | undefined;
  return {
    async read() {
      if (backup.stores.length === 0) return undefined;
      opened ??= openStores(config, backup.stores, logger);
      found ??= opened.then(async (stores) => {
        const cluster = config.file === undefined ? await detectClusterName(stores, name, signal) : name;
        return { stores, catalog: await readTrustedCatalog(stores, cluster, { config, signal }, { cache: catalogCache(config) }) };
      });
      return found;
    },
    async close() {
      closed.abort();
      const stores = (await opened?.catch(() => undefined)) ?? [];
      await Promise.allSettled(stores.map((store) => store.close()));
    },
  };
}

export async function listChangeLog(backups: OpenedBackups | undefined, signal: AbortSignal): Promise<readonly StoredSegment[]> {
  return backups === undefined ? [] : (await readStoredChanges(backups.stores, backups.catalog.cluster, signal)).segments;
}

/** Without a configuration file, the cluster name can only be taken from the backups. */
async function detectClusterName(stores: readonly Store[], name: string, signal: AbortSignal): Promise<string> {
  const { clusters } = await listClusters(stores, { signal });
  const [only = name, ...others] = clusters;
  return clusters.includes(name) || others.length > 0 ? name : only;
}
