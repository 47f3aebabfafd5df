/** Without `--cluster`, a backup is stored as `default`, where the configured host of the same etcd does not look. */
import { listOtherNames } from '../catalog/other-names.ts';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import type { JobContext } from '../context.ts';
import type { Store } from '../store/types.ts';
import { listText } from '../util/plural.ts';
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
  const isUnnamed = cluster === UNNAMED_CLUSTER && config.file === undefined;
  if (!isUnnamed) return [];
  const listing = raceTimeout(LISTING_TIMEOUT_MS, signal, (limited) => listOtherNames(stores, cluster, config, limited));
  const others = await listing.catch(() => []);
  if (others.length === 0) return [];
  const shown = others.length > MAX_NAMES_SHOWN ? [...others.slice(0, MAX_NAMES_SHOWN), 'others'] : others;
  const name = others.length === 1 ? others[0] : 'NAME';
  const message = `this is the first backup under the cluster name ${cluster}, and it does not count for ${listText(shown)} in the same store. If that is this etcd, repeat the command with --cluster ${name}`;
  return [{ code: 'other-cluster-name', message }];
}
