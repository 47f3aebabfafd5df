/** Plans how to free space. Only if that is not enough must keys be deleted or the quota be raised. */
import { historyBytesOf } from '../../maintenance/planner/live-data.ts';
import { argsOf, hasEffect, type ManualWork, RECOVERY, recoveryAdviceOf } from '../../maintenance/planner/plan.ts';
import { freeBytes, isNearQuota, isRelievedByDefrag, safeLimitOf, sizesOf, wouldFill } from '../../maintenance/planner/thresholds.ts';
import type { MemberState } from '../../maintenance/planner/types.ts';
import { maximum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes } from '../../util/units.ts';
import type { QuotaFacts, QuotaFinding, WardenStep } from './types.ts';

type Remedy = Pick<QuotaFinding, 'remedy' | 'before' | 'change' | 'unchanged' | 'after'>;

export function remedyOf(member: MemberState, reclaimable: ReclaimableSpace, facts: QuotaFacts): Remedy {
  return hasNospaceAlarm(facts.state) ? nospaceRecovery(member, reclaimable, facts) : precaution(member, reclaimable, facts);
}

function precaution(member: MemberState, reclaimable: ReclaimableSpace, facts: QuotaFacts): Remedy {
  const { free, history, full } = reclaimable;
  const before = reclaimSteps(member, reclaimable, facts);
  if (full && member.quota.bytes !== undefined) return { before, ...largerQuota(member, reclaimable, facts, before.length > 0) };
  if (before.length === 0) return {};
  return { before, remedy: `free ${history === undefined ? 'space' : `up to ${formatBytes(free + history)}`} with the commands below` };
}

/** The maintenance rules decide how to recover from NOSPACE, as they do for `status` and the daemon. */
function nospaceRecovery(member: MemberState, reclaimable: ReclaimableSpace, facts: QuotaFacts): Remedy {
  const recovery = recoveryAdviceOf(facts.state, facts.policy);
  if (recovery.kind === 'command' && recovery.disarmOnly !== undefined)
    return {
      before: [{ title: 'disarm NOSPACE', args: recovery.args }],
      remedy: `${recovery.disarmOnly}, so only the alarm must be disarmed`,
    };
  if (recovery.kind === 'command') {
    const { free, history } = reclaimable;
    const gain = history === undefined ? '' : `: the file of ${memberText(member.name)} shrinks by up to ${formatBytes(free + history)}`;
    const pause = recovery.degraded ? '; a member is down, so the whole cluster may pause briefly' : '';
    return {
      before: [{ title: `compact, defragment and disarm NOSPACE${gain}${pause}`, args: recovery.args }],
      remedy: 'free space with the command below',
    };
  }
  if (recovery.kind !== 'decision') return {};
  const { message, hint } = recovery.refusals[0] ?? {};
  if (recovery.decision !== 'space' || member.quota.bytes === undefined)
    return message === undefined ? {} : { remedy: `${message}${hint === undefined ? '' : `: ${hint}`}` };
  return {
    before: [],
    ...largerQuota(member, reclaimable, facts, false),
    after: [{ title: 'disarm NOSPACE', args: ['disarm', '--yes', '--no-coordinate'] }],
  };
}

function largerQuota(member: MemberState, { history }: ReclaimableSpace, facts: QuotaFacts, isLast: boolean): Remedy {
  const current = member.quota.bytes ?? 0;
  const raised = commonQuota(current, history ?? 0, facts);
  const roomy = facts.state.members.filter((each) => hasKnownQuota(each) && (each.quota.bytes ?? Infinity) >= raised);
  const first = isLast ? 'free space with the first commands below; if the database stays full, ' : '';
  const beyond = raised > RECOMMENDED_QUOTA ? ', which is more than etcd recommends' : '';
  const option = member.quota.source === 'configured' ? '; change maintenance.quota too' : '';
  return {
    change: [{ flag: 'quota-backend-bytes', value: String(raised) }],
    ...(roomy.length > 0 && { unchanged: roomy.map(({ name }) => name) }),
    remedy: `${first}delete unneeded keys, or raise the quota from ${formatBytes(current)} to ${formatBytes(raised)}${beyond}${option}`,
  };
}

function hasKnownQuota({ reachable, quota }: MemberState): boolean {
  return reachable && quota.source !== 'default';
}

/** Returns a quota that fits every member and lowers none: the largest present one, if that is enough. */
function commonQuota(current: number, history: number, { state, policy }: QuotaFacts): number {
  const members = state.members.filter(({ reachable }) => reachable);
  const largest = maximum([current, ...members.filter(hasKnownQuota).map(({ quota }) => quota.bytes ?? 0)]);
  const dbSize = maximum(members.map((member) => member.dbSize));
  const dbSizeInUse = maximum(members.map((member) => member.dbSizeInUse));
  const isEnough = largest > current && !wouldFill(dbSize, { dbSize, dbSizeInUse, quotaBytes: largest }, safeLimitOf(policy));
  if (isEnough) return largest;
  const raised = raisedQuota(largest, dbSizeInUse - history, policy);
  // etcd counts the whole file, which can be far above a quota that was lowered.
  return raised > dbSize ? raised : raisedQuota(largest, dbSize, policy);
}

/** Without a daemon, the age of revisions is unknown, so retention is by count. With large values, a few revisions can fill a database. */
const KEPT_REVISIONS = [10_000, 1_000, 100, 10];

/** A compaction must remove at least this share of the revisions, because the newest ones are often the large ones. */
const MIN_REMOVED_SHARE = 0.5;
/** With a small quota, less than `maintenance.minGain` matters too. */
const NOTABLE_QUOTA_SHARE = 0.1;

/** Selects the members that are near their quota. Others would be blocked for no benefit. */
function defragmentation({ id }: MemberState, { state, policy }: QuotaFacts): ManualWork {
  const due = state.members.filter((member) => member.id === id || (member.reachable && isNearQuota(sizesOf(member), policy)));
  return due.length === state.members.length
    ? RECOVERY
    : { ...RECOVERY, members: due.filter(({ voter }) => voter).map((member) => member.id) };
}

/** Returns only commands that have an effect now. */
function reclaimSteps(member: MemberState, { free, history }: ReclaimableSpace, facts: QuotaFacts): WardenStep[] {
  const { state, policy } = facts;
  const { name } = member;
  const rolling = defragmentation(member, facts);
  const minGain = Math.min(policy.minGain, NOTABLE_QUOTA_SHARE * (member.quota.bytes ?? Infinity));
  const revisionsNow = Number(state.revision - (state.compactRevision ?? 0n));
  const keptRevisions = KEPT_REVISIONS.filter((kept) => kept <= (1 - MIN_REMOVED_SHARE) * revisionsNow);
  const isWorthwhile = (bytes: number): boolean => bytes >= minGain || isRelievedByDefrag(sizesOf(member), policy);
  const step = (work: ManualWork, title: string): WardenStep[] =>
    hasEffect(work, state, policy) ? [{ title, args: argsOf(work, state) }] : [];
  const compaction = (title: string): WardenStep[] =>
    keptRevisions.map((revisions) => step({ kind: 'compact', keep: { revisions }, yes: true }, title)).find(({ length }) => length > 0) ??
    [];
  if (history === undefined) {
    const compacted = compaction('compact the history');
    if (compacted.length > 0) return [...compacted, ...step(rolling, 'defragment to reclaim the space that the compaction freed')];
    return isWorthwhile(free) ? step(rolling, `defragment: the file of ${name} shrinks by up to ${formatBytes(free)}`) : [];
  }
  return [
    ...(history >= minGain ? compaction(`compact the history: it frees up to ${formatBytes(history)} inside the file`) : []),
    ...(isWorthwhile(free + history)
      ? step(rolling, `defragment: the file of ${name} shrinks by up to ${formatBytes(free + history)}`)
      : []),
  ];
}

// Computes how much space a member can reclaim, and which quota would fit its data.

/** MaxQuotaBytes in etcd's server/storage/quota.go, and "System limits" in its documentation. */
export const RECOMMENDED_QUOTA = 8 * 1024 ** 3;
const GIB = 1024 ** 3;

export function hasNospaceAlarm({ alarms }: QuotaFacts['state']): boolean {
  return alarms.some(({ type }) => type === 'NOSPACE');
}

export interface ReclaimableSpace {
  /** The bytes that a defragmentation frees now. */
  readonly free: number;
  /** The bytes that a compaction frees for a subsequent defragmentation. Undefined if unknown. */
  readonly history: number | undefined;
  /** Whether the member is still near its quota after both, as far as the history is known. */
  readonly full: boolean;
}

export function reclaimableOf(
  member: MemberState,
  facts: Pick<QuotaFacts, 'state' | 'contents' | 'compactor' | 'policy'>,
): ReclaimableSpace {
  const history = historyOf(member, facts);
  return {
    free: freeBytes(member),
    history,
    full: wouldFill(member.dbSizeInUse - (history ?? 0), sizesOf(member), safeLimitOf(facts.policy)),
  };
}

/** A backup lacks what was written after it, so the live keys come first. */
function historyOf(
  { dbSizeInUse }: MemberState,
  { contents, compactor, state: { live } }: Pick<QuotaFacts, 'state' | 'contents' | 'compactor'>,
): number | undefined {
  const measured = historyBytesOf(dbSizeInUse, live);
  if (measured !== undefined) return measured;
  // Kubernetes compacts every five minutes. Its history is assumed to be small, which is never shown as a measurement.
  if (compactor === 'kubernetes') return 0;
  return contents === undefined ? undefined : Math.min(contents.historyBytes, dbSizeInUse);
}

/**
 * Returns a power of two that fits twice the data, but no more than etcd recommends. If that is too small, returns 1.5
 * times the current size.
 */
export function raisedQuota(currentBytes: number, dataBytes: number, policy: QuotaFacts['policy']): number {
  const { quotaShare } = safeLimitOf(policy);
  const wanted = 2 ** Math.ceil(Math.log2(2 * Math.max(1, dataBytes, currentBytes / 2 + 1)));
  if (wanted <= RECOMMENDED_QUOTA) return wanted;
  if (currentBytes < RECOMMENDED_QUOTA && dataBytes < RECOMMENDED_QUOTA * quotaShare) return RECOMMENDED_QUOTA;
  return Math.ceil((Math.max(currentBytes, dataBytes) * 1.5) / GIB) * GIB;
}
