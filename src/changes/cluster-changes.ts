/** Lists the change log of a cluster, for commands and jobs that inspect its backups. */
import type { Catalog } from '../catalog/types.ts';
import type { Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import type { KeptChanges } from './retention.ts';
import { readStoredChanges, type StoredChanges, type StoredSegment } from './segments/segments.ts';
import { withBaseBackups } from './store-bases.ts';

export interface ClusterChanges extends KeptChanges<StoredSegment>, StoredChanges {
  /** The holders that are configured to have the whole change log. */
  readonly recordedTo?: readonly string[];
}

/** Stores that could not be listed before are not queried again. */
type Listed = Pick<Catalog, 'cluster' | 'unreachable'>;

type ChangesContext = Pick<JobContext, 'config' | 'logger' | 'signal'>;

/** Returns the stores whose change log is unknown and may depend on any backup. Without `keepMs`, they probably have none. */
export function unlistedChanges(changes: ClusterChanges | undefined): ClusterChanges['unreachable'] {
  return changes?.keepMs === undefined ? [] : changes.unreachable;
}

/**
 * For a cluster that is not configured, only the stores show whether a daemon records a change log.
 * @param stores the open stores that hold the backups of the cluster
 * @returns undefined if the cluster is configured without a change log
 */
export async function readClusterChanges(
  stores: readonly Store[],
  { cluster, unreachable }: Listed,
  context: ChangesContext,
): Promise<ClusterChanges | undefined> {
  const { clusters, file } = context.config;
  const settings = clusters[cluster] ?? (file === undefined ? Object.values(clusters)[0] : undefined);
  const keepMs = settings?.changes.keepMs;
  if (file !== undefined && settings !== undefined && keepMs === undefined) return undefined;
  return withChangesStores(stores, cluster, context, async (all) => {
    const readable = all.filter(({ name }) => !unreachable.some(({ store }) => store === name));
    const stored = await readStoredChanges(readable, cluster, context.signal);
    const failed = new Set([...unreachable, ...stored.unreachable].map(({ store }) => store));
    const configured = keepMs === undefined ? [] : (settings?.changes.stores ?? []);
    const isHolder = (name: string): boolean => configured.includes(name) || stored.segments.some((each) => each.stores.includes(name));
    const baseStores = settings?.backup.baseStores ?? [];
    const holders = stores.map(({ name }) => name).filter((name) => !failed.has(name) && isHolder(name));
    const recordedTo = holders.filter((name) => configured.includes(name));
    const isUnknown = configured.length > 0 && configured.every((name) => failed.has(name));
    return { ...stored, keepMs, holders, recordedTo, baseStores, ...(isUnknown && { unknownOn: configured }) };
  });
}

/** Like {@link readClusterChanges}, and marks in the catalog which base backups the stores lack. */
export async function readChangesAndBases(
  stores: readonly Store[],
  catalog: Catalog,
  context: ChangesContext & Pick<JobContext, 'now'>,
): Promise<{ readonly catalog: Catalog; readonly changes: ClusterChanges | undefined }> {
  const changes = await readClusterChanges(stores, catalog, context);
  return { catalog: withBaseBackups(catalog, changes, context.now().getTime()), changes };
}

/** Also opens the stores of the change log that `--from` or `--to` leaves out, unless the caller has left out further stores. */
export async function withChangesStores<Result>(
  stores: readonly Store[],
  cluster: string,
  { config, logger }: ChangesContext,
  work: (stores: readonly Store[]) => Promise<Result>,
): Promise<Result> {
  const missing = missingStores(stores, config.clusters[cluster]);
  return missing.length === 0 ? work(stores) : withStores(config, missing, logger, (opened) => work([...stores, ...opened]));
}

function missingStores(stores: readonly Store[], settings: Config['clusters'][string] | undefined): readonly string[] {
  const isOpen = (name: string): boolean => stores.some((store) => store.name === name);
  return settings?.backup.stores.every(isOpen) === true ? settings.changes.stores.filter((name) => !isOpen(name)) : [];
}
