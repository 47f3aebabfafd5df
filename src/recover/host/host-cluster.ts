/** Finds the cluster of this host's member among several, for a recovery without `--cluster`. */
import { hostname } from 'node:os';
import { relatedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { inParallel } from '../../catalog/scan.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { isGeneric, matchInstances, type WantedCluster } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { isManaged, type MemberChoice, selectNamed } from './local-member.ts';

const CONCURRENT_CLUSTERS = 8;
const SEARCH_TIMEOUT_MS = 30_000;

type Context = Pick<JobContext, 'config' | 'signal' | 'logger'>;
type NamedMember = Pick<MemberChoice, 'name' | 'dataDir'>;

/** Returns the clusters of the file that fit. The stores are read only if no endpoint leads to this host, as behind a load balancer. */
export async function findHostClusters(member: NamedMember, context: Context): Promise<string[]> {
  const { config, logger, signal } = context;
  const instances = await selectNamed(await listInstances(signal), member);
  const names = Object.keys(config.clusters);
  const settingsOf = (name: string): ClusterConfig => config.clusters[name]!;
  const byEndpoints = await findFitting(instances, names, (name) => Promise.resolve({ endpoints: settingsOf(name).endpoints }), signal);
  if (byEndpoints.length > 0) return byEndpoints;

  const readWanted = (name: string, limited: AbortSignal): Promise<WantedCluster> =>
    withStores(config, settingsOf(name).backup.stores, logger, (stores) => readCluster(stores, name, { ...context, signal: limited }));
  return findFitting(instances, names, readWanted, signal);
}

/** Returns the names in the stores that fit. */
export async function findHostNames(
  stores: readonly Store[],
  names: readonly string[],
  member: NamedMember,
  context: Context,
): Promise<string[]> {
  const instances = await selectNamed(await listInstances(context.signal), member);
  return findFitting(instances, names, (name, signal) => readCluster(stores, name, { ...context, signal }), context.signal);
}

/**
 * Returns none if the search does not finish, because a further name might fit too.
 */
export async function findFitting(
  instances: readonly EtcdInstance[],
  names: readonly string[],
  readWanted: (name: string, signal: AbortSignal) => Promise<WantedCluster>,
  signal: AbortSignal,
): Promise<string[]> {
  if (instances.length === 0) return [];
  async function findMembers(name: string, limited: AbortSignal): Promise<{ name: string; instance: EtcdInstance }[]> {
    const matches = await matchInstances(instances, await readWanted(name, limited), limited);
    return matches.filter(({ isForeign }) => !isForeign).map(({ instance }) => ({ name, instance }));
  }
  const found = await raceTimeout(SEARCH_TIMEOUT_MS, signal, (limited) =>
    inParallel(names, CONCURRENT_CLUSTERS, limited, (name) => findMembers(name, limited)),
  ).catch(() => []);
  signal.throwIfAborted();
  const members = found.flat();
  // A running etcd that `recover` cannot stop yields only to a member that is down. A guess must not roll back one that works.
  const remaining = members.filter(({ instance }) => isManaged(instance) || instance.pid === undefined);
  const areAllDown = remaining.length > 0 && remaining.every(({ instance }) => instance.pid === undefined);
  return [...new Set((areAllDown ? remaining : members).map(({ name }) => name))];
}

async function readCluster(stores: readonly Store[], name: string, context: Context): Promise<WantedCluster> {
  return wantedClusterOf(await readTrustedCatalog(stores, name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS }));
}

/** A member that has lost its data has no IDs. It is known by the endpoint from which a backup came. */
function wantedClusterOf(catalog: Catalog): WantedCluster {
  const manifests = catalog.backups.map(({ manifest }) => manifest);
  const endpoints = manifests.flatMap(({ host, member }) => {
    const isOfOtherHost = member === undefined || (isGeneric(member.endpoint) && host !== hostname());
    return isOfOtherHost ? [] : [member.endpoint];
  });
  return {
    clusterIds: relatedClusterIds(catalog),
    seen: manifests.flatMap(({ member }) => member ?? []),
    endpoints: [...new Set(endpoints)],
  };
}
