/** Chooses among the cluster names in the stores, for a command that was given none. */
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { inParallel } from '../../catalog/scan.ts';
import { UNNAMED_CLUSTER } from '../../config/options/cluster.ts';
import type { JobContext } from '../../context.ts';
import { clusterPrefix, parseKey } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { findSeriesOfEtcd, SEARCH_TIMEOUT_MS } from './search.ts';

const CONCURRENT_LISTINGS = 16;

export interface NameInStore {
  readonly name: string;
  readonly store: Store;
}

/** Finds the names that have a backup with this ID or ID prefix. Leaves out what cannot be listed in time. */
export async function findNamesWithBackup(
  stores: readonly Store[],
  names: readonly string[],
  id: string,
  signal: AbortSignal,
): Promise<NameInStore[]> {
  const found: NameInStore[] = [];
  async function search(store: Store, name: string, limited: AbortSignal): Promise<void> {
    for await (const { key } of store.list(`${clusterPrefix(name)}${id}`, { signal: limited }))
      if (parseKey(key)?.type === 'manifest') return void found.push({ name, store });
  }
  const searchStore = (store: Store): Promise<unknown> =>
    raceTimeout(SEARCH_TIMEOUT_MS, signal, (limited) =>
      inParallel(names, CONCURRENT_LISTINGS, limited, (name) => search(store, name, limited).catch(() => undefined)),
    );
  await Promise.allSettled(stores.map(searchStore));
  signal.throwIfAborted();
  return found;
}

/**
 * Nobody has chosen the name `default`. If it is only a second label of one other name, that one counts: its service
 * goes on after a restore. latest.ts still notices a newer backup under `default`.
 * @returns undefined if the names stand for several etcds, or an operator has chosen several
 */
export async function findNameBesideDefault(
  stores: readonly Store[],
  names: readonly string[],
  context: Pick<JobContext, 'config' | 'signal'>,
): Promise<string | undefined> {
  const [name, another] = names.filter((each) => each !== UNNAMED_CLUSTER);
  if (name === undefined || another !== undefined) return undefined;
  const catalog = await readTrustedCatalog(stores, name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS });
  const { found } = await findSeriesOfEtcd(stores, catalog, context);
  return found.some(({ series, kinship }) => series.cluster === UNNAMED_CLUSTER && kinship === 'same') ? name : undefined;
}
