/** Decides by identity which instances of this host are members of a cluster. */
import { join } from 'node:path';
import { resolvesToThisHost } from '../../etcd/cluster/address-probes.ts';
import { hex } from '../../etcd/ids.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { findInstancesBehindEndpoints } from './endpoints.ts';
import { isMissing } from './files.ts';
import type { EtcdInstance, Launch } from './types.ts';

export interface WantedCluster {
  /** The IDs of all its generations, in hexadecimal. Empty if they are unknown. */
  readonly clusterIds?: readonly string[] | undefined;
  /** Empty if the member list is unknown. */
  readonly members?: readonly WantedMember[] | undefined;
  /** Some of its members, if the list is unknown. */
  readonly seen?: readonly { readonly id: string; readonly name: string }[] | undefined;
  readonly endpoints: readonly string[];
  /** Whether it holds Kubernetes keys. Undefined if that is unknown. */
  readonly kubernetes?: boolean | undefined;
}

export interface WantedMember {
  /** Undefined for a member that does not exist yet. */
  readonly id?: bigint | undefined;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

export interface Match {
  readonly instance: EtcdInstance;
  /** The name in the cluster. Undefined if it is unknown. */
  readonly member: string | undefined;
  /** `id`: its data belongs to the cluster. `name`: it has the name and URLs of a member. */
  readonly by: 'id' | 'name' | 'endpoint' | 'installation';
  /** Its directory holds the data of a different cluster. */
  readonly isForeign: boolean;
}

/** Every etcd that starts with the default peer URL and token has this cluster ID, whatever its name. */
export const DEFAULT_CLUSTER_ID = 'cdf818194e3a8c32';
const LOOKUP_TIMEOUT_MS = 2_000;

/**
 * Several matches for one member mean that the evidence does not decide.
 * @param root replaces `/` in tests
 */
export async function matchInstances(
  instances: readonly EtcdInstance[],
  wanted: WantedCluster,
  signal: AbortSignal,
  root = '/',
): Promise<Match[]> {
  if (instances.length === 0) return [];
  const { endpoints } = wanted;
  const behind = await findInstancesBehindEndpoints(instances, endpoints, root);
  // Loopback URLs are the same on every host, so they say nothing about a cluster that is reached on another host.
  const isLocal = endpoints.length === 0 || behind.size > 0 || (await isAnyOnThisHost(endpoints, signal));
  const found = await Promise.all(
    instances.map((instance) => matchInstance(instance, wanted, { isLocal, isBehind: behind.has(instance) })),
  );
  const matches = found.filter((match) => match !== undefined);
  for (const evidence of [['id', 'name'], ['endpoint']]) {
    const withEvidence = matches.filter(({ by }) => evidence.includes(by));
    const groups = Map.groupBy(withEvidence, ({ member }) => member);
    if (groups.size > 0) return [...groups.values()].flatMap((group) => narrowed(group, behind));
  }
  const unnamed = await findUnnamedServer(instances, wanted, signal, root);
  return unnamed === undefined ? [] : [{ instance: unnamed, member: undefined, by: 'installation', isForeign: false }];
}

/** RKE2, k3s and OpenShift name their member only when they start. A server that is new or was wiped has no identity yet. */
async function findUnnamedServer(
  instances: readonly EtcdInstance[],
  { members = [], endpoints, kubernetes }: WantedCluster,
  signal: AbortSignal,
  root: string,
): Promise<EtcdInstance | undefined> {
  const servers = instances.filter(({ platform }) => ['rke2', 'k3s', 'openshift'].includes(platform));
  const [server, another] = servers.filter(({ identity }) => identity === undefined);
  if (server === undefined || another !== undefined) return undefined;
  const { name, dataDir } = server.effective;
  if (name !== undefined || kubernetes === false) return undefined;
  // Only an empty server needs no address. Data that is damaged, or that this user may not read, can belong to any cluster.
  const isEmpty = dataDir !== undefined && (await isMissing(join(root, dataDir, 'member')));
  if (kubernetes === true && isEmpty) return server;
  const urls = members.length === 0 ? endpoints : members.flatMap(({ peerUrls }) => peerUrls);
  return (await isAnyOnThisHost(urls, signal)) ? server : undefined;
}

export async function isAnyOnThisHost(urls: readonly string[], signal: AbortSignal): Promise<boolean> {
  const here = await Promise.all(urls.map((url) => resolvesToThisHost(url, { signal, timeoutMs: LOOKUP_TIMEOUT_MS }).catch(() => false)));
  signal.throwIfAborted();
  return here.includes(true);
}

/** Whether the instance holds the data of a cluster that is none of the wanted generations. */
export function isForeign({ identity }: Pick<EtcdInstance, 'identity'>, { clusterIds = [], members = [] }: WantedCluster): boolean {
  const memberIds = members.flatMap(({ id }) => (id === undefined ? [] : hex(id)));
  return (
    identity !== undefined &&
    areDifferentClusters({ clusterIds: [identity.clusterId], memberIds: [identity.memberId] }, { clusterIds, memberIds })
  );
}

/** In hexadecimal. A list is empty if those IDs are unknown. */
type KnownIds = Readonly<Record<'clusterIds' | 'memberIds', readonly string[]>>;

/** The cluster IDs decide. A snapshot file has none, but it has the member IDs. Returns false if nothing can be compared. */
export function areDifferentClusters(a: KnownIds, b: KnownIds): boolean {
  const field = (['clusterIds', 'memberIds'] as const).find((each) => a[each].length > 0 && b[each].length > 0);
  return field !== undefined && !a[field].some((id) => b[field].includes(id));
}

interface Reachability {
  /** The cluster is reached on this host. */
  readonly isLocal: boolean;
  /** One of the endpoints leads to the instance. */
  readonly isBehind: boolean;
}

/**
 * What the IDs in an instance's data show.
 * - `distinct`: they are those of the wanted cluster.
 * - `default`: they are too, but every etcd with default settings has them.
 * - `none`: they differ, or one side is unknown.
 */
type IdEvidence = 'distinct' | 'default' | 'none';

/** Tries each kind of evidence, the strongest first. */
async function matchInstance(
  instance: EtcdInstance,
  wanted: WantedCluster,
  { isLocal, isBehind }: Reachability,
): Promise<Match | undefined> {
  if (instance.isUnproved === true) return undefined;
  const ids = idEvidenceOf(instance, wanted);
  const matchOf = (by: Match['by'], member: string | undefined): Match => ({
    instance,
    member,
    by,
    isForeign: isForeign(instance, wanted),
  });
  const matchListedMember = (own: MemberAddress): Match | undefined => {
    const trustsLoopback = isLocal || ids === 'distinct';
    const member = wanted.members?.find((each) => isSameMember(own, each, trustsLoopback));
    return member && matchOf(ids === 'distinct' ? 'id' : 'name', member.name);
  };

  const bySettings = matchListedMember(instance.effective);
  if (bySettings !== undefined) return bySettings;

  // Try its database. Once etcd has data, it takes its peer URLs from there, and its settings may be out of date or unknown.
  const stored = ids === 'none' ? undefined : await readOwnMember(instance);
  const byDatabase = stored && matchListedMember(stored);
  if (byDatabase !== undefined) return byDatabase;

  // It is not in the member list, or the list is unknown.
  const name = stored?.name || instance.effective.name;
  if (ids !== 'none') {
    if (hasIdOfOtherMember(instance, name, wanted)) return undefined;
    if (ids === 'distinct' && mayBeUnlistedMember(stored ?? instance.effective, wanted)) return matchOf('id', name);
    if (isLocal && isSeenName(name, wanted)) return matchOf('name', name);
  }
  if (isBehind && mayMatchByEndpoint(instance, name, wanted)) return matchOf('endpoint', name);
  return undefined;
}

function idEvidenceOf({ identity }: EtcdInstance, wanted: WantedCluster): IdEvidence {
  const { clusterIds = [], members = [] } = wanted;
  const knowsIds = clusterIds.length > 0 || members.some(({ id }) => id !== undefined);
  if (identity === undefined || !knowsIds || isForeign({ identity }, wanted)) return 'none';
  return identity.clusterId === DEFAULT_CLUSTER_ID ? 'default' : 'distinct';
}

/**
 * Whether the cluster knows the instance's member ID, but not its name. IDs are derived from the peer URLs and the token,
 * so an unrelated etcd with the same loopback URL has the same IDs.
 */
function hasIdOfOtherMember({ identity }: EtcdInstance, name: string | undefined, { members = [], seen = [] }: WantedCluster): boolean {
  if (identity === undefined || name === undefined) return false;
  const known = [...seen, ...members.map((member) => ({ name: member.name, id: member.id && hex(member.id) }))];
  const isIdKnown = known.some((member) => member.id === identity.memberId);
  const isNameKnown = known.some((member) => member.name === name);
  return isIdKnown && !isNameKnown;
}

/** A member may have joined after the backup. That is not assumed if its peer URLs are the same on every host. */
function mayBeUnlistedMember({ peerUrls }: MemberAddress, { members = [] }: WantedCluster): boolean {
  const hasOnlyGenericUrls = peerUrls.length > 0 && peerUrls.every(isGeneric);
  return members.length === 0 || !hasOnlyGenericUrls;
}

function isSeenName(name: string | undefined, { seen = [] }: WantedCluster): boolean {
  return name !== 'default' && seen.some((member) => member.name === name);
}

/** An endpoint decides only if no names can be compared. An instance without a name must have data or a process. */
function mayMatchByEndpoint({ identity, pid }: EtcdInstance, name: string | undefined, { members = [] }: WantedCluster): boolean {
  if (name !== undefined) return members.length === 0;
  return identity !== undefined || pid !== undefined;
}

type MemberAddress = Pick<Launch, 'name' | 'peerUrls' | 'clientUrls'>;

/** @param trustsLoopback whether URLs that are the same on every host count */
function isSameMember(own: MemberAddress, member: WantedMember, trustsLoopback: boolean): boolean {
  if (own.name !== member.name) return false;
  const lists = (['peerUrls', 'clientUrls'] as const).flatMap((field) => {
    const [ours, theirs] = [own[field].map(canonical), member[field].map(canonical)];
    return ours.length === 0 || theirs.length === 0 ? [] : [ours.filter((url) => theirs.includes(url))];
  });
  return lists.flat().some((url) => !isGeneric(url)) || (trustsLoopback && lists.length > 0 && lists.every(({ length }) => length > 0));
}

function canonical(url: string): string {
  return URL.canParse(url) ? new URL(url).host || url : url;
}

/** Whether the URL is the same on every host. */
export function isGeneric(url: string): boolean {
  return /^(?:\w+:\/\/)?(?:localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])(?::|$)/.test(url);
}

/** Keeps the instances with the best evidence for one member. Of several with the same directory, the running one counts. */
function narrowed(group: readonly Match[], behind: ReadonlySet<EtcdInstance>): Match[] {
  const prefer = (matches: readonly Match[], test: (match: Match) => boolean): readonly Match[] =>
    matches.some(test) ? matches.filter(test) : matches;
  const byId = prefer(group, ({ by }) => by === 'id');
  const own = prefer(byId, (match) => !match.isForeign);
  // Containers with default settings differ only in the port that is forwarded to them.
  const serving = own[0]?.by === 'id' ? own : prefer(own, ({ instance }) => instance.pid !== undefined && behind.has(instance));
  const byDirectory = Map.groupBy(serving, ({ instance }) => instance.effective.dataDir ?? instance);
  return [...byDirectory.values()].map((same) => prefer(same, ({ instance }) => instance.pid !== undefined)[0]!);
}

/** Reads the instance's own entry in the member list of its database. */
async function readOwnMember(instance: EtcdInstance): Promise<WantedMember | undefined> {
  return (await readMembersOf(instance)).find(({ id }) => hex(id) === instance.identity?.memberId);
}

/** Reads the member list of an instance's database. Empty if that fails. */
export async function readMembersOf({ effective: { readAt } }: EtcdInstance): Promise<readonly StoredMember[]> {
  if (readAt === undefined) return [];
  const { withFile } = await import('../../archive/file-access.ts');
  const { openBolt } = await import('../../boltdb/bolt.ts');
  const { readStoredMembers } = await import('../../mvcc/members.ts');
  const read = (): Promise<readonly StoredMember[]> =>
    withFile(join(readAt.dataDir, 'member/snap/db'), async (file) => (await readStoredMembers(await openBolt(file))).members);
  // The database may be damaged, or etcd may be writing to it.
  return withDiskTimeout(readAt.dataDir, read, { timeoutMs: LOOKUP_TIMEOUT_MS }).catch(() => []);
}
