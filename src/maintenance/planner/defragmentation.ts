/**
 * Chooses the next member to defragment: followers first, starting with the one that has the most free space.
 *
 * The leader is defragmented last. A member serves no requests during defragmentation. A blocked leader still sends
 * heartbeats, because raft does not need the database for them. No other member takes over, so no lease is renewed in
 * the whole cluster. The leader therefore waits until all other members are done, transfers leadership to a healthy
 * voter, and is defragmented as a follower.
 */
import { SLOW_READ_MS, successorAmong } from '../../etcd/cluster/voters.ts';
import { candidatesAmong, isReady, isSettled, type Candidate, type Reason } from './candidates.ts';
import { isRefused, passedCheck, refusedCheck, type RuleCheck, type Decision } from './check.ts';
import { gatesFor } from './gates.ts';
import { predictedPauseMs } from './defrag-rate.ts';
import { freeBytes } from './thresholds.ts';
import type { Action, MemberState, Rule } from './types.ts';
import { lagOf, namesOf, type View } from './view.ts';

/** An operator must see these refusals even if there is nothing to defragment. */
export const CRITICAL_RULES: ReadonlySet<Rule> = new Set<Rule>(['corrupt-alarm', 'members-disagree', 'no-quorum', 'disk-filled']);

export function defragmentation(members: readonly MemberState[], reason: Reason, view: View): Decision {
  const gates = gatesFor('defrag', view);
  const candidates = candidatesAmong(members, reason, view);
  const own = candidates.flatMap(({ checks }) => checks);
  const running = compacting(view);
  const checks = [...gates, running, ...own];
  const memberRefusals = own.filter(isRefused);
  const gateRefusals = gates.filter(isRefused);
  if (candidates.every(isSettled)) {
    const critical = gateRefusals.filter(({ rule }) => CRITICAL_RULES.has(rule));
    return { checks, reasons: [...critical, ...memberRefusals], complete: critical.length === 0 };
  }
  if (gateRefusals.length > 0) return { checks, reasons: [...gateRefusals, ...memberRefusals] };
  // A defragmentation would copy pages that the compaction is about to free.
  if (isRefused(running)) return { action: compactionWaitOf(view), checks, reasons: [running, ...memberRefusals] };
  const next = nextAmong(candidates, view);
  if (next === undefined) return { checks, reasons: memberRefusals };
  if ('rule' in next) return { checks: [...checks, next], reasons: [next, ...memberRefusals] };
  return { action: next, checks, reasons: memberRefusals };
}

export function compactionWaitOf({ members }: View): Action {
  return { kind: 'await-compaction', members: members.filter((member) => member.compacting).map(({ id }) => id) };
}

export function compacting({ members }: View): RuleCheck {
  const busy = members.filter((member) => member.compacting);
  return busy.length === 0
    ? passedCheck('compacting', 'no member is compacting')
    : refusedCheck('compacting', `still compacting: ${namesOf(busy)}`, { hint: 'wait until the compaction finishes' });
}

function nextAmong(candidates: readonly Candidate[], view: View): Action | RuleCheck | undefined {
  const ready = candidates.filter(isReady).sort((a, b) => gainRank(b.member) - gainRank(a.member));
  const follower = ready.find(({ member }) => member.id !== view.leader?.id);
  if (follower !== undefined) return defragment(follower, false);
  const last = ready[0];
  if (last === undefined) return undefined;
  if (view.voters.length === 1) return defragment(last, true);
  const { id: from, name } = last.member;
  const successor = successorOf(from, candidates, view);
  if (successor !== undefined) {
    const why = `${name} is the leader and needs defragmentation; ${successor.name} is healthy and up to date`;
    return { kind: 'move-leader', from, to: successor.id, why };
  }
  return refusedCheck('leader-stays', `${name} is the leader, and no other voter is healthy and fast enough to take over`, {
    member: name,
    hint: 'repair the other voters first; a leader is defragmented only if it is the only voter',
  });
}

/** Prefers a voter that needs no defragmentation itself, then the most up-to-date one. */
function successorOf(leader: string, candidates: readonly Candidate[], view: View): MemberState | undefined {
  const due = new Set(candidates.filter(({ why }) => why !== undefined).map(({ member }) => member.id));
  const fast = view.voters.filter(({ id, readMs = Infinity }) => id !== leader && readMs <= SLOW_READ_MS);
  return successorAmong(fast, (member) => ({ readMs: member.readMs, lag: lagOf(member, view), due: due.has(member.id) }));
}

/**
 * Ranks free bytes in buckets of 25 %. Members hold the same data, and their sizes differ slightly at each probe.
 * Without the buckets, two daemons could choose different members, and the last probe before a defragmentation could
 * invalidate the plan.
 */
function gainRank(member: MemberState): number {
  return Math.floor(Math.log(freeBytes(member) + 1) / Math.log(1.25));
}

function defragment({ member, why }: Candidate, leads: boolean): Action {
  return { kind: 'defrag', member: member.id, why: why!, predictedMs: predictedPauseMs(member), gainBytes: freeBytes(member), leads };
}
