/** Finds out whether an etcd, or its backups, belong to a cluster of the default file although the addresses differ. */
import { hostname } from 'node:os';
import { clusterIdsOf } from '../catalog/generations/cluster-ids.ts';
import { readTrustedCatalog } from '../catalog/load.ts';
import type { BackupOrigin } from '../config/load/load.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { accessOf } from '../etcd/client/access.ts';
import { type EndpointObservation, probeEndpoints } from '../etcd/cluster/address-probes.ts';
import { hex } from '../etcd/ids.ts';
import type { StoredMember } from '../mvcc/members.ts';
import { findInstancesBehindEndpoints, haveSharedEndpoint } from '../platform/instances/endpoints.ts';
import { listInstances } from '../platform/instances/list.ts';
import { isAnyOnThisHost, isGeneric, readMembersOf } from '../platform/instances/match.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { withStores } from '../store/stores.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { raceTimeout } from '../util/timeouts.ts';

const LOOKUP_TIMEOUT_MS = 10_000;
const WILDCARD = /^(?:\w+:\/\/)?(?:0\.0\.0\.0|\[::\])(?::|$)/;

type Member = Pick<StoredMember, 'peerUrls' | 'clientUrls'>;

/**
 * Returns the client URLs of all members of the call's etcd. If it does not respond, the data of this host's member
 * may list them. Never rejects.
 * @param configured the endpoints of the file
 */
export async function fetchAdvertisedUrls(own: ClusterConfig, configured: readonly string[], signal: AbortSignal): Promise<string[]> {
  for (const { endpoint, members = [] } of await probe(own, signal)) {
    if (members.length > 0) return listUsableUrls(members, endpoint, signal);
  }
  for (const instance of await listInstancesBehind(configured, signal)) {
    const urls = (await readMembersOf(instance)).flatMap(({ clientUrls }) => clientUrls).filter((url) => !isGeneric(url));
    if (await haveSharedEndpoint(urls, own.endpoints)) return [...urls, ...instance.effective.listenClientUrls.filter(isNoWildcard)];
  }
  return [];
}

/**
 * Leaves out wildcards, and the loopback URLs of other hosts.
 * @param endpoint the address that has listed the members
 */
export async function listUsableUrls(members: readonly Member[], endpoint: string, signal: AbortSignal): Promise<string[]> {
  const listUrlsOf = async ({ peerUrls, clientUrls }: Member): Promise<string[]> => {
    const urls = clientUrls.filter(isNoWildcard);
    if (!urls.some(isGeneric)) return urls;
    // Members whose peers reach them on the loopback all run on the host of the endpoint.
    const routable = [...peerUrls, ...clientUrls].filter((url) => !isGeneric(url));
    const isHere = await isAnyOnThisHost(routable.length > 0 ? routable : [endpoint], signal);
    return isHere ? urls : urls.filter((url) => !isGeneric(url));
  };
  return (await Promise.all(members.map(listUrlsOf))).flat();
}

function isNoWildcard(url: string): boolean {
  return !WILDCARD.test(url);
}

/**
 * Compares cluster IDs. If nothing shows the ID of the file's cluster, a backup from its endpoints does.
 * @param config of the default file
 */
export async function isSourceOfBackups(
  cluster: ClusterConfig,
  config: Config,
  backups: readonly BackupOrigin[],
  signal: AbortSignal,
): Promise<boolean> {
  const sources = [
    async () => (await listInstancesBehind(cluster.endpoints, signal)).flatMap(({ identity }) => identity?.clusterId ?? []),
    async () => (await probe(cluster, signal)).map(({ clusterId }) => hex(clusterId)),
    () => readStoredIds(cluster, config, signal),
  ];
  let isIdKnown = false;
  for (const readIds of sources) {
    const ids = await readIds();
    signal.throwIfAborted();
    if (backups.some(({ clusterId }) => ids.includes(clusterId))) return true;
    isIdKnown ||= ids.length > 0;
  }
  if (isIdKnown) return false;
  const endpoints = backups.flatMap(({ host, member }) => {
    const isOfOtherHost = member !== undefined && isGeneric(member.endpoint) && host !== hostname();
    return member === undefined || isOfOtherHost ? [] : [member.endpoint];
  });
  return haveSharedEndpoint(cluster.endpoints, [...new Set(endpoints)]);
}

/** A cluster's credentials go only to its own endpoints. Settings with a mistake give no response. */
async function probe(cluster: ClusterConfig, signal: AbortSignal): Promise<EndpointObservation[]> {
  try {
    const access = accessOf(cluster);
    return await probeEndpoints(access, { signal, timeoutMs: access.dialTimeoutMs });
  } catch {
    return [];
  }
}

function listInstancesBehind(endpoints: readonly string[], signal: AbortSignal): Promise<EtcdInstance[]> {
  return lookUp(signal, async (limited) => [...(await findInstancesBehindEndpoints(await listInstances(limited), endpoints, '/'))]);
}

function readStoredIds({ name, backup }: ClusterConfig, config: Config, signal: AbortSignal): Promise<string[]> {
  const names = backup.stores.filter((store) => Object.hasOwn(config.stores, store));
  return lookUp(signal, (limited) =>
    withStores(config, names, silentLogger, async (stores) => {
      const catalog = await readTrustedCatalog(stores, name, { config, signal: limited }, { timeoutMs: LOOKUP_TIMEOUT_MS / 2 });
      return [...clusterIdsOf(catalog)];
    }),
  );
}

/** What is wrong with the file's etcd or stores must not stop a call with flags. */
async function lookUp<T>(signal: AbortSignal, work: (limited: AbortSignal) => Promise<T[]>): Promise<T[]> {
  return raceTimeout(LOOKUP_TIMEOUT_MS, signal, work).catch(() => []);
}
