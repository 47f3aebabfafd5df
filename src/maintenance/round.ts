/**
 * One round of maintenance: probe the cluster, plan, run one step, and probe again. Each step may change the cluster,
 * so every plan is used for one step only. The round ends when nothing is left to do, when a rule refuses, or when a
 * step has an unexpected result.
 */
import { errorDetails } from '../errors.ts';
import type { ClusterLock } from '../etcd/cluster-lock.ts';
import { plan } from './planner/plan.ts';
import { predictedFreezeMs } from './planner/rate.ts';
import type { Action, ClusterState, Plan, Policy, RoundRequest, Rule } from './planner/types.ts';
import type { MaintenanceRecordStore } from './record/maintenance-record.ts';
import { awaitCompaction, awaitSnapshot, compact } from './steps/compact.ts';
import { defragment } from './steps/defrag.ts';
import { disarm } from './steps/disarm.ts';
import { moveLeader } from './steps/move-leader.ts';
import { nameOf, pause, settle, surprise, type StepOutcome, type StepSetting } from './steps/setting.ts';
import type { ActionResult, RoundResult, Sight } from './types.ts';

export interface RoundOptions {
  readonly cluster: string;
  readonly request: RoundRequest;
  readonly policy: Policy;
  readonly lock: Pick<ClusterLock, 'confirm'>;
  readonly record: Pick<MaintenanceRecordStore, 'note' | 'current'>;
  readonly setting: Omit<StepSetting, 'note'>;
}

/** NOSPACE recovery of seven members takes sixteen actions. */
const MOST_ACTIONS = 64;
/** How many times the cluster may change between a plan and its step. */
const MOST_STALE = 5;
/** These refusals clear automatically soon after a step, for example when an election finishes. */
const PASSING: ReadonlySet<Rule> = new Set([
  'leader-unclear',
  'no-quorum',
  'member-slow',
  'member-lagging',
  'revisions-differ',
  'raft-snapshot',
  'foreign-snapshot',
  'foreign-hash',
  'defrag-inflight',
  'compacting',
]);

/** The round waits as long for another process's defragmentation as for its own before it considers it overdue. */
const OVERDUE_FACTOR = 3;

/** Under NOSPACE, a round is worth starting if an obstacle will soon clear automatically. */
export function mayPass(made: Plan): boolean {
  return made.noSpace && hasPassingObstacle(made);
}

/** @throws WardenError `interrupted`, or the error of the first probe */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const { setting, policy, request, cluster, record } = options;
  const { signal, events, pace } = setting;
  const actions: ActionResult[] = [];
  let last: Plan | undefined;
  let stale = 0;
  let elsewhere = 0;
  /** Both deadlines are performance.now() timestamps. */
  let restUntil = 0;
  let patientUntil = 0;
  let thawedBy: number | undefined;
  try {
    for (;;) {
      signal.throwIfAborted();
      const sight = await lookAt(options);
      const now = plan(sight.state, policy, request);
      // Before the first step, only NOSPACE recovery waits for obstacles to clear.
      if (last === undefined && now.noSpace) patientUntil = performance.now() + pace.patienceMs;
      const isCuredElsewhere = last?.noSpace === true && !now.noSpace && !actions.some((done) => done.action === 'disarm');
      last = now;
      if (isCuredElsewhere) {
        // Record the disarm, so that this round does not repeat the other process's defragmentations.
        await record.note({ kind: 'disarmed', atMs: setting.now().getTime() }, signal);
        continue;
      }
      const { action, noSpace, refusals } = now;
      if (now.frozenElsewhere === true) {
        const longestMs = Math.max(0, ...sight.state.members.filter(({ reachable }) => reachable).map(predictedFreezeMs));
        thawedBy ??= performance.now() + Math.max(pace.alarmMs, OVERDUE_FACTOR * longestMs);
        if (performance.now() < thawedBy) patientUntil = Math.max(patientUntil, performance.now() + pace.patienceMs);
      } else thawedBy = undefined;
      if (action === undefined) {
        if (performance.now() < patientUntil && hasPassingObstacle(now)) {
          events.progress({ step: 'look', message: refusals[0]?.message ?? 'waiting' });
          await pause(pace.pollMs, signal);
          continue;
        }
        const outcome = !now.complete ? 'refused' : actions.length > 0 ? 'done' : 'nothing';
        if (outcome === 'done' && record.current().failure !== undefined)
          await record.note({ kind: 'recovered', atMs: setting.now().getTime() }, signal);
        events.logger.info({ outcome, actions: actions.length, why: refusals[0]?.message }, 'the maintenance round finished');
        return { cluster, outcome, actions, plan: now, failure: undefined };
      }
      if (actions.length >= MOST_ACTIONS)
        throw surprise(`the round has not finished after ${actions.length} steps`, 'report this with the output of `etcd-warden status`');
      const restMs = restUntil - performance.now();
      if (restMs > 0 && touchesMember(action)) {
        await settle(restMs, 'letting the members settle', setting);
        continue;
      }
      const outcome = await carryOut(action, sight, options);
      if (!('stale' in outcome)) {
        const { action: step, member, message } = outcome;
        actions.push(outcome);
        events.progress({ step, message, finished: true, ...(member === undefined ? {} : { subject: member }) });
        stale = 0;
        patientUntil = performance.now() + pace.patienceMs;
        if (touchesMember(action)) restUntil = performance.now() + restMsOf(noSpace, policy);
        continue;
      }
      events.logger.warn({ action: action.kind, reason: outcome.stale }, 'the cluster changed after the step was planned; replanning');
      if (outcome.elsewhere === true ? ++elsewhere >= MOST_ACTIONS : ++stale >= MOST_STALE)
        throw surprise(
          `the cluster changed ${stale} times between planning a step and running it: ${outcome.stale}`,
          'retry when the cluster is stable',
        );
    }
  } catch (error) {
    const failure = errorDetails(error);
    // The error of an interrupted step explains what is still running in the cluster.
    if (failure.code === 'interrupted' || last === undefined) throw error;
    signal.throwIfAborted();
    return await failed(options, last, actions, failure);
  }
}

async function carryOut(action: Action, sight: Sight, options: RoundOptions): Promise<StepOutcome> {
  const { policy, request, record, lock } = options;
  const { signal } = options.setting;
  const setting: StepSetting = { ...options.setting, note: (change) => record.note(change, signal) };
  await lock.confirm(signal);
  switch (action.kind) {
    case 'compact':
      return compact(action, sight.state, setting);
    case 'await-snapshot':
      return awaitSnapshot(action, sight.state, setting);
    case 'await-compaction':
      return awaitCompaction(action, sight.state, setting);
    case 'move-leader':
      return moveLeader(action, sight.state, setting);
    case 'defrag': {
      // Replan immediately before the pause: the plan must still choose this member.
      const { state } = await lookAt(options);
      const { action: again, frozenElsewhere } = plan(state, policy, request);
      if (again?.kind === 'defrag' && again.member === action.member && again.leads === action.leads)
        return defragment(again, state, setting);
      const sizeIn = ({ members }: ClusterState): number => members.find(({ id }) => id === action.member)?.dbSize ?? 0;
      const elsewhere = frozenElsewhere === true || sizeIn(state) < sizeIn(sight.state);
      return { stale: `the plan no longer starts with ${nameOf(state, action.member)}`, elsewhere };
    }
    case 'disarm':
      return disarm(action, sight.state, setting);
  }
}

async function lookAt({ setting }: RoundOptions): Promise<Sight> {
  setting.events.progress({ step: 'look', message: 'probing the members' });
  return setting.look(setting.signal);
}

function hasPassingObstacle({ complete, refusals, frozenElsewhere }: Plan): boolean {
  return !complete && (frozenElsewhere === true || refusals.some(({ rule }) => PASSING.has(rule)));
}

/** Returns the settle time before the next member. While the cluster rejects writes, only an explicitly configured settle time applies. */
function restMsOf(noSpace: boolean, { binding, settleMs }: Pick<Policy, 'binding' | 'settleMs'>): number {
  return noSpace && !binding.settle ? 0 : settleMs;
}

/** Returns the minimum total settle time of a round. */
export function restsOf({ steps, noSpace }: Pick<Plan, 'steps' | 'noSpace'>, policy: Parameters<typeof restMsOf>[1]): number {
  return Math.max(0, steps.filter(({ action }) => touchesMember(action)).length - 1) * restMsOf(noSpace, policy);
}

function touchesMember({ kind }: Action): boolean {
  return kind === 'defrag' || kind === 'move-leader';
}

async function failed(
  { cluster, record, setting, request }: RoundOptions,
  last: Plan,
  actions: readonly ActionResult[],
  { code, message, hint }: ReturnType<typeof errorDetails>,
): Promise<RoundResult> {
  setting.events.logger.error(
    { code, reason: message, actions: actions.length, error: { code, message, hint } },
    'the maintenance round failed',
  );
  // A lost lock or a missing role does not indicate a cluster problem, so it does not extend the daemon's backoff.
  if (code !== 'locked' && !(code === 'permission-denied' && request.kind !== 'routine'))
    await record.note({ kind: 'failed', atMs: setting.now().getTime(), rule: code, reason: message }, setting.signal);
  return { cluster, outcome: 'failed', actions, plan: last, failure: { code, message, hint } };
}
