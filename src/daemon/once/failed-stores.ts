/**
 * A store that hangs costs a job about ten minutes of retries. Six jobs can follow a backup, and a timer starts no run
 * while one is active. So a store that has failed the backup gets one attempt per request for the rest of the run.
 */
import type { BackupResult } from '../../backup/backup.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { type ErrorCode, errorDetails } from '../../errors.ts';

/** A backup fails with one of these if no store responds. */
const OUTAGE_CODES: ReadonlySet<ErrorCode> = new Set(['store-unavailable', 'timeout']);

export function failedStoresOf(cluster: ClusterConfig, backup: BackupResult | Error | undefined): readonly string[] {
  if (backup === undefined) return [];
  if (backup instanceof Error) return OUTAGE_CODES.has(errorDetails(backup).code) ? cluster.backup.stores : [];
  return backup.stores.filter(({ outcome }) => outcome === 'failed').map(({ store }) => store);
}

export function withoutRetries(config: Config, failedStores: readonly string[]): Config {
  const stores = { ...config.stores };
  for (const name of failedStores) {
    const store = stores[name];
    if (store !== undefined && store.type !== 'local') stores[name] = { ...store, retries: 0 };
  }
  return { ...config, stores };
}
