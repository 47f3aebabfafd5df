/** The members of the old clusters: where they are, whether they run, and which joined late. */
import { majority } from '../../etcd/cluster/voters.ts';
import { graphOf, isLostCluster } from '../../format/succession-graph.ts';
import type { Succession } from '../../format/succession.ts';
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import type { ConfirmedRebuild, Observation, OldCluster, OldMember, PastRebuild, PastRun } from './types.ts';

/** Returns the cluster of this host, which comes first in every list of clusters. */
export function ownClusterOf({ clusters: [own] }: Pick<Observation, 'clusters'>): OldCluster {
  if (own === undefined) throw new TypeError('the list of clusters is empty');
  return own;
}

/** Returns the entry of a rival that the operator has declared lost. Its members are unknown. */
export function lostCluster({ clusterId }: Pick<OldCluster, 'clusterId'>): OldCluster {
  return { clusterId, members: [] };
}

export function lostClusterIdsOf(clusters: readonly OldCluster[]): string[] {
  return clusters.filter(isLostCluster).flatMap(({ clusterId }) => clusterId ?? []);
}

/** A member that is known only from `initial-cluster` has the ID 0. */
export function hasMemberId({ id }: OldMember): boolean {
  return id !== '0';
}

export function majorityOf(members: readonly Pick<OldMember, 'learner'>[]): number {
  return majority(members.filter(({ learner }) => !learner).length);
}

export function isRunning({ state }: OldMember): boolean {
  return state === 'responds' || state === 'listens';
}

export function isUnreachable({ state }: OldMember): boolean {
  return state === 'stopped' || state === 'unknown';
}

export function locationOf({ name, peerUrls }: Pick<OldMember, 'name' | 'peerUrls'>): string {
  return memberLocation(name, hostOf(peerUrls[0] ?? ''));
}

/**
 * Returns the members of all clusters apart from this host's. Of several at one address, the first counts, unless a later
 * one runs in its place.
 */
export function othersOf(clusters: readonly OldCluster[]): OldMember[] {
  const all = clusters.flatMap(({ members }) => members).filter(({ state }) => state !== 'self');
  const isTakenOver = (member: OldMember): boolean =>
    member.state === 'replaced' && all.some((each) => isRunning(each) && shareAddress(each, member));
  const others = all.filter((member) => !isTakenOver(member));
  return others.filter((member, index) => others.findIndex((each) => shareAddress(each, member)) === index);
}

export function shareAddress(one: Pick<OldMember, 'peerUrls'>, other: Pick<OldMember, 'peerUrls'>): boolean {
  return one.peerUrls.some((url) => other.peerUrls.includes(url));
}

/** A cluster can have several member lists, and any may be the current one. Of several members at one address, the last counts. */
export function allMembersOf(clusters: readonly OldCluster[], clusterId: string | undefined): OldMember[] {
  let all: OldMember[] = [];
  for (const { members } of clusters.filter((cluster) => cluster.clusterId === clusterId)) {
    const addresses = new Set(members.flatMap(({ peerUrls }) => peerUrls));
    const elsewhere = all.filter(({ peerUrls }) => !peerUrls.some((url) => addresses.has(url)));
    all = [...members, ...elsewhere];
  }
  return all;
}

/** A member that has returned is no longer lost, so the steps wait until it has stopped. */
export function lostAfterResume({ rebuild, mayHaveServed }: PastRebuild, declared: readonly string[]): string[] {
  const lost = new Set([...rebuild.lost, ...declared]);
  const returned = mayHaveServed === true ? [] : othersOf(rebuild.clusters).filter(isRunning);
  for (const { name } of returned) lost.delete(name);
  return [...lost];
}

export type Absences = Pick<ConfirmedRebuild, 'clusters' | 'running' | 'lost' | 'sourceHosts'>;

/** Returns the hosts of the old members that were declared off, or do not respond. They can include the address of this host. */
export function lostHostsOf({ clusters, running, lost, sourceHosts = [] }: Absences): string[] {
  const hostsOf = (members: readonly OldMember[]): string[] => members.flatMap(({ peerUrls }) => peerUrls.map(hostOf));
  const others = othersOf(clusters);
  // A stopped member may be waiting in `--join`.
  const mayJoin = ({ name, state }: OldMember): boolean => running.includes(name) || (state === 'stopped' && !lost.includes(name));
  const present = hostsOf(others.filter((each) => isRunning(each) || mayJoin(each)));
  return [...hostsOf(others), ...sourceHosts].filter((host) => !present.includes(host));
}

// A recovered cluster grows while its hosts join, also after the next recovery has listed its members.

export interface LateMember {
  /** The cluster that responds at its address. */
  readonly clusterId: string;
  readonly member: OldMember;
}

/** Returns the members of earlier clusters that these clusters do not list. Each of them can run `recover --join`. */
export function possibleJoinersOf(clusters: readonly OldCluster[], records: readonly Succession[]): OldMember[] {
  const listedUrls = clusters.flatMap(({ members }) => members).flatMap(({ peerUrls }) => peerUrls);
  const unlisted = clusters
    .flatMap(({ clusterId }) => (clusterId === undefined ? [] : graphOf(records).familyOf(clusterId).records))
    .flatMap(({ members }) => members)
    .filter(({ peerUrls }) => !peerUrls.some((url) => listedUrls.includes(url)))
    .map(({ id, name, peerUrls, clientUrls }): OldMember => ({ id, name, peerUrls, clientUrls, learner: false, state: 'unknown' }));
  return othersOf([{ clusterId: undefined, members: unlisted }]);
}

/** Adds each member to its cluster, so that it has to stop too. A cluster that was declared lost keeps its empty list. */
export function withLateMembers(clusters: readonly OldCluster[], found: readonly LateMember[]): OldCluster[] {
  return clusters.map((cluster) => {
    const { clusterId, members } = cluster;
    if (isLostCluster(cluster)) return cluster;
    const late = found.filter((each) => each.clusterId === clusterId && members.every(({ id }) => id !== each.member.id));
    return { clusterId, members: [...members, ...late.map(({ member }): OldMember => ({ ...member, state: 'responds' }))] };
  });
}

type Identity = Pick<OldMember, 'id' | 'peerUrls'>;

export function isListedIn(clusters: readonly OldCluster[], member: Identity): boolean {
  return clusters.some(({ members }) => members.some((each) => each.id === member.id || shareAddress(each, member)));
}

/** Whether this member list adds hosts to the known ones. A list without a known member is that of a separate cluster. */
export function addsHosts(list: readonly Identity[], clusters: readonly OldCluster[]): boolean {
  const known = list.filter((member) => isListedIn(clusters, member));
  return known.length > 0 && known.length < list.length;
}

/** Returns the last list that an interrupted rebuild has added for this cluster. The member that reported it may have stopped since. */
export function lateListIn(run: PastRun | undefined, clusterId: string | undefined): readonly OldMember[] {
  if (run?.mode !== 'rebuild' || run.state !== 'running') return [];
  const [_confirmed, ...added] = run.rebuild.clusters.filter((cluster) => cluster.clusterId === clusterId);
  return added.at(-1)?.members ?? [];
}
