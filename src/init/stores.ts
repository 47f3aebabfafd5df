/** Checks the stores before `init` relies on them. */
import { existsSync } from 'node:fs';
import { listClusters } from '../catalog/clusters.ts';
import { loadCatalog } from '../catalog/load.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { UNNAMED_CLUSTER } from '../config/load/load.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import type { JobContext } from '../context.ts';
import { refused, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';
import { DEFAULT_CLUSTER_ID } from '../platform/instances/match.ts';
import { lineageOf } from '../restore/old-data.ts';
import { testStores } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { IDENTITY, type IdentitySource } from './encryption.ts';

/**
 * @returns warnings
 * @throws WardenError with the code of the store's error
 */
export async function requireWorkingStores(stores: readonly Store[], context: JobContext, steps?: readonly ['list']): Promise<string[]> {
  return (await testStores(stores, context, steps)).flatMap(({ location, done, error }) => {
    if (error === undefined) return [];
    // Object lock and append-only policies refuse deletions on purpose.
    if (done.includes('read') && done.includes('list')) return [`retention cannot remove old backups: ${error.message}`];
    const { code, message, hint } = error;
    throw new WardenError(code, `the store ${location} failed its test: ${message}`, hint === undefined ? {} : { hint });
  });
}

/** Opens the stores that exist, without writing anything. */
async function withExistingStores<Result>(
  given: JobContext,
  work: (stores: readonly Store[], context: JobContext) => Promise<Result>,
): Promise<Result | undefined> {
  // Listings are recorded in the state directory. Nothing can be created below this one.
  const config = { ...given.config, stateDir: '/dev/null' };
  const context = { ...given, config };
  const names = Object.values(config.stores).flatMap((store) => (store.type !== 'local' || existsSync(store.path) ? [store.name] : []));
  if (names.length === 0) return undefined;
  return withStores(config, names, context.logger, async (stores) => {
    await requireWorkingStores(stores, context, ['list']);
    return work(stores, context);
  });
}

/**
 * Finds the backups that `run` or `backup` took of this cluster without a name. With a second name in the store, every
 * command would need `--cluster`, and no retention would remove the earlier backups.
 * @returns nothing if the stores already have backups under `name`
 */
export async function findUnnamedBackups(name: string, view: ClusterView, given: JobContext): Promise<readonly Backup[]> {
  const found = await withExistingStores(given, async (stores, context) => {
    const { clusters } = await listClusters(stores, context);
    if (clusters.includes(name) || !clusters.includes(UNNAMED_CLUSTER)) return [];
    const catalog = await loadCatalog(stores, UNNAMED_CLUSTER, context);
    return isCatalogOf(view, catalog) ? catalog.backups : [];
  });
  return found ?? [];
}

function isCatalogOf(view: ClusterView, catalog: Catalog): boolean {
  const clusterId = hex(view.clusterId);
  if (!lineageOf(catalog).includes(clusterId)) return false;
  if (clusterId !== DEFAULT_CLUSTER_ID) return true;
  // Unrelated hosts share this ID, so the name of the member must match too.
  return catalog.backups.some(({ manifest }) => view.members.some(({ name }) => name === manifest.member?.name));
}

/** @throws WardenError `refused` if this host would add backups with a new key, or none, to encrypted ones */
export async function checkExistingStores(cluster: string, identity: IdentitySource | undefined, given: JobContext): Promise<void> {
  const encrypted = await withExistingStores(given, async (stores, context) => {
    if (identity === 'kept' || identity === 'elsewhere') return undefined;
    return (await loadCatalog(stores, cluster, context)).backups.find(({ manifest }) => manifest.stored.encryption === 'age');
  });
  if (encrypted === undefined) return;
  throw refused(
    `the store has encrypted backups of ${cluster}, such as ${encrypted.id}, and new ones need the same key`,
    `add --identity-file with ${credentialStorePath(IDENTITY)} of the host that took them. For another cluster, add --cluster NAME`,
  );
}
