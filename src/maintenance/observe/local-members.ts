/** Finds the members of a cluster that run on this host, and the disks that this process can see. */
import { join } from 'node:path';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { type DataPaths, readWalIdentity } from '../../data-dir/data-dir.ts';
import { type DiskRoom, readDiskRoom } from '../../data-dir/disk.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isAnyOnThisHost, matchInstances } from '../../platform/instances/match.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { findDiskPaths, observeInstances } from '../../platform/record/observe.ts';
import { fetchVolumes, sidecarPodOf, VOLUME_PATH } from '../../platform/sidecar.ts';
import { isErrno } from '../../util/errno.ts';
import { nameText } from '../../util/names.ts';
import { withTimeout } from '../../util/timeouts.ts';

const SEARCH_TIMEOUT_MS = 10_000;

export interface LocalMembers {
  /** How each of them was started, by member ID. */
  readonly launches: ReadonlyMap<bigint, Launch>;
  /** The labels of the instances that may be members, but whose settings this user cannot read. */
  readonly unidentified: readonly string[];
}

/** Reads a file for every process. Never rejects. */
export function findLocalMembers(view: ClusterView, endpoints: readonly string[], signal: AbortSignal): Promise<LocalMembers> {
  const none: LocalMembers = { launches: new Map(), unidentified: [] };
  return withTimeout(SEARCH_TIMEOUT_MS, signal, (inner) => searchHost(view, endpoints, inner)).catch(() => none);
}

async function searchHost(view: ClusterView, endpoints: readonly string[], signal: AbortSignal): Promise<LocalMembers> {
  const instances = await observeInstances(signal);
  const matches = await matchInstances(instances, { clusterIds: [hex(view.clusterId)], members: view.members, endpoints }, signal);
  const launches = new Map<bigint, Launch>();
  for (const member of view.members) {
    const [match, ...others] = matches.filter(
      ({ member: name, isForeign }) => name !== undefined && nameText(name) === labelOf(member) && !isForeign,
    );
    if (match !== undefined && others.length === 0) launches.set(member.id, match.instance.effective);
  }
  const unidentified = instances.filter(({ effective }) => lacksIdentity(effective)).map(({ label }) => label);
  const otherUrls = view.members.filter(({ id }) => !launches.has(id)).flatMap(({ clientUrls }) => clientUrls);
  const mayBeMembers = unidentified.length > 0 && (await isAnyOnThisHost(otherUrls, signal));
  return { launches, unidentified: mayBeMembers ? unidentified : [] };
}

function lacksIdentity({ complete, name, peerUrls, clientUrls }: Launch): boolean {
  return !complete && (name === undefined || peerUrls.length + clientUrls.length === 0);
}

// Finds the disks of the members that this process can see: on this host, mounted by the chart, or through the other sidecars.

/** The chart's DaemonSet mounts the data directory of its node here. */
const NODE_DATA_DIR = join(VOLUME_PATH, 'node');
const LOOPBACK_URL = /^https?:\/\/(?:localhost|127\.[\d.]+|\[::1\]):/;

/** Returns the disks by hex member ID, and omits those that cannot be seen. Never rejects. */
export type ReadDisks = (view: ClusterView, signal: AbortSignal) => Promise<ReadonlyMap<string, DiskRoom | undefined>>;

export function diskReader(cluster: ClusterConfig, config: Config): ReadDisks {
  const pod = sidecarPodOf(cluster, config);
  // The search reads a file for every process, so it is repeated only after a member has gone down or come up.
  let found: { readonly key: string; readonly directories: ReadonlyMap<bigint, MemberDirectories> } | undefined;
  return async (view, signal) => {
    const running = view.members.filter(({ reachable }) => reachable);
    if (pod !== undefined) {
      const peerUrls = new Map([...pod.peerUrls].filter(([name]) => running.some((member) => member.name === name)));
      const volumes = await fetchVolumes({ ...pod, peerUrls }, config.http.listen, signal).catch(() => undefined);
      return new Map(running.map(({ id, name }) => [hex(id), volumes?.get(name)?.disk]));
    }
    const key = running.map(({ id }) => id).join();
    if (found?.key !== key) {
      const local = await findLocalMembers(view, cluster.endpoints, signal);
      found = { key, directories: await findMemberDirectories(view, cluster, local) };
    }
    return new Map(await Promise.all([...found.directories].map(async ([id, each]) => [hex(id), await readRoom(each)] as const)));
  };
}

function readRoom({ paths, launch }: MemberDirectories): Promise<DiskRoom | undefined> {
  return readDiskRoom(paths.dataDir, async () => (await findDiskPaths(paths, launch)).database);
}

export interface MemberDirectories {
  readonly paths: DataPaths;
  /** Undefined if the process of the member cannot be seen. */
  readonly launch?: Launch;
}

/** Returns the directories that this process can read, by member ID. Never rejects. */
export async function findMemberDirectories(
  view: ClusterView,
  cluster: ClusterConfig,
  { launches }: LocalMembers,
): Promise<Map<bigint, MemberDirectories>> {
  const directories = new Map<bigint, MemberDirectories>();
  for (const dataDir of [NODE_DATA_DIR, cluster.dataDir].filter((each) => each !== undefined)) {
    const owner = await findOwner(dataDir, view);
    if (owner !== undefined) directories.set(owner, { paths: { dataDir, walDir: undefined } });
  }
  for (const [id, launch] of launches) {
    // The operator's `dataDir` may be newer than the record.
    const isOverridden = launch.isRecorded === true && directories.has(id) && launch.dataDir !== cluster.dataDir;
    if (launch.readAt !== undefined && !isOverridden) directories.set(id, { paths: launch.readAt, launch });
  }
  return directories;
}

/**
 * Without the permission to read the WAL, the directory counts for the member on the loopback address. So does the data
 * of a replaced member, which a mount follows when it is moved aside.
 */
async function findOwner(dataDir: string, { clusterId, members }: ClusterView): Promise<bigint | undefined> {
  const local = members.filter(({ endpoint = '' }) => LOOPBACK_URL.test(endpoint));
  const onlyLocal = local.length === 1 ? local[0]!.id : undefined;
  try {
    const identity = await readWalIdentity({ dataDir, walDir: undefined });
    if (identity.kind !== 'known' || identity.clusterId !== clusterId) return undefined;
    return members.find(({ id }) => id === identity.memberId)?.id ?? onlyLocal;
  } catch (error) {
    return isErrno(error, 'EACCES') ? onlyLocal : undefined;
  }
}
