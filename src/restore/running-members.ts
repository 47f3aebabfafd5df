/**
 * Detects an etcd that is already running at the addresses of the new cluster. Restoring next to a working cluster is
 * nearly always a mistake: a single broken member needs `member replace`.
 *
 * `GET /members` at a peer URL returns the header X-Etcd-Cluster-ID, even without quorum (3.4 to 3.7,
 * server/etcdserver/api/etcdhttp/peer.go). The client endpoints are also probed, because peers may require a
 * certificate.
 */
import { refused, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import {
  probeEndpoints,
  probePeers,
  resolvesToThisHost,
  isListening,
  type EndpointObservation,
  type PeerObservation,
} from '../etcd/cluster/address-probes.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { memberArgument, memberText } from '../util/names.ts';
import { plural } from '../util/words.ts';
import { command } from '../util/quote.ts';
import { majority } from '../etcd/cluster/voters.ts';
import type { NewCluster } from './build/types.ts';
import { isGeneric } from '../platform/instances/match.ts';

export interface RunningOptions {
  readonly cluster: NewCluster;
  /** Members that are restored on this host. */
  readonly targets: readonly string[];
  /** Endpoints and certificates of the old cluster. */
  readonly access: ClusterAccess | undefined;
  /** The peer URLs that may get the client certificate. Default: all. */
  readonly authenticateTo?: readonly string[] | undefined;
  /** The members are containers, so a loopback peer URL would lead to another etcd of this host. */
  readonly hasOwnLoopback?: boolean;
  /** The generations of the cluster that the data comes from, in hexadecimal. */
  readonly ownIds?: readonly string[] | undefined;
  readonly signal: AbortSignal;
}

export interface RunningMembers {
  readonly peers: readonly PeerObservation[];
  readonly endpoints: readonly EndpointObservation[];
  /** The peer URLs of the targets that belong to this host. */
  readonly ownUrls: readonly string[];
  /** A process is listening at one of the endpoints. It is not necessarily etcd. */
  readonly listening?: boolean;
}

/** The timeout is short because the old cluster is usually down and no member responds. */
export const PROBE_TIMEOUT_MS = 2_500;

export interface RunningCheck extends RunningMembersVerdict {
  readonly found: RunningMembers;
  /** A member of the same new cluster is already running. */
  readonly running: boolean;
}

export async function checkRunningMembers(options: RunningOptions): Promise<RunningCheck> {
  const found = await findRunningMembers(options);
  const running = [...found.peers, ...found.endpoints].some(({ clusterId }) => clusterId === options.cluster.clusterId);
  return { ...evaluateRunningMembers(options.cluster, options.targets, found, options.ownIds), found, running };
}

export async function findRunningMembers(options: RunningOptions): Promise<RunningMembers> {
  const { cluster, targets, access, authenticateTo, hasOwnLoopback, signal } = options;
  const limits = { signal, timeoutMs: PROBE_TIMEOUT_MS };
  const urls = cluster.members.filter(({ name }) => targets.includes(name)).flatMap(({ peerUrls }) => peerUrls);
  const isTrusted = cluster.members.every(({ peerUrls }) => peerUrls.every((url) => authenticateTo?.includes(url) !== false));
  const reachable = cluster.members.filter(({ peerUrls }) => hasOwnLoopback !== true || !peerUrls.every(isGeneric));
  const [peers, endpoints, own, listening] = await Promise.all([
    probePeers(reachable, isTrusted ? access?.tls : undefined, limits),
    access === undefined ? [] : probeEndpoints(access, limits),
    Promise.all(urls.map((url) => resolvesToThisHost(url, limits))),
    Promise.all((access?.endpoints ?? []).map((endpoint) => isListening(endpoint, limits).catch(() => false))),
  ]);
  signal.throwIfAborted();
  return { peers, endpoints, ownUrls: urls.filter((_, index) => own[index]), listening: listening.includes(true) };
}

export interface RunningMembersVerdict {
  readonly refusal?: WardenError;
  /** Set if stopping etcd ends the refusal. Says so for a plan, which does that first. */
  readonly ifStopped?: string;
  readonly notes: readonly string[];
  /** Endpoints of a cluster that uses none of the peer URLs. */
  readonly foreign: readonly string[];
}

/** Decides whether the running members prevent the restore. Pure. */
export function evaluateRunningMembers(
  cluster: NewCluster,
  targets: readonly string[],
  { peers, endpoints, ownUrls }: RunningMembers,
  ownIds: readonly string[] = [],
): RunningMembersVerdict {
  const refuse = (message: string, hint: string, ifStopped?: string): RunningMembersVerdict => ({
    refusal: refused(message, hint),
    notes: [],
    foreign: [],
    ...(ifStopped === undefined ? {} : { ifStopped }),
  });
  const newId = hex(cluster.clusterId);
  const others = new Map<string, { readonly clusterId: bigint; readonly at: string }>();
  for (const { member, url, clusterId } of peers)
    if (clusterId !== undefined && clusterId !== cluster.clusterId) others.set(member, { clusterId, at: url });
  const foreignEndpoints: EndpointObservation[] = [];
  for (const observation of endpoints) {
    if (observation.clusterId === cluster.clusterId) continue;
    const member = cluster.members.find(({ peerUrls }) => peerUrls.some((url) => observation.peerUrls.includes(url)));
    if (member === undefined) foreignEndpoints.push(observation);
    else if (!others.has(member.name)) others.set(member.name, { clusterId: observation.clusterId, at: observation.endpoint });
  }
  const descriptions = [...others].map(([name, { clusterId, at }]) => `${memberText(name)} at ${at} in cluster ${hex(clusterId)}`);
  const count = cluster.members.length;
  if (others.size >= majority(count)) {
    const summary = plural(count, 'the member is already running', `${others.size} of ${count} members are already running`);
    const replace =
      targets.map((name) => `\`${command('etcd-warden', 'member', 'replace', memberArgument(name))}\``).join(', ') ||
      '`etcd-warden member replace NAME`';
    return refuse(
      `${summary}: ${descriptions.join(', ')}; this restore would create cluster ${newId}`,
      count === 1
        ? 'to replace its data with the backup, stop that etcd first'
        : `to repair a single broken member, use ${replace}; to roll back to the backup, stop etcd on all members first`,
      `the plan stops the running cluster: ${descriptions.join(', ')}${count === 1 ? '' : `. To repair a single broken member instead, use ${replace}`}`,
    );
  }
  const busy = peers.find(({ url }) => ownUrls.includes(url));
  if (busy !== undefined) {
    const listener = busy.clusterId === undefined ? 'a process' : `a member of cluster ${hex(busy.clusterId)}`;
    const restored = busy.clusterId === cluster.clusterId ? '; the same restore was already run and the member was started' : '';
    return refuse(
      `${listener} is listening on this host at ${busy.url}, the peer URL of ${memberText(busy.member)}${restored}`,
      'stop that etcd first: its data directory is in use',
      others.has(busy.member) ? `the plan stops what is still running: ${descriptions.join(', ')}` : undefined,
    );
  }
  const started = startedBefore(cluster, targets, [...peers, ...endpoints]);
  if (started !== undefined)
    return refuse(
      `${started} was already started in cluster ${newId}, which the same restore created and which is still running`,
      `a restore would lose the writes that ${started} has acknowledged to the other members since then. Add it as a new member: \`${command('etcd-warden', 'member', 'replace', memberArgument(started))}\`. To create a different cluster, give \`restore\` a higher --bump-revision, or with --no-bump a different --attempt`,
    );
  return {
    foreign: foreignEndpoints.map(({ endpoint }) => endpoint),
    notes: [
      ...descriptions.map((each) => `${each} is still running: stop it before you start a member of the new cluster`),
      ...peers
        .filter(({ clusterId }) => clusterId === undefined)
        .map(
          ({ member, url, why }) =>
            `a process is listening at ${url}, the peer URL of ${memberText(member)}, but does not report a cluster ID: ${why}`,
        ),
      ...foreignEndpoints.map(({ endpoint, clusterId }) =>
        ownIds.includes(hex(clusterId))
          ? `cluster ${hex(clusterId)}, which this data or a backup in its store comes from, is running at ${endpoint}, but on other members than these: the restore does not stop or change them`
          : `cluster ${hex(clusterId)} responds at ${endpoint}, but uses none of these peer URLs: the restore does not stop or change it`,
      ),
    ],
  };
}

/**
 * @returns a target that already ran in the new cluster. If restored again, it would have its old IDs and an empty log,
 *   and could help elect a leader that lacks acknowledged writes. A target that never ran may still join.
 */
function startedBefore(
  { clusterId, members }: NewCluster,
  targets: readonly string[],
  observations: readonly Pick<PeerObservation, 'clusterId' | 'started'>[],
): string | undefined {
  const started = observations.filter((observation) => observation.clusterId === clusterId).flatMap((observation) => observation.started);
  return members.find(({ name, peerUrls }) => targets.includes(name) && peerUrls.some((url) => started.includes(url)))?.name;
}
