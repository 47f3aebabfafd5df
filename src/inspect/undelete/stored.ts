/** Opens the stores for a search for deletions, as far as they respond, and relates their backups to the running cluster. */
import { backupsFor, newestFor } from '../../catalog/choice.ts';
import { readOtherCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import { UNNAMED_CLUSTER } from '../../config/options/cluster.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { formatDurationShort } from '../../util/units.ts';
import { type KeysWithHistory, Past, type PastSources, type StoredPast, withBackupKeys } from '../before-deletion/past.ts';
import { checkSameHistory, hasClusterId, type SameEtcd } from '../same-etcd.ts';
import type { KeyRange } from '../types.ts';
import type { RunningCluster } from './running-cluster.ts';

interface NamedSources extends PastSources {
  readonly cluster: string | undefined;
}

/** `backup --to` without a configuration stores the same etcd under another name, which has its own catalog. */
export interface OtherName {
  readonly store: Store;
  readonly series: Catalog;
}

export interface StoredBackups {
  /** `own`: the backups and the change log continue in the history of the running cluster. */
  readonly kind: 'own' | 'unrelated';
  readonly sources: NamedSources & StoredPast;
  readonly same: SameEtcd;
  /** It has a newer backup. */
  readonly otherName?: OtherName | undefined;
}

interface NoBackups {
  readonly kind: 'none';
  /** Completes "no backup was searched: ". */
  readonly reason: string;
  /** The stores have failed, or were too slow. */
  readonly hasFailed?: boolean;
  /** It has a backup. */
  readonly otherName?: OtherName | undefined;
}

export type Stored = StoredBackups | NoBackups;

/** If etcd has all values, the stores only add times and earlier deletions. */
const ADVISORY_TIMEOUT_MS = 5000;

export interface StoredQuery {
  readonly running: RunningCluster;
  readonly range: KeyRange;
  /** Whether etcd has all values, so that the stores get only a short time. */
  readonly isAdvisory: boolean;
}

/** The caller provides these, because they are in higher layers. */
export interface StoreAccess<Result> {
  readonly withSources: (limited: JobContext, work: (sources: NamedSources) => Promise<Result>) => Promise<Result>;
  /** Searches the other cluster names, and returns the newest first. */
  readonly findNewerBackups: (own: StoredPast) => Promise<readonly (OtherName & { readonly kinship: 'same' | 'maybe-clone' })[]>;
}

/** A store that fails is no error, because the history of etcd may be enough. */
export async function withStored<Result>(
  context: JobContext,
  query: StoredQuery & StoreAccess<Result>,
  work: (stored: Stored) => Promise<Result>,
): Promise<Result> {
  const slow = new WardenError('store-slow', `the stores could not be read within ${formatDurationShort(ADVISORY_TIMEOUT_MS)}`);
  const opening = new AbortController();
  const timer = query.isAdvisory ? setTimeout(() => opening.abort(slow), ADVISORY_TIMEOUT_MS) : undefined;
  const limited = { ...context, signal: AbortSignal.any([context.signal, opening.signal]) };
  let hasStarted = false;
  try {
    return await query.withSources(limited, async (sources) => {
      const related = await relate(limited, query, sources);
      const otherName = query.isAdvisory ? undefined : await findOtherName(limited, query, sources, related);
      clearTimeout(timer);
      hasStarted = true;
      return work({ ...related, otherName });
    });
  } catch (error) {
    context.signal.throwIfAborted();
    if (hasStarted) throw error;
    return await work({ kind: 'none', reason: asError(error).message, hasFailed: true });
  } finally {
    clearTimeout(timer);
  }
}

/** Chooses the newest backup of the running cluster, or else the newest of any, and compares it with the cluster. */
async function relate(context: JobContext, { running, range }: StoredQuery, sources: NamedSources): Promise<Stored> {
  const { signal } = context;
  const { config, view } = running;
  const backups = sources.catalog?.backups ?? [];
  const own = newestFor('cluster-data', backups, (each) => hasClusterId(each, view));
  const backup = own ?? newestFor('cluster-data', backupsFor('current', backups));
  if (backup === undefined) return { kind: 'none', reason: 'the stores have no usable backup' };
  const stored = { ...sources, backup, range, scratchDirectory: scratchDirectory(context.config) };
  const client = new KeysClient(accessOf(config));
  const compare = ({ directory }: KeysWithHistory): Promise<SameEtcd> =>
    checkSameHistory(client, config, view, { backup, directory }, signal);
  const same = await withBackupKeys(backup, { ...stored, range: {} }, compare, signal).finally(() => client.close());
  return { kind: own === undefined || same.kind === 'other' ? 'unrelated' : 'own', sources: stored, same };
}

async function findOtherName<Result>(
  context: JobContext,
  query: StoredQuery & StoreAccess<Result>,
  sources: NamedSources,
  related: Stored,
): Promise<OtherName | undefined> {
  if (related.kind === 'none') return findUnnamedSeries(context, query, sources);
  const newer = await query.findNewerBackups(related.sources);
  return newer.find(({ kinship }) => kinship === 'same');
}

/** Without an own backup to compare with, the running cluster shows whether the backups under `default` are of this etcd. */
async function findUnnamedSeries(context: JobContext, query: StoredQuery, sources: NamedSources): Promise<OtherName | undefined> {
  if (sources.cluster === UNNAMED_CLUSTER) return undefined;
  async function searchStore(store: Store, limited: JobContext): Promise<OtherName | undefined> {
    const series = await readOtherCatalog([store], UNNAMED_CLUSTER, sources.catalog?.trust, limited);
    const related = await relate(limited, query, { ...sources, stores: [store], catalog: series });
    if (related.kind !== 'own') return undefined;
    // Every etcd with default settings has the same ID.
    const isSameEtcd = related.same.kind === 'same' || related.sources.backup.manifest.clusterId !== DEFAULT_CLUSTER_ID;
    return isSameEtcd ? { store, series } : undefined;
  }
  const searches = sources.stores.map((store) => tryBriefly((signal) => searchStore(store, { ...context, signal }), context.signal));
  return (await Promise.all(searches)).find((found) => found !== undefined);
}

/** Only the cluster's own backups extend its history. */
export function pastOf({ history }: RunningCluster, stored: Stored): Past {
  return new Past(history, stored.kind === 'own' ? stored.sources : undefined);
}

/** What a search could not read. */
export interface Unread {
  /** Why the history of etcd cannot be read. */
  readonly historyObstacle: string | undefined;
  readonly noBackupReason: string | undefined;
  readonly otherName: OtherName | undefined;
  /** Why a part of the stored data was skipped. */
  readonly failure: string | undefined;
}

export function unreadOf({ history }: RunningCluster, stored: Stored, { failure }: Past): Unread {
  return {
    historyObstacle: history.obstacle,
    noBackupReason: stored.kind === 'none' ? stored.reason : undefined,
    otherName: stored.otherName,
    failure,
  };
}

/** Runs a step that only adds to the preview. */
export async function tryBriefly<Result>(work: (signal: AbortSignal) => Promise<Result>, signal: AbortSignal): Promise<Result | undefined> {
  try {
    return await raceTimeout(ADVISORY_TIMEOUT_MS, signal, work);
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
