/**
 * Compares the member list in a database with the live list. etcd up to 3.5 uses a different list (in its v2 store),
 * but etcd 3.6 uses the one in the database, so the differences take effect after an upgrade.
 */
import { hex } from '../../etcd/ids.ts';
import type { ListedMember } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { StoredMembership } from '../../mvcc/members.ts';

/** This is plain JSON, because the daemon caches it. */
export interface Differences {
  /** Removed members that would reappear. */
  readonly returning: readonly NamedMember[];
  /** Voters that would become learners. */
  readonly demoted: readonly NamedMember[];
}

export interface NamedMember {
  /** The member ID in hex. */
  readonly id: string;
  readonly name: string;
}

export type LiveMember = Pick<ListedMember, 'id' | 'learner'>;

/**
 * @param lists the live lists from before and after the database was read. A difference counts only if all of them show
 *   it, because otherwise the membership changed in between
 */
export function differencesOf(stored: StoredMembership, ...lists: readonly (readonly LiveMember[])[]): Differences {
  const roleIn = (list: readonly LiveMember[], id: bigint): 'voter' | 'learner' | undefined => {
    const member = list.find((one) => one.id === id);
    return member === undefined ? undefined : member.learner ? 'learner' : 'voter';
  };
  return {
    returning: stored.members.filter(({ id }) => lists.every((list) => roleIn(list, id) === undefined)).map(named),
    demoted: stored.members.filter(({ id, isLearner }) => isLearner && lists.every((list) => roleIn(list, id) === 'voter')).map(named),
  };
}

export function isSame({ returning, demoted }: Differences): boolean {
  return returning.length === 0 && demoted.length === 0;
}

/**
 * Filters the differences of a backup for which no earlier live list is known. Only members that the database also
 * lists as removed are certain: others may have been removed or promoted since the backup.
 */
export function certainOf(differences: Differences, { removed }: StoredMembership): Differences {
  const gone = new Set(removed.map(hex));
  return { returning: differences.returning.filter(({ id }) => gone.has(id)), demoted: [] };
}

/** Drops the differences of members that have left or joined since the list was compared. */
export function stillTrue({ returning, demoted }: Differences, live: readonly LiveMember[]): Differences {
  const voters = new Map(live.map(({ id, learner }) => [hex(id), !learner]));
  return { returning: returning.filter(({ id }) => !voters.has(id)), demoted: demoted.filter(({ id }) => voters.get(id) === true) };
}

function named(member: Pick<ListedMember, 'id' | 'name'>): NamedMember {
  return { id: hex(member.id), name: labelOf(member) };
}
