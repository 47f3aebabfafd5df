/** Chooses the next step of a round, or explains why there is none. plan.ts then adds commands to the hints. */
import { minimum } from '../../util/values.ts';
import { requestedCompaction, routineCompaction } from './compaction.ts';
import { predictedPauseMs } from './defrag-rate.ts';
import { candidatesAmong, defragmentation, isBloatedLearner, learnerRefusal } from './defragmentation.ts';
import { diskFilled, gatesFor } from './gates.ts';
import { fullOfLiveData, leastBytesOf } from './live-data.ts';
import { planDisarm, planOrphanDisarm, planRecovery } from './nospace-recovery.ts';
import { planCut } from './quota/cut.ts';
import { pastCutOf } from './quota/depth.ts';
import { safeLimitOf, sizesOf, wouldFill } from './thresholds.ts';
import type { Action, ClusterState, MaintenanceHistory, MemberState, Plan, PlannedStep, Policy, RoundRequest } from './types.ts';
import {
  type Decision,
  isRecoveryRequest,
  isRefused,
  mayBeDefragmenting,
  mergeChecks,
  refusedCheck,
  type RuleCheck,
  type View,
  viewOf,
  wasInRound,
  withClockSetBack,
} from './view.ts';

/** This is enough for a nine-member cluster, which needs 22 steps. */
const MAX_STEPS = 40;

export interface DraftPlan extends Omit<Plan, 'refusals' | 'gates'> {
  readonly refusals: readonly RuleCheck[];
  readonly gates: readonly RuleCheck[];
}

export function draftPlan(state: ClusterState, policy: Policy, request: RoundRequest): DraftPlan {
  const view = viewOf(state, policy, withClockSetBack(request, state));
  const found = decide(view);
  const obstacles = recoveryObstacles(view, found);
  const { action, checks, reasons, complete = false } = obstacles === undefined ? found : harmlessOnly(found, obstacles);
  // An alert rests on this refusal, so no other obstacle may hide it.
  const paused = request.kind === 'routine' && !reasons.some(({ rule }) => rule === 'disk-filled') ? diskFilled(view) : [];
  const refusals = [...reasons.filter(isRefused), ...paused, ...skippedLearners(view)];
  const times = refusals.flatMap(({ againMs }) => againMs ?? []);
  return {
    action,
    refusals,
    complete,
    noSpace: view.noSpace.length > 0,
    gates: checks,
    steps: obstacles === undefined ? simulateRound(view, action).steps : action === undefined ? [] : [stepOf(action)],
    ...(obstacles === undefined ? {} : { cannotEndNospace: true }),
    ...(isDefragmentingElsewhere(view) ? { frozenElsewhere: true } : {}),
    againMs: times.length === 0 ? undefined : minimum(times),
  };
}

/** `--all` names every learner that it leaves out. A round that goes by thresholds names those that endanger the cluster. */
function skippedLearners({ request, members, policy, noSpace }: View): readonly RuleCheck[] {
  const coversCluster = request.kind === 'routine' || (request.kind === 'defrag' && request.members === 'all');
  // NOSPACE recovery reports a full learner under the rule `above-threshold`.
  if (!coversCluster || noSpace.length > 0) return [];
  const wantsEveryMember = request.kind === 'defrag' && !request.worthwhile;
  const learners = members.filter(({ voter, reachable }) => !voter && reachable);
  const skipped = wantsEveryMember ? learners : learners.filter((learner) => isBloatedLearner(learner, policy));
  return skipped.map((learner) => learnerRefusal(learner, policy));
}

/**
 * A member still serves its metrics during defragmentation. Only if no metrics can be read does an unresponsive member
 * count as defragmenting.
 */
function isDefragmentingElsewhere({ members, down, noSpace }: View): boolean {
  if (members.some(({ gauges }) => gauges !== undefined)) return members.some(({ gauges }) => gauges?.defragInflight === true);
  return noSpace.length > 0 && down.some(mayBeDefragmenting);
}

function decide(view: View): Decision {
  const { request, noSpace } = view;
  switch (request.kind) {
    case 'compact':
      return requestedCompaction(request.keep, request.yes, view);
    case 'disarm':
      return planOrphanDisarm(view) ?? (noSpace.length > 0 ? planDisarm(view) : noActiveAlarm(view));
    case 'routine':
      return planOrphanDisarm(view) ?? (noSpace.length > 0 ? planRecovery(view) : routine(view));
    case 'cut':
      if (noSpace.length > 0) return finished('NOSPACE is active, so its recovery compacts the history');
      return planCut(view) ?? finished('no further cut is due');
    case 'defrag':
      return manualDefragmentation(view, request);
  }
}

/** Compaction comes first: it may free space that defragmentation then reclaims. */
function routine(view: View): Decision {
  const compaction = dueCompaction(view);
  // The size of a member that is down is unknown.
  const rolling = defragmentation(view.up, 'routine', view);
  if (compaction.action !== undefined) return { ...compaction, checks: mergeChecks(compaction.checks, rolling.checks) };
  const isNew = ({ rule, member }: RuleCheck): boolean => !rolling.reasons.some((each) => each.rule === rule && each.member === member);
  return {
    ...rolling,
    checks: mergeChecks(rolling.checks, compaction.checks),
    reasons: [...rolling.reasons, ...compaction.reasons.filter(isNew)],
    complete: rolling.complete === true && compaction.complete === true,
  };
}

function dueCompaction(view: View): Decision {
  const cut = planCut(view);
  if (cut !== undefined && cut.complete !== true) return cut;
  const regular = routineCompaction(view);
  return cut === undefined || regular.action !== undefined ? regular : { ...regular, reasons: mergeChecks(cut.reasons, regular.reasons) };
}

function manualDefragmentation(view: View, request: RoundRequest & { kind: 'defrag' }): Decision {
  if (isRecoveryRequest(request)) {
    const orphans = planOrphanDisarm(view);
    if (orphans !== undefined) return orphans;
    if (view.noSpace.length > 0) return planRecovery(view);
    if (request.startedWithoutNoSpace !== true && wasInRound(view.state.past.disarmedMs, view)) {
      const others = candidatesAmong(view.up, 'recovery', view).flatMap(({ checks }) => checks.filter(isRefused));
      const { reasons, ...end } = finished('NOSPACE recovery finished in this round');
      return { ...end, reasons: [...reasons, ...others] };
    }
  }
  const { members, worthwhile } = request;
  const ineligible = members === 'all' ? [] : ineligibleAmong(members, view);
  if (ineligible.length > 0) return { checks: ineligible, reasons: ineligible };
  const all = worthwhile ? view.up : view.voters;
  const chosen = members === 'all' ? all : view.members.filter(({ id }) => members.includes(id));
  const found = defragmentation(chosen, worthwhile ? 'worthwhile' : 'requested', view);
  return found.complete === true && found.reasons.length === 0
    ? finished('all requested members have been defragmented', found.checks)
    : found;
}

/** Invalid members are refused before any member is defragmented. */
function ineligibleAmong(ids: readonly string[], { members, policy }: View): readonly RuleCheck[] {
  return [...new Set(ids)].sort().flatMap((id) => {
    const member = members.find((each) => each.id === id);
    if (member === undefined) {
      const hint = `the members are ${members.map(({ name }) => name).join(', ')}`;
      return refusedCheck('unknown-member', `there is no member ${id}`, { hint });
    }
    return member.voter ? [] : learnerRefusal(member, policy);
  });
}

function noActiveAlarm(view: View): Decision {
  if (wasInRound(view.state.past.disarmedMs, view)) return finished('NOSPACE was disarmed in this round');
  const check = refusedCheck('not-armed', 'NOSPACE is not active');
  // The user may have meant CORRUPT.
  const corrupt = gatesFor('disarm', view).filter((each) => isRefused(each) && each.rule === 'corrupt-alarm');
  return { checks: [check, ...corrupt], reasons: [check, ...corrupt], complete: corrupt.length === 0 };
}

function finished(message: string, checks: readonly RuleCheck[] = []): Decision {
  return { checks, reasons: [refusedCheck('done', message)], complete: true };
}

/** Simulates the whole round, assuming that every step succeeds. `reasons` explain why it ends. */
function simulateRound(
  { state, policy, request }: View,
  first: Action | undefined,
): { readonly steps: readonly PlannedStep[]; readonly reasons: readonly RuleCheck[] } {
  const steps: PlannedStep[] = [];
  let simulated = state;
  let next: Pick<Decision, 'reasons'> & { readonly action?: Action | undefined } = { action: first, reasons: [] };
  while (next.action !== undefined && steps.length < MAX_STEPS) {
    steps.push(stepOf(next.action));
    simulated = simulateStep(next.action, simulated, policy);
    next = decide(viewOf(simulated, policy, request));
  }
  return { steps, reasons: next.reasons };
}

function stepOf(action: Action): PlannedStep {
  return { action, predictedMs: action.kind === 'defrag' ? action.predictedMs : undefined };
}

/**
 * Returns why recovery cannot clear NOSPACE even if every step succeeds. In that case no member is defragmented. The
 * daemon stops only for live keys, because other obstacles may clear while it works.
 */
function recoveryObstacles(view: View, { action }: Decision): readonly RuleCheck[] | undefined {
  const { request, noSpace } = view;
  if (noSpace.length === 0 || !isRecoveryRequest(request)) return undefined;
  const full = fullOfLiveData(view);
  if (full !== undefined) return [full];
  if (action === undefined || request.kind !== 'defrag') return undefined;
  // Obstacles that --yes overrides do not count.
  const { steps, reasons } = simulateRound({ ...view, request: { ...request, yes: true } }, action);
  return steps.length === MAX_STEPS || steps.some((step) => step.action.kind === 'disarm') ? undefined : reasons;
}

/** Keeps only harmless steps, such as a compaction that retains some history. */
function harmlessOnly({ action, checks }: Decision, reasons: readonly RuleCheck[]): Decision {
  const isHarmless = action?.kind.startsWith('await-') === true || (action?.kind === 'compact' && action.newest !== true);
  const isUseful = isHarmless && !reasons.some(({ rule }) => rule === 'live-data');
  return { ...(isUseful ? { action } : {}), checks: mergeChecks(checks, reasons), reasons };
}

// Simulates the cluster state after a step, for dry runs. Real rounds probe the cluster instead.

/** Each step advances the clock, so that steps of this round can be distinguished from earlier ones. */
const STEP_MS = 1;

function simulateStep(action: Action, before: ClusterState, policy: Policy): ClusterState {
  const atMs = before.nowMs + STEP_MS;
  const { past, alarms } = before;
  const state = { ...before, nowMs: atMs };
  const withMembers = (change: (member: MemberState) => MemberState): ClusterState => ({ ...state, members: state.members.map(change) });
  switch (action.kind) {
    case 'compact': {
      const revision = BigInt(action.revision);
      const compaction = { atMs, revision, ...(action.newest === true ? { newest: true as const } : {}) };
      const { cut } = action;
      if (cut !== undefined) {
        const after = withMembers((member) => ({ ...member, dbSizeInUse: Math.min(member.dbSizeInUse, cut.targetBytes) }));
        return { ...after, compactRevision: revision, past: { ...past, compaction, cut: pastCutOf(cut, revision, before, after) } };
      }
      const isNoSpaceActive = alarms.some(({ type }) => type === 'NOSPACE');
      return {
        ...withMembers((member) => (isNoSpaceActive ? compacted(member, before, policy) : member)),
        compactRevision: revision,
        past: { ...past, compaction },
      };
    }
    case 'await-snapshot':
      return withMembers((member) => ({ ...member, gauges: member.gauges && { ...member.gauges, snapshotStreams: 0 } }));
    case 'await-compaction':
      return withMembers((member) => ({ ...member, compacting: false }));
    case 'move-leader':
      return withMembers((member) => ({ ...member, leader: action.to, raftTerm: member.raftTerm + 1n }));
    case 'defrag':
      return {
        ...withMembers((member) => (member.id === action.member ? defragmented(member, before, policy) : member)),
        nowMs: atMs + action.predictedMs,
        past: { ...past, defrags: { ...past.defrags, ...defragEntry(action.member, atMs, before.members) } },
      };
    case 'disarm':
      return {
        ...state,
        alarms: alarms.filter(({ type, memberId }) => type !== 'NOSPACE' || !action.members.includes(memberId)),
        past: action.orphans ? past : { ...past, disarmedMs: atMs },
      };
  }
}

/** Assumes that a compaction frees enough space, unless the live keys alone are too large. */
function compacted(member: MemberState, { live }: ClusterState, policy: Policy): MemberState {
  const { quota, dbSizeInUse } = member;
  const liveBytes = live === undefined ? 0 : leastBytesOf(live);
  const disk = member.disk && { disk: { ...member.disk, copyBytes: Math.min(dbSizeInUse, liveBytes) } };
  const limit = safeLimitOf(policy);
  if (quota.bytes === undefined || !wouldFill(dbSizeInUse, sizesOf(member), limit)) return { ...member, ...disk };
  return { ...member, ...disk, dbSizeInUse: Math.max(liveBytes, Math.ceil(quota.bytes * limit.quotaShare) - 1) };
}

/** Under NOSPACE, a member can overreport its bytes in use, so more space may be reclaimed. */
function defragmented(member: MemberState, state: ClusterState, policy: Policy): MemberState {
  const isNoSpaceActive = state.alarms.some(({ type }) => type === 'NOSPACE');
  const { dbSizeInUse } = isNoSpaceActive ? compacted(member, state, policy) : member;
  return { ...member, dbSize: dbSizeInUse, dbSizeInUse };
}

function defragEntry(id: string, atMs: number, members: readonly MemberState[]): MaintenanceHistory['defrags'] {
  const member = members.find((each) => each.id === id);
  if (member === undefined) return {};
  const { dbSize, dbSizeInUse } = member;
  return { [id]: { atMs, tookMs: predictedPauseMs(member), beforeBytes: dbSize, afterBytes: dbSizeInUse, inUseBytes: dbSizeInUse } };
}
