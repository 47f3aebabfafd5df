/** A recovered cluster grows while its hosts join, also after the next recovery has listed its members. */
import type { WardenError } from '../../errors.ts';
import type { Succession } from '../../format/succession.ts';
import { graphOf, isLostCluster } from '../../format/succession-graph.ts';
import { findUndeclared, isDeclared, isRunning, mustBeDeclared, othersOf, shareAddress } from './members.ts';
import type { ConfirmedRebuild, OldCluster, OldMember, PastRun } from './types.ts';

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

function isListedIn(clusters: readonly OldCluster[], member: Identity): boolean {
  return clusters.some(({ members }) => members.some((each) => each.id === member.id || shareAddress(each, member)));
}

/** Whether this member list adds hosts to the known ones. A list without a known member is that of a separate cluster. */
export function addsHosts(list: readonly Identity[], clusters: readonly OldCluster[]): boolean {
  const known = list.filter((member) => isListedIn(clusters, member));
  return known.length > 0 && known.length < list.length;
}

interface LateList {
  /** The names of the new members that run, and have to stop. */
  readonly running: string[];
  /** Set if members that are neither reachable nor declared lost could form a quorum. */
  readonly refusal: WardenError | undefined;
}

/** Applies the rules of the confirmation to a member list that has turned up since. */
export function evaluateLateList(list: OldCluster, { clusters, running, lost, survivors = [] }: ConfirmedRebuild): LateList {
  const started = list.members.filter((member) => isRunning(member) && !isListedIn(clusters, member));
  const needed = mustBeDeclared([list], [...running, ...survivors]);
  const declared = needed.filter((member) => isDeclared(member, lost));
  return { running: started.map(({ name }) => name), refusal: findUndeclared(needed, declared) };
}

/** Returns the last list that an interrupted rebuild has added for this cluster. The member that reported it may have stopped since. */
export function lateListIn(run: PastRun | undefined, clusterId: string | undefined): readonly OldMember[] {
  if (run?.mode !== 'rebuild' || run.state !== 'running') return [];
  const [_confirmed, ...added] = run.rebuild.clusters.filter((cluster) => cluster.clusterId === clusterId);
  return added.at(-1)?.members ?? [];
}
