/**
 * The local directory of a recorder holds the changes that are not in all stores yet:
 *
 *     <changes.folder>/<cluster>/<digest of endpoints and stores>-<digest of recipients>
 *
 * Two daemons on one host may use one cluster name for two etcd clusters, so the name alone is not enough. Older segments
 * may lie in `<changes.folder>/<cluster>` itself.
 */
import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { changesRoot } from '../config/scratch-directory.ts';
import { shortDigestOf, storeIdsOf } from '../config/store-locations.ts';
import type { ClusterConfig, Config } from '../config/types.ts';

type Locations = Pick<Config, 'stateDir' | 'stores'>;

const DIRECTORY_NAME = /^[0-9a-f]{12}-[0-9a-f]{12}$/;

export function clusterChangesDirectory(config: Pick<Config, 'stateDir'>, cluster: ClusterConfig): string {
  return join(changesRoot(config, cluster), cluster.name);
}

export function changesDirectory(config: Locations, cluster: ClusterConfig): string {
  const route = shortDigestOf([cluster.endpoints.toSorted(), storeIdsOf(cluster.changes.stores, config.stores)]);
  return join(clusterChangesDirectory(config, cluster), `${route}-${recipientsDigestOf(cluster)}`);
}

/** Whether the recorder of this directory had the recipients that the cluster has now. */
export function hasSameRecipients(directory: string, cluster: ClusterConfig): boolean {
  return basename(directory).endsWith(`-${recipientsDigestOf(cluster)}`);
}

/** Returns the cluster's directory itself, and those of earlier configurations and other daemons with this cluster name. */
export async function listOtherDirectories(config: Locations, cluster: ClusterConfig): Promise<string[]> {
  const parent = clusterChangesDirectory(config, cluster);
  const own = changesDirectory(config, cluster);
  const names = await readdir(parent).catch((): string[] => []);
  const directories = names.filter((name) => DIRECTORY_NAME.test(name)).map((name) => join(parent, name));
  return [parent, ...directories.filter((directory) => directory !== own)];
}

function recipientsDigestOf({ encryption }: ClusterConfig): string {
  return shortDigestOf(encryption.recipients.toSorted());
}
