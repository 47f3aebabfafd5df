/** Plans how to free space. Only if that is not enough must keys be deleted or the quota be raised. */
import { formatBytes } from '../../config/units.ts';
import { isNearQuota, isRelieved, sizesOf } from '../../maintenance/planner/thresholds.ts';
import type { MemberState } from '../../maintenance/planner/types.ts';
import { CURE, type HandWork, hasEffect, wayOutOfNoSpace, wordsOf } from '../../maintenance/planner/way-out.ts';
import { isArmed, raisedQuota, RECOMMENDED_QUOTA, type Room } from './room.ts';
import type { QuotaFacts, QuotaFinding, WardenStep } from './types.ts';

type Remedy = Pick<QuotaFinding, 'remedy' | 'before' | 'change' | 'after'>;

export function remedyOf(member: MemberState, room: Room, facts: QuotaFacts): Remedy {
  return isArmed(facts.state) ? cure(member, room, facts) : precaution(member, room, facts);
}

function precaution(member: MemberState, room: Room, facts: QuotaFacts): Remedy {
  const { free, history, full } = room;
  const before = freeing(member, room, facts);
  if (full && member.quota.bytes !== undefined) return { before, ...largerQuota(member, room, facts, before.length > 0) };
  if (before.length === 0) return {};
  return { before, remedy: `free ${history === undefined ? 'space' : `up to ${formatBytes(free + history)}`} with the commands below` };
}

/** The maintenance rules decide how to recover from NOSPACE, as they do for `status` and the daemon. */
function cure(member: MemberState, room: Room, facts: QuotaFacts): Remedy {
  const way = wayOutOfNoSpace(facts.state, facts.policy);
  if (way.kind === 'command') {
    const { free, history } = room;
    const gain = history === undefined ? '' : `: the file of ${member.name} shrinks by up to ${formatBytes(free + history)}`;
    const pause = way.degraded ? '; a member is down, so the whole cluster may pause briefly' : '';
    return {
      before: [{ title: `compact, defragment and disarm NOSPACE${gain}${pause}`, words: way.words }],
      remedy: 'free space with the command below',
    };
  }
  if (way.kind !== 'decision') return {};
  const { message, hint } = way.refusals[0] ?? {};
  if (way.decision !== 'space' || member.quota.bytes === undefined)
    return message === undefined ? {} : { remedy: `${message}${hint === undefined ? '' : `: ${hint}`}` };
  return {
    before: [],
    ...largerQuota(member, room, facts, false),
    after: [{ title: 'disarm NOSPACE', words: ['disarm', '--yes', '--no-coordinate'] }],
  };
}

function largerQuota(member: MemberState, { history }: Room, { policy }: QuotaFacts, isLast: boolean): Remedy {
  const current = member.quota.bytes ?? 0;
  const raised = raisedQuota(current, member.dbSizeInUse - (history ?? 0), policy);
  const first = isLast ? 'free space with the first commands below; if the database stays full, ' : '';
  const beyond = raised > RECOMMENDED_QUOTA ? ', which is more than etcd recommends' : '';
  return {
    change: [{ flag: 'quota-backend-bytes', value: String(raised) }],
    remedy: `${first}delete keys that are not needed, or raise the quota from ${formatBytes(current)} to ${formatBytes(raised)}${beyond}`,
  };
}

/** Without a daemon, the age of revisions is unknown, so retention is by count. With large values, a few revisions can fill a database. */
const KEPT = [10_000, 1_000, 100, 10];

/** Selects the members that are near their quota. Others would be blocked for no benefit. */
function defragmentation({ id }: MemberState, { state, policy }: QuotaFacts): HandWork {
  const due = state.members.filter((member) => member.id === id || (member.reachable && isNearQuota(sizesOf(member), policy)));
  return due.length === state.members.length ? CURE : { ...CURE, members: due.filter(({ voter }) => voter).map((member) => member.id) };
}

/** Returns only commands that have an effect now. */
function freeing(member: MemberState, { free, history }: Room, facts: QuotaFacts): WardenStep[] {
  const { state, policy } = facts;
  const { name } = member;
  const rolling = defragmentation(member, facts);
  const isWorth = (bytes: number): boolean => bytes >= policy.minGain || isRelieved(sizesOf(member), policy);
  const step = (work: HandWork, title: string): WardenStep[] =>
    hasEffect(work, state, policy) ? [{ title, words: wordsOf(work, state) }] : [];
  const compaction = (title: string): WardenStep[] =>
    KEPT.map((revisions) => step({ kind: 'compact', keep: { revisions }, yes: true }, title)).find(({ length }) => length > 0) ?? [];
  if (history === undefined) {
    const compacted = compaction('compact the history');
    if (compacted.length > 0) return [...compacted, ...step(rolling, 'defragment to reclaim the space that the compaction freed')];
    return isWorth(free) ? step(rolling, `defragment: the file of ${name} shrinks by up to ${formatBytes(free)}`) : [];
  }
  return [
    ...(history >= policy.minGain ? compaction(`compact the history: it frees up to ${formatBytes(history)} inside the file`) : []),
    ...(isWorth(free + history) ? step(rolling, `defragment: the file of ${name} shrinks by up to ${formatBytes(free + history)}`) : []),
  ];
}
