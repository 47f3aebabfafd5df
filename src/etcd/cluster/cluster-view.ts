/** Interprets the result of a probe: the leader, quorum, and members that have different data. Pure. */
import { memberArgument, nameText } from '../../util/names.ts';
import { compareNames } from '../../util/values.ts';
import { hex } from '../ids.ts';
import type { ClusterView, Divergence, ListedMember, Member, MemberError, MemberStatus, Side, Stray } from '../types.ts';
import { isLeftBehind, isUnknown, reachHint, unknownText } from './voters.ts';

/** The host refuses connections, so etcd is not running. A hung etcd accepts or drops them. */
export function isStopped(error: MemberError | undefined): boolean {
  return error?.connection === 'refused';
}

const UNRESPONSIVE_CODES: ReadonlySet<string> = new Set(['timeout', 'request-timed-out', 'unreachable']);

/** The etcd process may be running but hung. A command that only starts it would then do nothing. */
export function mayBeHung(error: MemberError | undefined): boolean {
  return error !== undefined && UNRESPONSIVE_CODES.has(error.code) && !isStopped(error);
}

export interface Absent {
  readonly endpoint: string;
  readonly name: string | undefined;
  readonly error: string;
  /** Set if a foreign member responds at the endpoint. */
  readonly stray?: Stray;
  /** Set if the member may be healthy: the option that makes it reachable. */
  readonly hint?: string;
}

/** Omits members that were not queried, unless their peers report them as down. */
export function absentOf({ clusterId, members, silent, strays }: ClusterView): Absent[] {
  return [
    ...members.flatMap((member): Absent[] => {
      const { reachable, askedAt, name, error, presence, clientUrls } = member;
      const isDown = presence === 'disconnected' && !strays.some(({ advertisedBy }) => advertisedBy === labelOf(member));
      const endpoint = askedAt ?? (isDown ? clientUrls[0] : undefined);
      if (reachable || endpoint === undefined) return [];
      const absent = { endpoint, name: name || undefined, error: error?.message ?? 'no response' };
      return [isUnknown(member, { strays }) ? { ...absent, error: unknownText(member), hint: reachHint(member) } : absent];
    }),
    ...silent.map(({ endpoint, error }) => ({ endpoint, name: undefined, error: error.message })),
    ...strays.map((stray) => ({ endpoint: stray.endpoint, name: stray.advertisedBy, error: strayText(stray, clusterId), stray })),
  ];
}

function strayText({ clusterId, memberId, removed }: Stray, own: bigint): string {
  if (removed) return `member ${hex(memberId)} responds there, but is not in the member list`;
  return clusterId === own
    ? 'a separate cluster with the same cluster ID responds there'
    : `a member of a different cluster responds there (${hex(clusterId)}, not ${hex(own)})`;
}

/** Returns the notes for the operator: absent members, stray endpoints and the notes of the probe. */
export function notesOf(view: ClusterView): string[] {
  const absent = absentOf(view);
  const lines = absent.map(({ endpoint, name, error, stray, hint }) =>
    stray === undefined
      ? `${name ?? endpoint} ${hint === undefined ? `does not respond: ${error}` : error}`
      : `ignoring ${endpoint}${name === undefined ? '' : `, advertised by ${name}`}: ${error}`,
  );
  // Without a note, the member was not queried because discovery is off.
  const unknown = view.members.filter((member) => isUnknown(member, view) && (member.askedAt !== undefined || view.notes.length > 0));
  return [...lines, ...view.notes, ...new Set(unknown.map(reachHint))];
}

/** Whether all members respond, but no configured endpoint does, as after the loss of a load balancer. */
export function hasOnlyDeadEndpoints({ fallback, members }: ClusterView): boolean {
  return fallback !== undefined && members.every(({ started, reachable }) => reachable || !started);
}

export function statusesOf({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  return members.flatMap(({ status }) => status ?? []);
}

/** Returns the member's name, or its ID if it has no name yet. */
export function labelOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return nameText(name) || hex(id);
}

/** Returns the name or the ID that selects this member in a printed command. */
export function argumentOf({ id, name }: Pick<ListedMember, 'id' | 'name'>): string {
  return memberArgument(name, hex(id));
}

/** Finds a member name that differs only in letter case. Fuzzier matching would confuse m1 and m2. */
export function nameInOtherCase(members: readonly Pick<ListedMember, 'name'>[], given: string): string | undefined {
  return members.find(({ name }) => name !== '' && name.toLowerCase() === given.toLowerCase())?.name;
}

/**
 * Returns undefined if only learners respond and some voter cannot be queried from this host. A learner cannot
 * determine quorum, because it keeps reporting a dead leader.
 */
export function knownQuorum({ quorum, listed, members }: Pick<ClusterView, 'quorum' | 'listed' | 'members'>): boolean | undefined {
  const responding = members.filter(({ reachable }) => reachable);
  if (quorum || responding.length === 0 || responding.some(({ learner }) => !learner)) return quorum;
  return listed === undefined ||
    members.some(({ learner, started, askedAt, presence }) => !learner && started && (askedAt === undefined || presence === 'connected'))
    ? undefined
    : false;
}

export const QUORUM_UNKNOWN = 'only learners respond, and they cannot determine whether the cluster has quorum';

export function isVoter({ role }: Pick<MemberStatus, 'role'>): boolean {
  return role !== 'learner';
}

export function onlyLearnersNote(list: readonly ListedMember[], listed: ClusterView['listed']): string {
  if (listed === undefined) return `${QUORUM_UNKNOWN}: specify a voter with --endpoints`;
  const voters = list
    .filter(({ learner }) => !learner)
    .map((member) => `${labelOf(member)} (${member.clientUrls.join(', ') || 'never started'})`)
    .toSorted(compareNames);
  return `${QUORUM_UNKNOWN}. The voters are ${voters.join(', ')}: specify them with --endpoints`;
}

/**
 * A follower drops its leader after an election timeout without heartbeats, and a leader without followers steps down.
 * So a voter that reports a leader had quorum at most a few election timeouts ago; `confirmQuorum` closes that gap. A
 * learner never campaigns (tickElection in raft.go), and keeps reporting a dead leader.
 */
export function hasLeader(members: readonly Member[]): boolean {
  return members.some(({ status }) => status !== undefined && isVoter(status) && status.leader !== 0n);
}

/** Returns the voters without a leader or in an earlier term, if another voter has a leader. Their sizes and alarms are stale. */
export function partitionedIn({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  const voters = statusesOf({ members }).filter(isVoter);
  return voters.filter((voter) => isLeftBehind(voter, voters, ({ leader }) => leader !== 0n));
}

/** Returns the leader that most voters report. If possible, only voters in the quorum count. */
export function leaderOf(members: readonly Member[]): bigint | undefined {
  const voters = members.filter(({ learner }) => !learner);
  const inQuorum = voters.filter(({ readMs }) => readMs !== undefined);
  const reported = (inQuorum.length > 0 ? inQuorum : voters).flatMap(({ status }) =>
    status === undefined || status.leader === 0n ? [] : [status.leader],
  );
  const counts = [...Map.groupBy(reported, (id) => id)].toSorted(([, a], [, b]) => b.length - a.length);
  return counts[0]?.[0];
}

export function hasOneRevision(statuses: readonly MemberStatus[]): boolean {
  return new Set(statuses.map(({ revision }) => revision)).size <= 1;
}

export function sideOf(divergence: Divergence | undefined, memberId: bigint): Side | undefined {
  return divergence?.find(({ members }) => members.some(({ id }) => id === memberId));
}

/** A majority with a lower revision may have lost its data (etcd #13532), so it decides nothing. */
export function leadingMajority(divergence: Divergence): Side | undefined {
  return divergence.find(({ isMajority, revision }) => isMajority && divergence.every((other) => other.revision <= revision));
}

export function namesIn(...sides: readonly Side[]): string[] {
  return sides.flatMap(({ members }) => members.map(({ name }) => name));
}

export function divergenceText(divergence: Divergence): string {
  const each = divergence.map((side) => `${namesIn(side).join(', ')} at revision ${side.revision} (raft index ${side.raftIndex})`);
  return `the same raft entries led to different revisions: ${each.join('; ')}`;
}

/**
 * A probe can miss a divergence while a member restarts, or while writes outpace a small gap. An earlier one therefore
 * lasts until its members have left the cluster, or report the same revision.
 */
export function lastingDivergence(earlier: Divergence | undefined, view: ClusterView): Divergence | undefined {
  if (view.divergence !== undefined || earlier === undefined) return view.divergence;
  const listed = view.members.filter(({ id }) => sideOf(earlier, id) !== undefined);
  if (view.listed !== undefined && new Set(listed.map(({ id }) => sideOf(earlier, id))).size < 2) return undefined;
  const statuses = statusesOf({ members: listed });
  const isEverySideSeen = new Set(statuses.map(({ memberId }) => sideOf(earlier, memberId))).size === earlier.length;
  return isEverySideSeen && hasOneRevision(statuses) ? undefined : earlier;
}
