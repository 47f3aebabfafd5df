/** Decides, from a new observation, whether a step may stop or start a member. A confirmation can be hours old by then. */
import type { Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { isDeclared, isNamedIn } from './lost-flag.ts';
import { isRunning, isUnreachable, majorityOf, othersOf, ownClusterOf, shareAddress } from './members.ts';
import { hasChangedHost, hasNamedSource } from './progress.ts';
import { Refusal } from './refusal.ts';
import { isDeclaredLost, isLeftRunning, type Rival, rivalRefusal, rivalsOf } from './rivals.ts';
import type { Observation, OldMember, PastJoin, PastRebuild, PastRun } from './types.ts';

export type Gate =
  /** `mayBeStarting`: a host is up, and could be between its claim and the start of its etcd. */
  | { readonly action: 'go'; readonly mayBeStarting: boolean }
  | { readonly action: 'wait'; readonly members: readonly OldMember[] }
  /** Only rivals that give way to this recovery have claimed the cluster. */
  | { readonly action: 'await-withdrawal'; readonly refusal: Refusal }
  | Refusal;

/**
 * A recovery makes its claim visible before it looks for others, so of two that see each other, the later one sees the
 * earlier claim. If both see a claim, the one with the higher cluster ID withdraws.
 * @param awaited the names of the members that were seen running, and not stopped since
 */
export function evaluateOthers(observed: Observation, run: PastRebuild, awaited: readonly string[]): Gate {
  const rivals = rivalsOf(observed, run.successor);
  const { successor } = run;
  if (rivals[0] !== undefined) {
    const refusal = rivalRefusal(rivals[0], run.mayHaveServed);
    const allGiveWay = successor !== undefined && rivals.every(({ kind, clusterId }) => kind === 'claim' && clusterId > successor);
    return allGiveWay ? { action: 'await-withdrawal', refusal } : refusal;
  }
  const returned = findReturnedQuorum(observed, run);
  if (returned !== undefined) return returned;
  const others = othersOf(observed.clusters);
  // A host that no longer responds may only be cut off.
  const members = others.filter((other) => isRunning(other) || (other.state === 'unknown' && awaited.includes(other.name)));
  return members.length > 0
    ? { action: 'wait', members }
    : { action: 'go', mayBeStarting: others.some(({ state }) => state === 'stopped') };
}

/** Whether a quorum of the old cluster would make this run pointless. With a named source, the operator gives that cluster up. */
export function yieldsToQuorum({ rebuild }: PastRebuild): boolean {
  return !hasNamedSource(rebuild) && !rebuild.hadQuorum;
}

export function findReturnedQuorum({ reads }: Observation, run: PastRebuild): Refusal | undefined {
  if (!yieldsToQuorum(run) || reads.every(({ outcome }) => outcome !== 'ok')) return undefined;
  if (!hasChangedHost(run))
    return new Refusal(
      'quorum-returned',
      'the cluster has a quorum again',
      'run `etcd-warden recover --undo` on the hosts that have stopped. If this member is still broken, run `etcd-warden recover` again',
    );
  return new Refusal(
    'quorum-returned',
    'the old cluster has a quorum again, and may have newer data',
    'to keep that cluster, run `etcd-warden recover --undo`. To give it up, first stop its members with `recover --join`',
    'surprise',
  );
}

export interface OldStart {
  readonly lost: readonly string[];
  /** The cluster ID that the peer port of the host after `--join` reports. */
  readonly joinedPeer: string | undefined;
  /** The member that the recovery has built, if the cluster that this host has left lists it. `peer` is like `joinedPeer`. */
  readonly firstMember?: { readonly clientUrl: string; readonly peer: string | undefined } | undefined;
  /** The settings that were put back have `--force-new-cluster`. */
  readonly isForced?: boolean;
}

/** Stands for the journal on a host that has no part in the recovery that is undone. */
export interface NeverJoined {
  readonly mode: 'never-joined';
  readonly successor: string;
}

/** The old member must not start if the old cluster could then get a quorum beside a successor. */
export function findSecondQuorum(observed: Observation, run: PastRun | NeverJoined, start: OldStart): Refusal | undefined {
  const { lost, isForced } = start;
  if (isForced === true && ownClusterOf(observed).members.length > 1)
    return secondQuorumRefusal('remove force-new-cluster from its settings, then run the same command again');
  if (!couldRegainQuorum(observed, lost)) return undefined;

  // An operator who has chosen the old cluster may start it while the other one still runs.
  const isGivenUp = (each: Rival): boolean => isLeftRunning(each) && isOverruled(observed, each.clusterId);
  const rival = rivalsOf(observed, run.successor).find((each) => !isDeclaredLost(each, lost) && !isGivenUp(each));
  const cannotBeJoined = rival !== undefined && rival.kind !== 'successor' && rival.kind !== 'claim';
  if (cannotBeJoined) return secondQuorumRefusal(rivalRefusal(rival).hint);
  const successor = observed.running.find(({ clusterId }) => clusterId === run.successor && !isOverruled(observed, clusterId));
  if (successor !== undefined) return secondQuorumRefusal(undoOrJoinHint(hostOf(successor.endpoint)));
  if (rival !== undefined) {
    const ifLost = rival.isLive ? '' : `. If it is off and stays off, add --lost ${rival.clusterId}`;
    return secondQuorumRefusal(`${undoOrJoinHint(rival.host)}${ifLost}`);
  }

  const recovering = run.mode === 'join' ? findRecoveringEndpoint(observed, run, start) : undefined;
  if (recovering === undefined) return undefined;
  const joined = hostOf(recovering);
  return secondQuorumRefusal(
    `run \`etcd-warden recover --undo\` on ${joined}, or start its old member, then again on this host. If that host is off and stays off, add ${command('--lost', joined)}`,
  );
}

/** Every voter counts that is not declared off, and whose address no other cluster has taken: its host can start it at any time. */
function couldRegainQuorum(observed: Observation, lost: readonly string[]): boolean {
  const { clusterId, members } = ownClusterOf(observed);
  const recoveries = observed.successions.filter(({ predecessor }) => predecessor === clusterId);
  const declared = [...lost, ...recoveries.flatMap((each) => each.lost)];
  // Only the members of this host's list were probed. Another may have been started since a recovery declared it off.
  const wasProbed = (member: OldMember): boolean => members.some((each) => shareAddress(each, member));
  const staysOff = (member: OldMember): boolean => isUnreachable(member) && isDeclared(member, wasProbed(member) ? declared : lost);
  const canVote = (member: OldMember): boolean => !member.learner && member.state !== 'replaced' && !staysOff(member);
  // This member may have stopped before the last change of the list, which the recovery has recorded.
  const recorded = recoveries.map((each) => recordedMembersOf(each, observed)).filter((list) => list.some(({ state }) => state === 'self'));
  // Members may also have left after the recovery listed them, so two votes can be a quorum whatever these lists say.
  return [members, ...recorded].some((list) => list.filter(canVote).length >= Math.min(majorityOf(list), 2));
}

function recordedMembersOf({ predecessor, members }: Succession, observed: Observation): OldMember[] {
  const taken = observed.running.filter(({ clusterId }) => clusterId !== predecessor).map(({ endpoint }) => endpoint);
  return members.map(({ id, name, peerUrls, clientUrls, voter }): OldMember => {
    const probed = ownClusterOf(observed).members.find((each) => shareAddress(each, { peerUrls }));
    const isReplaced = clientUrls.some((url) => taken.includes(url));
    return { id, name, peerUrls, clientUrls, learner: !voter, state: probed?.state ?? (isReplaced ? 'replaced' : 'unknown') };
  });
}

function secondQuorumRefusal(hint: string): Refusal {
  const message = 'the old member has its data again, but stays stopped: two clusters could have a quorum';
  return new Refusal('second-quorum', message, hint, 'partial');
}

function undoOrJoinHint(host: string): string {
  const join = command('etcd-warden', 'recover', '--join', host);
  return `to go back to the old cluster, run \`etcd-warden recover --undo\` on ${host}, then again on this host. To keep the cluster there, run \`${join}\``;
}

function isOverruled(observed: Observation, successor: string): boolean {
  return graphOf(observed.successions).supersededBy(successor) === ownClusterOf(observed).clusterId;
}

/** The host after `--join` may only have joined too. The host of the recovery leaves last, so it has to be checked as well. */
function findRecoveringEndpoint(observed: Observation, { joining, successor }: PastJoin, start: OldStart): string | undefined {
  if (successor !== undefined && isOverruled(observed, successor)) return undefined;
  if (mayRecoverAt(joining.endpoint, observed, start)) return joining.endpoint;

  if (successor === undefined || graphOf(observed.successions).isSuperseded(successor)) return undefined;
  const { lost, firstMember } = start;
  const origin = firstMember ?? observed.claims.find((each) => each.successor === successor);
  if (origin === undefined || hostOf(origin.clientUrl) === hostOf(joining.endpoint)) return undefined;
  const { clientUrl } = origin;
  const isThisHost = ownClusterOf(observed).members.some(({ state, clientUrls }) => state === 'self' && clientUrls.includes(clientUrl));
  return !isThisHost && mayRecoverAt(clientUrl, observed, { lost, joinedPeer: firstMember?.peer }) ? clientUrl : undefined;
}

/** A refused connection is no evidence: a successor may be starting, or about to be restarted. */
function mayRecoverAt(endpoint: string, observed: Observation, { lost, joinedPeer }: OldStart): boolean {
  const found = observed.running.find((each) => each.endpoint === endpoint)?.clusterId ?? joinedPeer;
  if (found !== undefined) return found !== ownClusterOf(observed).clusterId && !isOverruled(observed, found);
  const there = othersOf(observed.clusters).find(({ clientUrls }) => clientUrls.includes(endpoint));
  return !isNamedIn(lost, hostOf(endpoint)) && (there === undefined || !isDeclared(there, lost));
}
