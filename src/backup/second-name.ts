/** Without `--cluster`, a backup is stored as `default`, where the configured host of the same etcd does not look. */
import { listOtherNames, readNamedBackups } from '../catalog/other-names.ts';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';
import type { Manifest } from '../format/types.ts';
import { DEFAULT_CLUSTER_ID } from '../platform/instances/match.ts';
import type { Store } from '../store/types.ts';
import { listText } from '../util/words.ts';
import { raceTimeout } from '../util/timeouts.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';

const LISTING_TIMEOUT_MS = 10_000;
const MAX_NAMES_SHOWN = 5;

/** Lists the stores, so call it only after the first backup under this name. Never rejects, because that backup is stored. */
export async function checkForOtherNames(
  stores: readonly Store[],
  cluster: string,
  { config, signal }: JobContext,
): Promise<BackupWarning[]> {
  if (!isUnnamed(cluster, config)) return [];
  const listing = raceTimeout(LISTING_TIMEOUT_MS, signal, (limited) => listOtherNames(stores, cluster, config, limited));
  const others = await listing.catch(() => []);
  if (others.length === 0) return [];
  const shown = others.length > MAX_NAMES_SHOWN ? [...others.slice(0, MAX_NAMES_SHOWN), 'others'] : others;
  const name = others.length === 1 ? others[0] : 'NAME';
  const message = `this is the first backup under the cluster name ${cluster}, and it does not count for ${listText(shown)} in the same store. If that is this etcd, repeat the command with --cluster ${name}`;
  return [{ code: 'other-cluster-name', message }];
}

/**
 * Lists the stores, so call it only before the first backup under this name.
 * @returns the newest backup of this etcd under another name, if it is encrypted. Undefined also if the stores cannot tell
 */
export async function findEncryptedUnderOtherName(
  stores: readonly Store[],
  { name: cluster, encryption }: ClusterConfig,
  view: ClusterView,
  { config, signal }: JobContext,
): Promise<Manifest | undefined> {
  // With a name of its own and the address of a load balancer, the etcd of the default file looks like a second one.
  if (!isUnnamed(cluster, config) && encryption.hostFile !== 'same-store') return undefined;
  const searchStore = async (store: Store, limited: AbortSignal): Promise<Manifest | undefined> => {
    for (const name of await listOtherNames([store], cluster, config, limited)) {
      const newest = (await readNamedBackups(store, name, limited))?.newest;
      if (newest !== undefined && newest.stored.encryption !== 'none' && isOfEtcd(newest, view)) return newest;
    }
    return undefined;
  };
  const searches = stores.map((store) => raceTimeout(LISTING_TIMEOUT_MS, signal, (limited) => searchStore(store, limited)));
  const found = await Promise.all(searches.map((search) => search.catch(() => undefined)));
  signal.throwIfAborted();
  return found.find((manifest) => manifest !== undefined);
}

/** Unrelated hosts share the default cluster ID, so the name of the member must match too. */
function isOfEtcd({ clusterId, member }: Manifest, view: ClusterView): boolean {
  if (clusterId !== hex(view.clusterId)) return false;
  return clusterId !== DEFAULT_CLUSTER_ID || view.members.some(({ name }) => name === member?.name);
}

function isUnnamed(cluster: string, { file }: JobContext['config']): boolean {
  return cluster === UNNAMED_CLUSTER && file === undefined;
}
