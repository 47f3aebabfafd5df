/**
 * Finds backups that were deleted or overwritten, and that a store still keeps as old versions. Retention hides only old
 * backups whose lock has expired. A hidden backup that is locked, or newer than every visible one, means an attack or a
 * mistake.
 */
import { asError, WardenError } from '../errors.ts';
import { allBackupsPrefix, parseKey } from '../format/object-keys.ts';
import { readOriginals } from '../store/hidden-objects.ts';
import type { ObjectVersion, Store, Versions } from '../store/types.ts';
import { pushAll } from '../util/values.ts';
import { clusterText } from '../util/names.ts';
import { plural } from '../util/words.ts';
import { command } from '../util/quote.ts';
import { abortAfter } from '../util/timeouts.ts';
import type { Catalog } from './types.ts';

export interface HiddenBackups {
  readonly store: string;
  readonly location: string;
  readonly cluster: string;
  /** Newest first. */
  readonly ids: readonly string[];
  /** Whether the first is newer than every visible backup in the store. If not, all of them are locked. */
  readonly isNewest: boolean;
  /** The commands that make the first readable. Empty unless it is soft-deleted. */
  readonly undelete: readonly string[];
}

export interface HiddenReport {
  readonly hidden: readonly HiddenBackups[];
  /** One sentence for each store that could not be checked. */
  readonly unchecked: readonly string[];
}

interface StoredBackup {
  readonly id: string;
  /** The manifest or the data, or both. Empty for a visible backup. */
  readonly hidden: readonly ObjectVersion[];
}

const TIMEOUT_MS = 15_000;
/** Locks expire oldest first, so the search ends at the first batch without a lock. */
const LOCK_BATCH_SIZE = 16;

/**
 * @param cluster undefined for all clusters
 * @throws only when the signal aborts
 */
export async function findHiddenBackups(stores: readonly Store[], cluster: string | undefined, signal: AbortSignal): Promise<HiddenReport> {
  const [hidden, unchecked]: [HiddenBackups[], string[]] = [[], []];
  const search = async ({ name: store, location }: Store, versions: Versions): Promise<void> => {
    const limited = abortAfter(TIMEOUT_MS, signal);
    const originals = await readOriginals(versions, cluster === undefined ? '' : allBackupsPrefix(cluster), limited);
    for (const [name, backups] of backupsByCluster(originals.values())) {
      const firstVisible = backups.findIndex((backup) => backup.hidden.length === 0);
      const newer = firstVisible === -1 ? backups : backups.slice(0, firstVisible);
      const older = backups.slice(newer.length).filter((backup) => backup.hidden.length > 0);
      const locked = await findLocked(versions, older, limited).catch((error: unknown) => {
        if (newer.length === 0) throw error;
        return [];
      });
      const all = [...newer, ...locked];
      const undelete = all[0]?.hidden.flatMap(({ key, state }) =>
        state === 'soft-deleted' ? (versions.undeleteCommand?.(key) ?? []) : [],
      );
      if (undelete !== undefined)
        hidden.push({ store, location, cluster: name, ids: all.map(({ id }) => id), isNewest: newer.length > 0, undelete });
    }
  };
  await Promise.all(
    stores.map(async (store) => {
      try {
        if (store.versions !== undefined) await search(store, store.versions);
      } catch (error) {
        signal.throwIfAborted();
        const hint = error instanceof WardenError && error.hint !== undefined ? `; ${error.hint}` : '';
        unchecked.push(`deleted backups in ${store.name} not checked (${asError(error).message}${hint})`);
      }
    }),
  );
  return { hidden: sortHidden(hidden), unchecked: unchecked.toSorted() };
}

/** Newest first. */
function sortHidden(hidden: readonly HiddenBackups[]): HiddenBackups[] {
  return hidden.toSorted((a, b) => b.ids[0]!.localeCompare(a.ids[0]!));
}

/** Returns the backups that have a manifest and data, newest first. */
function backupsByCluster(originals: Iterable<ObjectVersion>): Map<string, StoredBackup[]> {
  const parts = [...originals].flatMap((object) => {
    const parsed = parseKey(object.key);
    return parsed?.type === 'manifest' || parsed?.type === 'data' ? [{ ...parsed, object }] : [];
  });
  return new Map(
    Array.from(
      Map.groupBy(parts, ({ cluster }) => cluster),
      ([cluster, own]) => [
        cluster,
        [...Map.groupBy(own, ({ id }) => id)]
          .filter(([, objects]) => new Set(objects.map(({ type }) => type)).size === 2)
          .map(([id, objects]) => ({ id, hidden: objects.map(({ object }) => object).filter(({ state }) => state !== 'current') }))
          .toSorted((a, b) => (a.id < b.id ? 1 : -1)),
      ],
    ),
  );
}

async function findLocked(versions: Versions, newestFirst: readonly StoredBackup[], signal: AbortSignal): Promise<StoredBackup[]> {
  const locked: StoredBackup[] = [];
  for (let at = 0; at < newestFirst.length; at += LOCK_BATCH_SIZE) {
    const batch = newestFirst.slice(at, at + LOCK_BATCH_SIZE);
    const results = await Promise.all(batch.map(({ hidden }) => versions.isLocked(hidden[0]!, { signal })));
    if (!results.includes(true)) break;
    const lockedInBatch = batch.filter((_, index) => results[index]);
    pushAll(locked, lockedInBatch);
  }
  return locked;
}

export function hiddenText({ location, cluster, ids, isNewest }: HiddenBackups): string {
  const subject = plural(ids.length, `1 backup of ${clusterText(cluster)} was`, `${ids.length} backups of ${clusterText(cluster)} were`);
  const which = plural(ids.length, 'it', 'them');
  const why = isNewest ? 'is newer than every visible backup there' : 'is still locked';
  return `${subject} deleted or overwritten in ${location}, but the store still keeps ${which}: ${ids[0]} ${why}`;
}

export function recoveryCommands({ cluster, ids, undelete }: HiddenBackups): string[] {
  return [...undelete, command('etcd-warden', 'restore', ids[0]!, '--plan', '--cluster', cluster, '--include-deleted')];
}

// Searches for hidden backups while the catalog is read. Each takes a round trip for every thousand objects.

/** On a thin link, the two would time each other out. After this time the search stops, and is repeated after the catalog. */
const MAX_OVERLAP_MS = 5_000;

interface CatalogWithHidden<Listed> {
  readonly catalog: Listed;
  /** Those in the stores that the catalog could list. */
  readonly hidden: readonly HiddenBackups[];
}

/** @throws the error of `reading` */
export async function searchHiddenDuring<Listed extends Pick<Catalog, 'unreachable'>>(
  reading: Promise<Listed>,
  stores: readonly Store[],
  cluster: string,
  signal: AbortSignal,
): Promise<CatalogWithHidden<Listed>> {
  const stop = new AbortController();
  const overlapping = AbortSignal.any([signal, stop.signal]);
  const timer = setTimeout(() => stop.abort(), MAX_OVERLAP_MS);
  const early = new Map(stores.map((store) => [store, searchEarly(store)]));

  async function searchEarly(store: Store): Promise<HiddenReport | undefined> {
    const report = await findHiddenBackups([store], cluster, overlapping).catch(() => undefined);
    // A search that is stopped while it reads the locks returns only the newest backups.
    return overlapping.aborted ? undefined : report;
  }

  async function finishSearch(store: Store): Promise<readonly HiddenBackups[]> {
    const report = (await early.get(store)) ?? (await findHiddenBackups([store], cluster, signal));
    return report.hidden;
  }

  try {
    const catalog = await reading.finally(() => clearTimeout(timer));
    const reachable = stores.filter(({ name }) => !catalog.unreachable.some(({ store }) => store === name));
    const found = await Promise.all(reachable.map(finishSearch));
    return { catalog, hidden: sortHidden(found.flat()) };
  } finally {
    stop.abort();
  }
}
