/** Tells a dead voter from one that restarts, from the daemon's probes. Pure. */
import type { ClusterView, Member } from '../../etcd/types.ts';
import { votersOf } from '../../etcd/cluster/voters.ts';
import { MINUTE_MS } from '../../util/units.ts';
import type { Finding } from '../types.ts';
import { absences, isExcluded, isPresent } from './presence.ts';

/** Longer than a slow reboot. With the minute between probes and that of `notify.after`, operators hear after 15 to 17 minutes. */
export const DEAD_VOTER_MS: number = 14 * MINUTE_MS;

export const DEAD_VOTER_CODES: ReadonlySet<string> = new Set<Finding['code']>(['member-down', 'no-spare-member']);

/** Returns the voters that are down or cut off from their peers. */
export function missingVotersOf(view: ClusterView): Member[] {
  return votersOf(view).filter((member) => !isPresent(member, view) || isExcluded(member));
}

/** @param absenceMs the longest time for which one voter has been missing without a break */
export function evaluateDeadVoters(view: ClusterView, absenceMs: number): Finding[] {
  if (absenceMs < DEAD_VOTER_MS) return [];
  // A probe without reads sets no error for a voter that has lost its leader.
  const error = { code: 'no-quorum', message: 'it has no leader' } as const;
  const members = view.members.map((member) => (isExcluded(member) ? { ...member, error: member.error ?? error } : member));
  const findings = absences({ view: { ...view, members }, samples: new Map() }).map(({ finding }) => finding);
  return findings.filter(({ code }) => DEAD_VOTER_CODES.has(code));
}
