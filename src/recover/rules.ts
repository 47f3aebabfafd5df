/** The rules that keep two clusters from running, and a recovery from using older data than it could. Pure. */
import { usageError, type WardenError } from '../errors.ts';
import type { MemberStatus } from '../etcd/types.ts';
import { refused } from '../restore/errors.ts';
import { hostOf } from '../restore/plan/shell.ts';
import { command } from '../util/quote.ts';
import { closest } from '../util/suggestions.ts';
import { isRunning, majorityOf, othersOf } from './old-cluster.ts';
import type { OldCluster, OldMember } from './types.ts';

/**
 * Returns the voters that have to be declared off: all that are unreachable, if they could form a quorum. A refused
 * connection is no evidence either, because a member that crashes is restarted.
 * @param stopped the IDs of the members that `recover --join` has stopped
 */
export function mustBeDeclared(clusters: readonly OldCluster[], stopped: readonly string[] = []): OldMember[] {
  const atRisk = clusters.map(({ clusterId, members }) => {
    const unreachable = members.filter(
      ({ learner, state, id }) => !learner && (state === 'unknown' || (state === 'stopped' && !stopped.includes(id))),
    );
    return { clusterId, members: unreachable.length >= majorityOf(members) ? unreachable : [] };
  });
  return othersOf(atRisk);
}

/**
 * Accepts names in any letter case, member IDs and hosts, separated by commas, semicolons or spaces.
 * @throws WardenError `usage` for an unknown name, `refused` for a member that is running
 */
export function resolveLost(given: readonly string[], clusters: readonly OldCluster[]): OldMember[] {
  const members = clusters.flatMap((cluster) => cluster.members);
  const spellingsOf = ({ name, id, peerUrls }: OldMember): string[] =>
    [name, id, ...peerUrls.map(hostOf)].map((each) => each.toLowerCase());
  const words = given.flatMap((text) => (members.some(({ name }) => name === text) ? text : text.split(/[\s,;，、]+/))).filter(Boolean);
  return words.flatMap((word) => {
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
  return refused(
    `${names.join(', ')} cannot be reached, but could have a quorum without this host${missing.length < needed.length ? `, and ${missing.map(({ name }) => name).join(', ')} is not declared lost` : ''}`,
    `this host may be the one that is cut off. Make sure that they are off and stay off, then add ${command('--lost', names.join(','))}${needed.some(({ state }) => state === 'stopped') ? '. For a member that `recover --join` has stopped, add its --survivor value instead' : ''}`,
  );
}

export interface LocalLog {
  /** The term and index of the last entry. */
  readonly term: bigint;
  readonly index: bigint;
  /** The highest index that the member knows to be committed. */
  readonly commit: bigint;
}

/**
 * A status shows the current term and the commit index, not the last entry. Terms rise with every failed election, so
 * they alone would make two survivors send the operator to each other. A later term only means that the uncommitted end
 * of the local log may have been overwritten.
 */
export function hasNewerLog({ raftTerm, raftIndex }: Pick<MemberStatus, 'raftTerm' | 'raftIndex'>, local: LocalLog): boolean {
  return raftIndex > local.index || (raftTerm > local.term && raftIndex > local.commit);
}
