/** Searches the stores for backups of the same etcd under other cluster names. same-etcd.ts has the rule. */
import { loadIdentities } from '../../archive/age/age.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { newestFor } from '../../catalog/choice.ts';
import { compareFingerprints, saltOf } from '../../catalog/history/fingerprints.ts';
import { readOtherCatalog } from '../../catalog/load.ts';
import { listOtherNames, readNamedBackups } from '../../catalog/other-names.ts';
import { inParallel } from '../../catalog/scan.ts';
import { settingsOf } from '../../catalog/signing.ts';
import type { Backup, Catalog, Trust } from '../../catalog/types.ts';
import { UNNAMED_CLUSTER } from '../../config/options/cluster.ts';
import type { JobContext } from '../../context.ts';
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import type { Manifest } from '../../format/types.ts';
import { openCopies } from '../../inspect/copies.ts';
import { readHead } from '../../mvcc/head.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { candidatesIn, type Compared, isNewer, type Kinship, kinshipOf, mayBeOfEtcd, referenceFor } from './same-etcd.ts';

export const SEARCH_TIMEOUT_MS = 10_000;
const CONCURRENT_NAMES = 16;

type Context = Pick<JobContext, 'config' | 'signal'>;

/** The backups under another name in one store. */
interface StoredSeries {
  readonly store: Store;
  readonly series: Catalog;
}

export interface Relative extends StoredSeries {
  readonly backup: Backup;
  readonly kinship: Exclude<Kinship, 'other'>;
}

export interface Search<Found> {
  readonly found: readonly Found[];
  /** The stores in which some name could not be read in time. A name that this user may not read is ignored. */
  readonly slowStores: readonly string[];
}

/**
 * Finds the usable backups that are newer than `latest`, newest first. They need the same signatures as the own backups.
 * @throws only when the signal aborts
 */
export async function findNewerBackups(
  stores: readonly Store[],
  own: Catalog,
  latest: Backup,
  context: Context,
): Promise<Search<Relative>> {
  const { found: related, slowStores } = await readRelatedSeries(stores, own, own.trust, context);
  const newer = await inParallel(related, CONCURRENT_NAMES, context.signal, async (stored): Promise<Relative[]> => {
    const backup = newestFor('restore', candidatesIn(stored.series, own));
    const mayBeNewer = backup !== undefined && isNewer(own, latest, { backup, series: stored.series, records: SAME_HISTORY });
    if (!mayBeNewer) return [];
    const compared = await compare(own, stored, backup, context);
    const kinship = kinshipOf(own, compared);
    return kinship !== 'other' && isNewer(own, latest, compared) ? [{ ...stored, backup, kinship }] : [];
  });
  return { found: newer.flat().toSorted((a, b) => b.backup.asOfMs - a.backup.asOfMs), slowStores };
}

/**
 * Finds the series that have backups of this etcd, whatever their age and their signatures.
 * @throws only when the signal aborts
 */
export async function findSeriesOfEtcd(stores: readonly Store[], own: Catalog, context: Context): Promise<Search<Relative>> {
  const { found: related, slowStores } = await readRelatedSeries(stores, own, undefined, context);
  const relatives = await inParallel(related, CONCURRENT_NAMES, context.signal, async (stored): Promise<Relative[]> => {
    const candidates = candidatesIn(stored.series, own);
    const newestOfGenerations = new Map(candidates.map((backup) => [backup.generationId, backup]));
    for (const backup of [...newestOfGenerations.values()].reverse()) {
      const kinship = kinshipOf(own, await compare(own, stored, backup, context));
      if (kinship !== 'other') return [{ ...stored, backup, kinship }];
    }
    return [];
  });
  return { found: relatives.flat(), slowStores };
}

/** Searches each store alone, so that one that hangs hides nothing in the others. */
async function readRelatedSeries(
  stores: readonly Store[],
  own: Catalog,
  trust: Trust | undefined,
  { config, signal }: Context,
): Promise<Search<StoredSeries>> {
  const found: StoredSeries[] = [];
  const slowStores: string[] = [];

  async function readSeries(store: Store, name: string, limited: AbortSignal): Promise<void> {
    const series = await readOtherCatalog([store], name, trust, { config, signal: limited });
    if (candidatesIn(series, own).length > 0) found.push({ store, series });
  }

  /** A shared bucket may have hundreds of names. One manifest of each shows whether the others are worth reading. */
  async function searchListedNames(store: Store, limited: AbortSignal): Promise<void> {
    const names = (await listOtherNames([store], own.cluster, config, limited)).filter((name) => name !== UNNAMED_CLUSTER);
    await inParallel(names, CONCURRENT_NAMES, limited, async (name) => {
      const named = await readNamedBackups(store, name, limited).catch(() => undefined);
      if (named !== undefined && mayBeOfEtcd(own, named.newest)) await readSeries(store, name, limited);
    });
  }

  // The usual second name is read directly, because the top level of a bucket may be slow or forbidden.
  const isUnnamedOther = own.cluster !== UNNAMED_CLUSTER && (config.file === undefined || !Object.hasOwn(config.clusters, UNNAMED_CLUSTER));
  const searchStore = (store: Store): Promise<unknown> =>
    raceTimeout(SEARCH_TIMEOUT_MS, signal, (limited) =>
      Promise.all([isUnnamedOther ? readSeries(store, UNNAMED_CLUSTER, limited) : undefined, searchListedNames(store, limited)]),
    ).catch(() => slowStores.push(store.name));
  await Promise.all(stores.filter(({ name }) => own.unreachable.every(({ store }) => store !== name)).map(searchStore));
  signal.throwIfAborted();
  return { found: found.toSorted((a, b) => stores.indexOf(a.store) - stores.indexOf(b.store)), slowStores };
}

async function compare(own: Catalog, { store, series }: StoredSeries, backup: Backup, context: Context): Promise<Compared> {
  const reference = referenceFor(own, backup)?.manifest;
  if (reference?.history === undefined) return { backup, series, records: unknownBecause('not-compared', 'there are no fingerprints') };
  const records = await raceTimeout(SEARCH_TIMEOUT_MS, context.signal, (signal) =>
    compareRecords(reference, backup, store, { ...context, signal }),
  ).catch(() => unknownBecause('unreadable', 'the backup cannot be read or decrypted'));
  context.signal.throwIfAborted();
  return { backup, series, records };
}

/** Fingerprints are salted with the cluster name, so two manifests cannot be compared. This reads a few pages of the snapshot. */
async function compareRecords(reference: Manifest, backup: Backup, store: Store, { config, signal }: Context): Promise<HistoryComparison> {
  const identities = await loadIdentities(settingsOf(config, reference.cluster));
  const snapshot = await openCopies(backup, { stores: [store], identities, signal });
  try {
    const db = await openBolt(snapshot.file, signal);
    const records = await db.bucket('key', signal);
    if (records === undefined) return unknownBecause('unreadable', 'the snapshot has no keys');
    const head = await readHead(db, signal);
    return await compareFingerprints(reference.history?.records ?? [], records, head, { salt: saltOf(reference), signal });
  } finally {
    await snapshot.close();
  }
}
