/**
 * Finds data that an earlier configuration has left in the stores, and that no rule removes. Only the commands `prune`
 * and `doctor` look for it, because that takes more listings. The results are notes: they fail and notify nothing.
 */
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import { listOtherNames, type NamedBackups, readNamedBackups } from '../../catalog/other-names.ts';
import { settingsOf } from '../../catalog/signing.ts';
import { inParallel } from '../../catalog/scan.ts';
import type { Catalog } from '../../catalog/types.ts';
import { changesPrefix, listSegments } from '../../changes/segments/segments.ts';
import type { Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { clusterPrefix } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { count } from '../../util/words.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { DAY_MS, formatBytes } from '../../util/units.ts';
import { listCommandOf } from '../../suggest/store-flags.ts';

export interface UnmanagedNote {
  readonly code: 'other-cluster-name' | 'change-log-left' | 'unchecked';
  readonly store: string;
  readonly message: string;
}

interface Search {
  readonly store: Store;
  readonly catalog: Catalog;
  readonly clusterIds: readonly string[];
  readonly config: Config;
  readonly signal: AbortSignal;
}

const SEARCH_TIMEOUT_MS = 10_000;
const CONCURRENT_NAMES = 8;

/**
 * @param runningId the ID of the running cluster, which may have no backup under its present name yet
 * @throws only when the signal aborts
 */
export async function findUnmanagedData(
  stores: readonly Store[],
  catalog: Catalog,
  { config, signal }: Pick<JobContext, 'config' | 'signal'>,
  runningId?: string,
): Promise<UnmanagedNote[]> {
  const clusterIds = [...clusterIdsOf(catalog), ...(runningId === undefined ? [] : [runningId])];
  async function search(store: Store, what: string, find: (search: Search) => Promise<UnmanagedNote[]>): Promise<UnmanagedNote[]> {
    try {
      return await raceTimeout(SEARCH_TIMEOUT_MS, signal, (limited) => find({ store, catalog, clusterIds, config, signal: limited }));
    } catch (error) {
      signal.throwIfAborted();
      const message = `it is unknown whether store ${store.name} has ${what}: ${asError(error).message}`;
      return [{ code: 'unchecked', store: store.name, message }];
    }
  }
  const reachable = stores.filter(({ name }) => catalog.unreachable.every(({ store }) => store !== name));
  const searches = reachable.flatMap((store) => [
    search(store, 'backups under another cluster name', findOtherNames),
    search(store, 'an unused change log', findUnusedChangeLog),
  ]);
  return (await Promise.all(searches)).flat();
}

async function findOtherNames({ store, catalog, clusterIds, config, signal }: Search): Promise<UnmanagedNote[]> {
  const names = await listOtherNames([store], catalog.cluster, config, signal);
  const notes = await inParallel(names, CONCURRENT_NAMES, signal, async (name): Promise<UnmanagedNote[]> => {
    // In a shared store, the backups of other teams are often not readable.
    const backups = await readNamedBackups(store, name, signal).catch(() => undefined);
    if (backups === undefined || !clusterIds.includes(backups.newest.clusterId)) return [];
    return [{ code: 'other-cluster-name', store: store.name, message: otherNameText(store, name, backups, config) }];
  });
  return notes.flat();
}

function otherNameText(store: Store, name: string, backups: NamedBackups, config: Config): string {
  const { clusterId, time } = backups.newest;
  return [
    `store ${store.name} has ${count(backups.count, 'backup')} under the cluster name ${name}, the newest from ${dayOf(Date.parse(time))} with the same cluster ID ${clusterId}.`,
    'Unrelated etcds can have the same ID. This configuration neither prunes nor copies these backups.',
    `To keep them, do nothing. If no cluster needs them, delete ${store.location}/${clusterPrefix(name)} manually.`,
    `To see them, run: ${listCommandOf(config, store.name, name)}`,
  ].join(' ');
}

async function findUnusedChangeLog({ store, catalog, config, signal }: Search): Promise<UnmanagedNote[]> {
  const { cluster, backups } = catalog;
  if (settingsOf(config, cluster)?.changes.keepMs !== undefined) return [];
  const segments = await listSegments(store, cluster, { signal });
  if (segments.length === 0) return [];
  const newestMs = segments.reduce((newest, { storedMs }) => Math.max(newest, storedMs), 0);
  // Flags do not show whether a daemon still records the change log.
  const hasFallenBehind = backups.some(({ timeMs }) => timeMs > newestMs + DAY_MS);
  if (config.file === undefined && !hasFallenBehind) return [];

  const bytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
  const message = [
    `store ${store.name} has ${count(segments.length, 'change log segment')} (${formatBytes(bytes)}), the newest from ${dayOf(newestMs)}.`,
    'Segments hold keys and values, and are not pruned without changes.keep. To keep using them, set changes.keep.',
    `If no daemon records this change log, delete ${store.location}/${changesPrefix(cluster)} manually: backups do not need it`,
  ].join(' ');
  return [{ code: 'change-log-left', store: store.name, message }];
}

function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 10);
}
