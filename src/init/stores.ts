/** Checks the stores before `init` relies on them. */
import { existsSync } from 'node:fs';
import { relatedClusterIds } from '../catalog/generations/cluster-ids.ts';
import { listClusters } from '../catalog/clusters.ts';
import { loadCatalog } from '../catalog/load.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import type { LocalStoreConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { isRoot } from '../util/links.ts';
import { refused, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';
import { DEFAULT_CLUSTER_ID } from '../platform/instances/match.ts';
import { type STEPS, testStores } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { command } from '../util/quote.ts';
import { ADD_USER, asServiceUser, deniedError, isClosedToRoot, readServiceUser, USER } from './handover.ts';

/**
 * @returns warnings
 * @throws WardenError with the code of the store's error
 */
export async function requireWorkingStores(
  stores: readonly Store[],
  context: JobContext,
  steps?: readonly (typeof STEPS)[number][],
): Promise<string[]> {
  return (await testStores(stores, context, steps)).flatMap(({ location, done, error }) => {
    if (error === undefined) return [];
    // Object lock and append-only policies refuse deletions on purpose.
    if (done.includes('read') && done.includes('list')) return [`retention cannot remove old backups: ${error.message}`];
    const { code, message, hint } = error;
    throw new WardenError(code, `the store ${location} failed its test: ${message}`, hint === undefined ? {} : { hint });
  });
}

/** Stores record their listings in the state directory. Nothing can be created below this one. */
export function withoutState(context: JobContext): JobContext {
  return { ...context, config: { ...context.config, stateDir: '/dev/null' } };
}

/**
 * Opens the stores that exist, without writing anything. Directories that are closed to root get their own call of
 * `find`, as the service's user.
 * @returns the first result that is not undefined
 */
export async function findInExistingStores<Result>(
  given: JobContext,
  find: (stores: readonly Store[], context: JobContext) => Promise<Result | undefined>,
): Promise<Result | undefined> {
  const context = withoutState(given);
  const { config, logger } = context;
  const findIn = async (names: readonly string[]): Promise<Result | undefined> => {
    if (names.length === 0) return undefined;
    return withStores(config, names, logger, async (stores) => {
      await requireWorkingStores(stores, context, ['list']);
      return find(stores, context);
    });
  };

  const open: string[] = [];
  const closed: LocalStoreConfig[] = [];
  for (const store of Object.values(config.stores)) {
    if (store.type !== 'local') open.push(store.name);
    else if (isRoot() && (await isClosedToRoot(store.path))) closed.push(store);
    else if (existsSync(store.path)) open.push(store.name);
  }

  const found = await findIn(open);
  if (found !== undefined || closed.length === 0) return found;
  const user = await readServiceUser();
  if (user === undefined) throw missingUserError(closed[0]!.path);
  for (const { name, path } of closed) {
    const result = await asServiceUser(user, () => findIn([name])).catch((error: unknown) => {
      throw error instanceof WardenError && error.code === 'store-denied' ? deniedError(path, user, undefined) : error;
    });
    if (result !== undefined) return result;
  }
  return undefined;
}

function missingUserError(path: string): WardenError {
  return refused(
    `root cannot read ${path}, as on an NFS export with root_squash, and the user ${USER} does not exist yet`,
    `run \`${command(...ADD_USER)}\`, with --uid if other hosts use this store. Then run init again`,
  );
}

/**
 * Finds the backups that `run` or `backup` took of this cluster without a name. With a second name in the store, every
 * command would need `--cluster`, and no retention would remove the earlier backups.
 * @returns nothing if the stores already have backups under `name`
 */
export async function findUnnamedBackups(name: string, view: ClusterView, given: JobContext): Promise<readonly Backup[]> {
  const found = await findInExistingStores(given, async (stores, context) => {
    const { clusters } = await listClusters(stores, context);
    if (clusters.includes(name) || !clusters.includes(UNNAMED_CLUSTER)) return undefined;
    const catalog = await loadCatalog(stores, UNNAMED_CLUSTER, context);
    return isCatalogOf(view, catalog) ? catalog.backups : undefined;
  });
  return found ?? [];
}

function isCatalogOf(view: ClusterView, catalog: Catalog): boolean {
  const clusterId = hex(view.clusterId);
  if (!relatedClusterIds(catalog).includes(clusterId)) return false;
  if (clusterId !== DEFAULT_CLUSTER_ID) return true;
  // Unrelated hosts share this ID, so the name of the member must match too.
  return catalog.backups.some(({ manifest }) => view.members.some(({ name }) => name === manifest.member?.name));
}
