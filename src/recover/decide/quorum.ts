/** The quorum rules: whether the old cluster has a quorum, and which unreachable members could form one. */
import { refused, type WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import type { ConfirmedRebuild, Observation, OldCluster, OldMember, Read } from './types.ts';
import { isListedIn, isRunning, majorityOf, othersOf, ownClusterOf, shareAddress } from './members.ts';
import { isDeclared } from './lost-flag.ts';

type InconclusiveRead = Extract<Read, { outcome: 'unknown' }>;

export type Quorum = { readonly state: 'yes' | 'no' } | { readonly state: 'unknown'; readonly read: InconclusiveRead };

/**
 * Only a linearizable read proves a quorum: a member remembers its leader for a while, and a learner forever. Voters
 * that run but cannot be read may have one, together with the voters that cannot be reached.
 * @param lost the values of `--lost`
 */
export function quorumOf(observed: Pick<Observation, 'clusters' | 'reads' | 'running'>, lost: readonly string[]): Quorum {
  const { reads } = observed;
  if (reads.some(({ outcome }) => outcome === 'ok')) return { state: 'yes' };
  const voters = ownClusterOf(observed).members.filter(({ learner }) => !learner);
  const inconclusive = inconclusiveReadsOf(voters, observed);
  // Prefer a read that was sent, because it has etcd's own error.
  const read = inconclusive.find((each) => reads.includes(each)) ?? inconclusive[0];
  if (read === undefined) return { state: 'no' };
  const mayBeCutOff = voters.filter((voter) => voter.state === 'unknown' && !isDeclared(voter, lost));
  const mayHaveQuorum = inconclusive.length + mayBeCutOff.length >= majorityOf(voters);
  return mayHaveQuorum ? { state: 'unknown', read } : { state: 'no' };
}

/** A timeout looks like a failed handshake, so this blames no credentials. */
export const SILENT_HINT = 'it may be overloaded or still starting, so try again. If it stays silent, `etcd-warden doctor` shows why';

/** Whether the member has responded with its IDs, so that only a login is missing for its status. */
export function demandsLogin({ clientUrls }: OldMember, { running }: Pick<Observation, 'running'>): boolean {
  return running.some(({ endpoint }) => clientUrls.includes(endpoint));
}

/** Returns one read for each voter that runs, but cannot be read. */
function inconclusiveReadsOf(voters: readonly OldMember[], observed: Pick<Observation, 'reads' | 'running'>): InconclusiveRead[] {
  const endpoints = voters.filter(isRunning).flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const loginHint = `check the certificates and --user. A password goes only to the endpoints that you name: add ${command('--endpoints', endpoints.join(','))}`;
  return voters.flatMap((voter) => {
    const { name, state } = voter;
    const read = observed.reads.find(({ member }) => member === name);
    if (read !== undefined) return read.outcome === 'unknown' ? [read] : [];
    const hint = demandsLogin(voter, observed) ? loginHint : SILENT_HINT;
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

/** @returns the refusal, if a member that has to be declared off is not */
export function findUndeclared(needed: readonly OldMember[], declared: readonly OldMember[]): WardenError | undefined {
  const missing = needed.filter((member) => !declared.some((each) => shareAddress(each, member)));
  if (missing.length === 0) return undefined;
  const names = needed.map(({ name }) => name);
  let message = `${names.join(', ')} cannot be reached, but could have a quorum without this host`;
  if (missing.length < needed.length) message += `, and ${missing.map(({ name }) => name).join(', ')} is not declared lost`;
  let hint = `this host may be the one that is cut off. Make sure that they are off and stay off, then add ${command('--lost', names.join(','))}`;
  if (needed.some(({ state }) => state === 'stopped'))
    hint += '. For a member that `recover --join` has stopped, add its --survivor value instead';
  return refused(message, hint);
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
