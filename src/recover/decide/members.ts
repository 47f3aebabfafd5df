/** The rules about single members: which of them could form a quorum, which the operator has declared off, and which joined late. */
import { refused, usageError, type WardenError } from '../../errors.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import { graphOf, isLostCluster } from '../../format/succession-graph.ts';
import type { Succession } from '../../format/succession.ts';
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { closest } from '../../util/suggestions.ts';
import type { ConfirmedRebuild, Observation, OldCluster, OldMember, PastRebuild, PastRun, Read } from './types.ts';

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

type InconclusiveRead = Extract<Read, { outcome: 'unknown' }>;

export type Quorum = { readonly state: 'yes' | 'no' } | { readonly state: 'unknown'; readonly read: InconclusiveRead };

/**
 * Only a linearizable read proves a quorum: a member remembers its leader for a while, and a learner forever. Voters
 * that run but cannot be read may have one, together with the voters that cannot be reached.
 * @param lost the values of `--lost`
 */
export function quorumOf(observed: Pick<Observation, 'clusters' | 'reads'>, lost: readonly string[]): Quorum {
  const { reads } = observed;
  if (reads.some(({ outcome }) => outcome === 'ok')) return { state: 'yes' };
  const voters = ownClusterOf(observed).members.filter(({ learner }) => !learner);
  const inconclusive = inconclusiveReadsOf(voters, reads);
  // Prefer a read that was sent, because it has etcd's own error.
  const read = inconclusive.find((each) => reads.includes(each)) ?? inconclusive[0];
  if (read === undefined) return { state: 'no' };
  const mayBeCutOff = voters.filter((voter) => voter.state === 'unknown' && !isDeclared(voter, lost));
  const mayHaveQuorum = inconclusive.length + mayBeCutOff.length >= majorityOf(voters);
  return mayHaveQuorum ? { state: 'unknown', read } : { state: 'no' };
}

/** Returns one read for each voter that runs, but cannot be read. */
function inconclusiveReadsOf(voters: readonly OldMember[], reads: readonly Read[]): InconclusiveRead[] {
  const endpoints = voters.filter(isRunning).flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const hint = `check the certificates and --user. A password goes only to the endpoints that you name: add ${command('--endpoints', endpoints.join(','))}`;
  return voters.flatMap(({ name, state }) => {
    const read = reads.find(({ member }) => member === name);
    if (read !== undefined) return read.outcome === 'unknown' ? [read] : [];
    return state === 'listens' ? [{ member: name, outcome: 'unknown' as const, reason: 'it does not report its status', hint }] : [];
  });
}

/**
 * Returns the voters that have to be declared off: all that are unreachable, if they could form a quorum. A refused
 * connection is no evidence either, because a member that crashes is restarted.
 * @param stopped the IDs or names of the members that `recover --join` has stopped
 */
export function mustBeDeclared(clusters: readonly OldCluster[], stopped: readonly string[] = []): OldMember[] {
  const isHeld = ({ id, name }: OldMember): boolean => stopped.includes(id) || stopped.includes(name);
  const atRisk = clusters.map(({ clusterId, members }) => {
    const unreachable = members.filter(
      (member) => !member.learner && (member.state === 'unknown' || (member.state === 'stopped' && !isHeld(member))),
    );
    return { clusterId, members: unreachable.length >= majorityOf(members) ? unreachable : [] };
  });
  return othersOf(atRisk);
}

/** Whether `--lost` names this cluster ID or host. */
export function isNamedIn(lost: readonly string[], word: string): boolean {
  return lost.flatMap(wordsOf).some((each) => each.toLowerCase() === word.toLowerCase());
}

export function isDeclared(member: OldMember, lost: readonly string[]): boolean {
  return lost.includes(member.name) || spellingsOf(member).some((word) => isNamedIn(lost, word));
}

export function wordsOf(text: string): string[] {
  return text.split(/[\s,;，、]+/).filter(Boolean);
}

function spellingsOf({ name, id, peerUrls }: OldMember): string[] {
  return [name, id, ...peerUrls.map(hostOf)].map((each) => each.toLowerCase());
}

/**
 * Accepts names in any letter case, member IDs and hosts, separated by commas, semicolons or spaces. The ID of one of
 * the clusters names no member.
 * @param skipsRunning leaves out the members that are running, instead of refusing
 * @throws WardenError `usage` for an unknown name, `refused` for a member that is running
 */
export function resolveLost(given: readonly string[], clusters: readonly OldCluster[], skipsRunning = false): OldMember[] {
  const members = clusters.flatMap((cluster) => cluster.members);
  const words = given.flatMap((text) => (members.some(({ name }) => name === text) ? text : wordsOf(text)));
  return words.flatMap((word) => {
    if (clusters.some(({ clusterId }) => clusterId === word.toLowerCase())) return [];
    const exact = members.filter(({ name }) => name === word);
    const meant = exact.length > 0 ? exact : members.filter((member) => spellingsOf(member).includes(word.toLowerCase()));
    const names = [...new Set(members.map(({ name }) => name))];
    if (meant.length === 0) {
      const near = closest(word, names);
      throw usageError(
        `the cluster has no member ${JSON.stringify(word)}`,
        near === undefined ? `its members are ${names.join(', ')}` : `did you mean ${near}?`,
      );
    }
    const others = meant.filter(({ state }) => state !== 'self');
    if (others.length === 0) throw usageError(`${word} is the member of this host`, 'name only the members on other hosts that are off');
    if (skipsRunning) return others.filter((other) => !isRunning(other));
    const running = others.find(isRunning);
    if (running !== undefined)
      throw refused(`${running.name} is declared lost, but it is running`, 'leave it out: `recover` prints the command that stops it');
    return others;
  });
}

/** @returns the refusal, if a member that has to be declared off is not */
export function findUndeclared(needed: readonly OldMember[], declared: readonly OldMember[]): WardenError | undefined {
  const missing = needed.filter(({ peerUrls }) => !declared.some((each) => each.peerUrls.some((url) => peerUrls.includes(url))));
  if (missing.length === 0) return undefined;
  const names = needed.map(({ name }) => name);
  let message = `${names.join(', ')} cannot be reached, but could have a quorum without this host`;
  if (missing.length < needed.length) message += `, and ${missing.map(({ name }) => name).join(', ')} is not declared lost`;
  let hint = `this host may be the one that is cut off. Make sure that they are off and stay off, then add ${command('--lost', names.join(','))}`;
  if (needed.some(({ state }) => state === 'stopped'))
    hint += '. For a member that `recover --join` has stopped, add its --survivor value instead';
  return refused(message, hint);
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
