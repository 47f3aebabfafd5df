/**
 * Chooses the next member to defragment: followers first, starting with the one that has the most free space.
 *
 * The leader is defragmented last. A member serves no requests during defragmentation. A blocked leader still sends
 * heartbeats, because raft does not need the database for them. No other member takes over, so no lease is renewed in
 * the whole cluster. The leader therefore waits until all other members are done, transfers leadership to a healthy
 * voter, and is defragmented as a follower.
 */
import { SLOW_READ_MS, successorAmong } from '../../etcd/cluster/voters.ts';
import { memberArgument, memberText, nameText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { predictedPauseMs } from './defrag-rate.ts';
import { cannotWait, keepsFreePages, pausesWholeCluster } from './free-pages.ts';
import { diskSpace, forbiddenFor, gatesFor } from './gates.ts';
import { freeSpaceHint } from './live-data.ts';
import { isCutShort } from './quota/pressure.ts';
import {
  ALMOST_FULL,
  freeBytes,
  gainsEnoughNearQuota,
  isAboutToRaiseNoSpace,
  isFragmented,
  isNearQuota,
  isRelievedByDefrag,
  isTooFullInRecovery,
  quotaShareOf,
  quotaShareText,
  quotaText,
  raisedThresholdTexts,
  safeLimitOf,
  safeLimitText,
  shareText,
  sizesOf,
  staysAboveLoweredShare,
  wouldFill,
} from './thresholds.ts';
import type { Action, ClusterState, MemberState, Policy, Refusal, Rule } from './types.ts';
import {
  checkOf,
  type Decision,
  happenedWithin,
  isConfirmed,
  isDone,
  isRefused,
  isStreaming,
  lagOf,
  type ManualCommands,
  namesOf,
  passedCheck,
  refusedCheck,
  type RuleCheck,
  type View,
  viewOf,
} from './view.ts';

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

// Determines which members should be defragmented, and what prevents that for each of them.

/**
 * Why members are considered. `routine`: the daemon selects members that cross a threshold. `worthwhile`: an operator
 * requests the same selection. `requested`: an operator names the members. `recovery`: NOSPACE is active.
 */
type Reason = 'routine' | 'worthwhile' | 'requested' | 'recovery';

interface Candidate {
  readonly member: MemberState;
  /** Undefined if the member needs no defragmentation. */
  readonly why: string | undefined;
  readonly checks: readonly RuleCheck[];
}

const SETTLED: ReadonlySet<Rule> = new Set<Rule>(['not-needed', 'nothing-to-gain', 'cooldown', 'done']);

export function candidatesAmong(members: readonly MemberState[], reason: Reason, view: View): readonly Candidate[] {
  return members.map((member) => {
    const need = needOf(member, reason, view);
    return typeof need === 'string'
      ? { member, why: need, checks: obstacles(member, reason, view) }
      : { member, why: undefined, checks: [need] };
  });
}

function isReady({ why, checks }: Candidate): boolean {
  return why !== undefined && !checks.some(isRefused);
}

function isSettled({ why, checks }: Candidate): boolean {
  return why === undefined || checks.some((check) => isRefused(check) && SETTLED.has(check.rule));
}

/** Returns why the member should be defragmented, or the check that explains why not. */
function needOf(member: MemberState, reason: Reason, view: View): string | RuleCheck {
  if (isDone(member, view))
    return checkOf('done', 'passed', `${memberText(member.name)} was defragmented in this round`, { member: member.name });
  if (reason === 'requested') return 'requested manually';
  if (reason === 'recovery') return needInRecovery(member, view);
  const need = needByThresholds(member, view);
  if (reason !== 'routine' || typeof need !== 'string') return need;
  const objection = whyNotWorthPause(member, view);
  return objection === undefined ? need : refusedCheck('not-needed', `${need}, but ${objection}`, { member: member.name });
}

/** etcd reuses free pages, so a member that crosses a threshold is not always in danger. */
function whyNotWorthPause(member: MemberState, view: View): string | undefined {
  const { policy, state } = view;
  const sizes = sizesOf(member);
  if (cannotWait(member, state, policy)) return undefined;
  if (pausesWholeCluster(view.members) && !policy.allowSingleMember) {
    const objection = whyClusterNeedsNoPause(member, view);
    return objection && `${objection}, and defragmentation would pause the whole cluster (maintenance.allowSingleMember is false)`;
  }
  const willRefill = isCutShort(state) && !isFragmented(sizes, policy);
  return willRefill && quotaShareOf(sizes) <= ALMOST_FULL ? 'new history will reuse its free pages' : undefined;
}

function whyClusterNeedsNoPause(member: MemberState, { policy, state, up }: View): string | undefined {
  if (!isNearQuota(sizesOf(member), policy)) return 'it is far from its quota';
  if (keepsFreePages(member, state, policy)) return `new history will reuse its ${formatBytes(freeBytes(member))} of free pages`;
  // The limits of the pause are lifted only for the member that cannot wait.
  const urgent = up.find((other) => cannotWait(other, state, policy));
  return urgent && `${urgent.name} is more urgent`;
}

function needByThresholds(member: MemberState, { policy, state }: View): string | RuleCheck {
  const { name } = member;
  const sizes = sizesOf(member);
  const free = freeBytes(sizes);
  const near = isNearQuota(sizes, policy);
  const isInDanger = isNearQuota(sizes, safeLimitOf(policy));
  const text = near
    ? `${memberText(name)} uses ${shareText(quotaShareOf(sizes))} of ${quotaText(member.quota.source, sizes.quotaBytes!)}`
    : `${memberText(name)} has ${formatBytes(free)} free in its ${formatBytes(member.dbSize)} database`;
  if (!near && !isFragmented(sizes, policy)) {
    const message = [`${text}, which needs no defragmentation`, ...raisedThresholdTexts(sizes, policy)].join('; ');
    return refusedCheck('not-needed', message, { member: name });
  }
  if (isAboutToRaiseNoSpace(sizes, policy)) return `${text}: the next write would raise NOSPACE`;
  if (cannotWait(member, state, policy)) return `${text}: its file is about to reach the quota`;
  if (staysAboveLoweredShare(member, state, policy) && !isFragmented(sizes, policy)) {
    const message = `${text}; ${quotaShareText(policy)}, but no defragmentation gets it below that, so the next one is due at ${safeLimitText(policy)}`;
    return refusedCheck('not-needed', message, { member: name });
  }
  if (!near || gainsEnoughNearQuota(sizes, policy)) return text;
  const message = `${text}, but defragmentation would free only ${formatBytes(free)}; maintenance.minGain is ${formatBytes(policy.minGain)}`;
  return refusedCheck('nothing-to-gain', message, {
    member: name,
    ...(isInDanger && !isCutShort(state) ? { hint: 'delete keys, compact the history, or raise the quota' } : {}),
  });
}

/** Members that are not too full can wait until the cluster accepts writes again. */
function needInRecovery(member: MemberState, view: View): string | RuleCheck {
  const { name, dbSize, dbSizeInUse } = member;
  const limit = `${safeLimitText(view.policy)} of its quota`;
  if (!isTooFullInRecovery(dbSize, member, view))
    return refusedCheck('not-needed', `${memberText(name)} is already below ${limit}`, { member: name });
  if (!isTooFullInRecovery(dbSizeInUse, member, view))
    return `NOSPACE is active, and defragmentation will bring ${memberText(name)} below ${limit}`;
  const inUse = formatBytes(dbSizeInUse);
  if (!hasTrialFailed(view)) return `NOSPACE is active, and ${memberText(name)} may have less in use than the ${inUse} that it reports`;
  return refusedCheck('nothing-to-gain', `${memberText(name)} has ${inUse} in use: defragmentation will not bring it below ${limit}`, {
    member: name,
    hint: (commands) => `${freeSpaceHint(view, commands)}, or raise the quota`,
  });
}

/** Commits add a few pages to a new file, even if no key is written. */
const SIZE_TOLERANCE_BYTES = 1024 * 1024;
/** The daemon backs off between attempts, because expiring leases change the revision constantly. */
const TRIAL_BACKOFF_FACTOR = 10;

/**
 * A member can overreport its bytes in use. One member is therefore defragmented as a trial, and the others only if
 * that helped. The trial is repeated only after the revision, the compacted revision or the file size has changed.
 */
function hasTrialFailed(view: View): boolean {
  const { state, up, request } = view;
  return up.some((member) => {
    const past = state.past.defrags[member.id];
    if (past === undefined || !isTooFullInRecovery(member.dbSize, member, view)) return false;
    const isUnchanged =
      past.revision === String(state.revision) &&
      past.compactRevision === state.compactRevision?.toString() &&
      Math.abs(member.dbSize - past.afterBytes) < SIZE_TOLERANCE_BYTES;
    const isBackingOff = request.kind === 'routine' && happenedWithin(past.atMs, TRIAL_BACKOFF_FACTOR * past.tookMs, state.nowMs);
    return isUnchanged || isBackingOff || isDone(member, view);
  });
}

function obstacles(member: MemberState, reason: Reason, view: View): readonly RuleCheck[] {
  const forbidden = [...forbiddenFor(member, view), diskSpace(member, view)];
  if (reason === 'recovery' || cannotWait(member, view.state, view.policy)) return [...forbidden, ...snapshotStream(member)];
  const skipsCooldown = reason === 'requested' || isRelievedByDefrag(sizesOf(member), view.policy);
  return [...forbidden, ...(skipsCooldown ? [] : cooldown(member, view)), ...longPause(member, view), ...outsideWindow(member, view)];
}

/** Defragmentation waits for the slowest reader, and the member is blocked until then. */
function snapshotStream(member: MemberState): readonly RuleCheck[] {
  if (!isStreaming(member)) return [];
  const { name } = member;
  const message = `another client is still reading a snapshot from ${memberText(name)}; defragmentation would block ${memberText(name)} until that finishes`;
  return [
    refusedCheck('foreign-snapshot', message, {
      member: name,
      hint: 'stop that client, such as a backup cron job or a hung `etcdctl snapshot save`',
    }),
  ];
}

function cooldown({ id, name }: MemberState, { state, policy }: View): readonly RuleCheck[] {
  const atMs = state.past.defrags[id]?.atMs;
  if (atMs === undefined || !happenedWithin(atMs, policy.cooldownMs, state.nowMs)) return [];
  const ago = formatDurationShort(Math.max(0, state.nowMs - atMs));
  const message = `${memberText(name)} was defragmented ${ago} ago; maintenance.cooldown is ${formatDurationShort(policy.cooldownMs)}`;
  return [refusedCheck('cooldown', message, { member: name, againMs: atMs + policy.cooldownMs })];
}

function longPause(member: MemberState, view: View): readonly RuleCheck[] {
  const { window } = view.state;
  const { name, dbSizeInUse, rate } = member;
  const predictedMs = predictedPauseMs(member);
  if (predictedMs <= view.policy.maxFreezeMs) return [];
  const speed = rate.learned ? 'at its measured speed' : 'at a typical speed';
  const message = `${memberText(name)} would be blocked for ${formatDurationShort(predictedMs)} (${formatBytes(dbSizeInUse)} ${speed}); maintenance.maxFreeze is ${formatDurationShort(view.policy.maxFreezeMs)}`;
  const override = isConfirmed(view)
    ? '--yes allows this'
    : window.configured && window.open
      ? 'the maintenance window is open'
      : undefined;
  if (override !== undefined) return [checkOf('freeze-too-long', 'overridden', `${message}; ${override}`, { member: name })];
  const hint = ({ due }: ManualCommands): string =>
    window.configured
      ? `wait for the maintenance window${due === undefined ? '' : `, or run ${due} now`}`
      : `set \`maintenance.window\`, or raise \`maintenance.maxFreeze\`${due === undefined ? '' : `, or use ${due}`}`;
  return [refusedCheck('freeze-too-long', message, { member: name, hint, againMs: window.nextMs })];
}

function outsideWindow(member: MemberState, view: View): readonly RuleCheck[] {
  const { window } = view.state;
  // Near the quota there is no time to wait.
  if (!window.configured || window.open || isConfirmed(view) || isNearQuota(sizesOf(member), view.policy)) return [];
  const { name } = member;
  const { window: setting } = view.policy;
  const option = setting === undefined ? '' : `; maintenance.window is "${setting.cron}" in ${setting.timeZone}`;
  const message = `${memberText(name)} is not near its quota, so its defragmentation waits for the maintenance window${option}`;
  return [
    refusedCheck('outside-window', message, {
      member: name,
      hint: ({ due }) => due && `to defragment now, run ${due}`,
      againMs: window.nextMs,
    }),
  ];
}

// etcd rejects Defragment on a learner. But a learner applies every write, and its NOSPACE alarm stops the whole cluster.

/** Whether the member is a learner that is near its quota, and that maintenance would shrink if it could. */
export function isBloatedLearner(member: MemberState, policy: Policy): boolean {
  const sizes = sizesOf(member);
  if (member.voter || !isNearQuota(sizes, policy)) return false;
  const safeLimit = safeLimitOf(policy);
  if (!isNearQuota(sizes, safeLimit)) return !wouldFill(sizes.dbSizeInUse, sizes, policy);
  return freeBytes(sizes) >= policy.minGain || !wouldFill(sizes.dbSizeInUse, sizes, safeLimit);
}

export function learnerRefusal(learner: MemberState, policy: Policy): RuleCheck {
  const { name } = learner;
  const parts = [`${name} is a learner, and etcd does not defragment learners`];
  if (isBloatedLearner(learner, policy))
    parts.push(`it uses ${shareText(quotaShareOf(sizesOf(learner)))} of its quota, with ${formatBytes(freeBytes(learner))} free`);
  return refusedCheck('learner', parts.join('; '), { member: name, hint: learnerRemedy(learner) });
}

/** A learner does not vote, so stopping it does not affect quorum. */
export function learnerRemedy({ id, name, version }: MemberState): string {
  const tool = version.startsWith('3.4.') ? 'etcdctl' : 'etcdutl';
  const offline = `stop ${nameText(name)}, run \`${tool} defrag --data-dir DIRECTORY\` as the user of etcd, and start it again`;
  return `${offline}; or make it a voter first: \`${command('etcd-warden', 'member', 'promote', memberArgument(name, id))}\``;
}

// Explains why etcd's own fragmentation alert fires for a member, although maintenance is meant to prevent that.

/** The alert and its condition are from contrib/mixin/alerts/alerts.libsonnet in etcd. */
export const FRAGMENTATION_ALERT = 'etcdDatabaseHighFragmentationRatio';
const MIN_IN_USE_BYTES = 100 * 1024 * 1024;
const MAX_IN_USE_SHARE = 0.5;

export interface AlertedMember {
  readonly member: string;
  /** The rules that keep the member from being defragmented. If there are none, the next round does it. */
  readonly refusals: readonly Pick<Refusal, 'rule' | 'message'>[];
}

/** Returns nothing under NOSPACE, when the rules of the recovery apply instead. */
export function alertedMembers(state: ClusterState, policy: Policy): readonly AlertedMember[] {
  const view = viewOf(state, policy, { kind: 'routine', since: state.nowMs });
  if (view.noSpace.length > 0) return [];
  return view.members
    .filter(({ reachable, dbSize, dbSizeInUse }) => reachable && dbSizeInUse > MIN_IN_USE_BYTES && dbSizeInUse < dbSize * MAX_IN_USE_SHARE)
    .map((member) => ({ member: member.name, refusals: refusalsFor(member, view) }));
}

function refusalsFor(member: MemberState, view: View): AlertedMember['refusals'] {
  const reasons = member.voter ? defragmentation([member], 'routine', view).reasons : [learnerRefusal(member, view.policy)];
  const isBelowThresholds = !isFragmented(sizesOf(member), view.policy);
  return reasons.filter(isRefused).map(({ rule, message }) => ({
    rule,
    message:
      rule === 'not-needed' && isBelowThresholds
        ? `${message}; set maintenance.minFree to at most 100MiB, and maintenance.freeShare to at most 50%`
        : message,
  }));
}
