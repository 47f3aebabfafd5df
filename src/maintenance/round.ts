/**
 * One round of maintenance: probe the cluster, plan, run one step, and probe again. Each step may change the cluster,
 * so every plan is used for one step only. The round ends when nothing is left to do, when a rule refuses, or when a
 * step has an unexpected result.
 */
import { errorDetails } from '../errors.ts';
import type { ClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { plan } from './planner/plan.ts';
import { predictedPauseMs } from './planner/defrag-rate.ts';
import type { Action, ClusterState, Plan, Policy, RoundRequest, Rule } from './planner/types.ts';
import type { MaintenanceRecordStore } from './record/maintenance-record.ts';
import { awaitCompaction, awaitSnapshot, compact } from './steps/compact.ts';
import { defragment } from './steps/defrag.ts';
import { disarm } from './steps/disarm.ts';
import { moveLeader } from './steps/move-leader.ts';
import { nameOf, pause, settle, unexpectedResult, type StepOutcome, type StepContext } from './steps/step-context.ts';
import type { ActionResult, RoundResult, Observation } from './types.ts';

export interface RoundOptions {
  readonly cluster: string;
  readonly request: RoundRequest;
  readonly policy: Policy;
  readonly lock: Pick<ClusterLock, 'confirm'>;
  readonly record: Pick<MaintenanceRecordStore, 'note' | 'current'>;
  readonly context: Omit<StepContext, 'note'>;
}

/** NOSPACE recovery of seven members takes sixteen actions. */
const MAX_ACTIONS = 64;
/** How many times the cluster may change between a plan and its step. */
const MAX_STALE_PLANS = 5;
/** These refusals clear automatically soon after a step, for example when an election finishes. */
const TRANSIENT_RULES: ReadonlySet<Rule> = new Set([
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
export function isWorthWaiting(roundPlan: Plan): boolean {
  return roundPlan.noSpace && hasTransientObstacle(roundPlan);
}

/** @throws WardenError `interrupted`, or the error of the first probe */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const { context, policy, request, cluster, record } = options;
  const { signal, events, timings } = context;
  const actions: ActionResult[] = [];
  let lastPlan: Plan | undefined;
  let stale = 0;
  let elsewhere = 0;
  /** Both deadlines are performance.now() timestamps. */
  let settleUntil = 0;
  let waitUntil = 0;
  let foreignDefragDeadline: number | undefined;
  try {
    for (;;) {
      signal.throwIfAborted();
      const observation = await probe(options);
      const currentPlan = plan(observation.state, policy, request);
      // Before the first step, only NOSPACE recovery waits for obstacles to clear.
      if (lastPlan === undefined && currentPlan.noSpace) waitUntil = performance.now() + timings.obstacleTimeoutMs;
      const isRecoveredElsewhere = lastPlan?.noSpace === true && !currentPlan.noSpace && !actions.some((done) => done.action === 'disarm');
      lastPlan = currentPlan;
      if (isRecoveredElsewhere) {
        // Record the disarm, so that this round does not repeat the other process's defragmentations.
        await record.note({ kind: 'disarmed', atMs: context.now().getTime() }, signal);
        continue;
      }
      const { action, noSpace, refusals } = currentPlan;
      if (currentPlan.frozenElsewhere === true) {
        const longestPauseMs = Math.max(0, ...observation.state.members.filter(({ reachable }) => reachable).map(predictedPauseMs));
        foreignDefragDeadline ??= performance.now() + Math.max(timings.overdueMs, OVERDUE_FACTOR * longestPauseMs);
        if (performance.now() < foreignDefragDeadline) waitUntil = Math.max(waitUntil, performance.now() + timings.obstacleTimeoutMs);
      } else foreignDefragDeadline = undefined;
      if (action === undefined) {
        if (performance.now() < waitUntil && hasTransientObstacle(currentPlan)) {
          events.progress({ step: 'look', message: refusals[0]?.message ?? 'waiting' });
          await pause(timings.pollMs, signal);
          continue;
        }
        const outcome = !currentPlan.complete ? 'refused' : actions.length > 0 ? 'done' : 'nothing';
        if (outcome === 'done' && record.current().failure !== undefined)
          await record.note({ kind: 'recovered', atMs: context.now().getTime() }, signal);
        events.logger.info({ outcome, actions: actions.length, why: refusals[0]?.message }, 'the maintenance round finished');
        return { cluster, outcome, actions, plan: currentPlan, failure: undefined };
      }
      if (actions.length >= MAX_ACTIONS)
        throw unexpectedResult(
          `the round has not finished after ${actions.length} steps`,
          'report this with the output of `etcd-warden status`',
        );
      const settleLeftMs = settleUntil - performance.now();
      if (settleLeftMs > 0 && touchesMember(action)) {
        await settle(settleLeftMs, 'letting the members settle', context);
        continue;
      }
      const outcome = await runAction(action, observation, options);
      if (!('stale' in outcome)) {
        const { action: step, member, message } = outcome;
        actions.push(outcome);
        events.progress({ step, message, finished: true, ...(member === undefined ? {} : { subject: member }) });
        stale = 0;
        waitUntil = performance.now() + timings.obstacleTimeoutMs;
        if (touchesMember(action)) settleUntil = performance.now() + settleMsOf(noSpace, policy);
        continue;
      }
      events.logger.warn({ action: action.kind, reason: outcome.stale }, 'the cluster changed after the step was planned; replanning');
      const [changes, limit] = outcome.elsewhere === true ? [++elsewhere, MAX_ACTIONS] : [++stale, MAX_STALE_PLANS];
      if (changes >= limit)
        throw unexpectedResult(
          `the cluster changed ${changes} times between planning a step and running it: ${outcome.stale}`,
          'retry when the cluster is stable',
        );
    }
  } catch (error) {
    const failure = errorDetails(error);
    // The error of an interrupted step explains what is still running in the cluster.
    if (failure.code === 'interrupted' || lastPlan === undefined) throw error;
    signal.throwIfAborted();
    return await recordFailure(options, lastPlan, actions, failure);
  }
}

async function runAction(action: Action, observation: Observation, options: RoundOptions): Promise<StepOutcome> {
  const { policy, request, record, lock } = options;
  const { signal } = options.context;
  const context: StepContext = { ...options.context, note: (change) => record.note(change, signal) };
  await lock.confirm(signal);
  switch (action.kind) {
    case 'compact':
      return compact(action, observation.state, context);
    case 'await-snapshot':
      return awaitSnapshot(action, observation.state, context);
    case 'await-compaction':
      return awaitCompaction(action, observation.state, context);
    case 'move-leader':
      return moveLeader(action, observation.state, context);
    case 'defrag': {
      // Replan immediately before the pause: the plan must still choose this member.
      const { state } = await probe(options);
      const { action: replanned, frozenElsewhere: defragmentingElsewhere } = plan(state, policy, request);
      if (replanned?.kind === 'defrag' && replanned.member === action.member && replanned.leads === action.leads)
        return defragment(replanned, state, context);
      const sizeIn = ({ members }: ClusterState): number => members.find(({ id }) => id === action.member)?.dbSize ?? 0;
      const elsewhere = defragmentingElsewhere === true || sizeIn(state) < sizeIn(observation.state);
      return { stale: `the plan no longer starts with ${nameOf(state, action.member)}`, elsewhere };
    }
    case 'disarm':
      return disarm(action, observation.state, context);
  }
}

async function probe({ context }: RoundOptions): Promise<Observation> {
  context.events.progress({ step: 'look', message: 'probing the members' });
  return context.probe(context.signal);
}

function hasTransientObstacle({ complete, refusals, frozenElsewhere: defragmentingElsewhere }: Plan): boolean {
  return !complete && (defragmentingElsewhere === true || refusals.some(({ rule }) => TRANSIENT_RULES.has(rule)));
}

/** Returns the settle time before the next member. While the cluster rejects writes, only an explicitly configured settle time applies. */
function settleMsOf(noSpace: boolean, { binding, settleMs }: Pick<Policy, 'binding' | 'settleMs'>): number {
  return noSpace && !binding.settle ? 0 : settleMs;
}

/** Returns the minimum total settle time of a round. */
export function totalSettleMs({ steps, noSpace }: Pick<Plan, 'steps' | 'noSpace'>, policy: Parameters<typeof settleMsOf>[1]): number {
  return Math.max(0, steps.filter(({ action }) => touchesMember(action)).length - 1) * settleMsOf(noSpace, policy);
}

function touchesMember({ kind }: Action): boolean {
  return kind === 'defrag' || kind === 'move-leader';
}

async function recordFailure(
  { cluster, record, context, request }: RoundOptions,
  last: Plan,
  actions: readonly ActionResult[],
  { code, message, hint }: ReturnType<typeof errorDetails>,
): Promise<RoundResult> {
  context.events.logger.error(
    { code, reason: message, actions: actions.length, error: { code, message, hint } },
    'the maintenance round failed',
  );
  // A lost lock or a missing role does not indicate a cluster problem, so it does not extend the daemon's backoff.
  if (code !== 'locked' && !(code === 'permission-denied' && request.kind !== 'routine'))
    await record.note({ kind: 'failed', atMs: context.now().getTime(), rule: code, reason: message }, context.signal);
  return { cluster, outcome: 'failed', actions, plan: last, failure: { code, message, hint } };
}
