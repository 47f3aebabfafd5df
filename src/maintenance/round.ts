/**
 * One round of maintenance: probe the cluster, plan, run one step, and probe again. Each step may change the cluster,
 * so every plan is used for one step only. The round ends when nothing is left to do, when a rule refuses, or when a
 * step has an unexpected result.
 */
import { errorDetails } from '../errors.ts';
import type { ClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { maximum } from '../util/values.ts';
import { wait } from '../util/waiting.ts';
import { predictedPauseMs } from './planner/defrag-rate.ts';
import { PARTITION_CERTAIN_MS } from './planner/gates-members.ts';
import { plan } from './planner/plan.ts';
import type { Action, ClusterState, Plan, Policy, RoundRequest, Rule } from './planner/types.ts';
import type { MaintenanceRecordStore } from './record.ts';
import { awaitCompaction, awaitSnapshot, compact } from './steps/compact.ts';
import { defragment, OVERDUE_FACTOR } from './steps/defrag.ts';
import { disarm } from './steps/disarm.ts';
import { moveLeader } from './steps/move-leader.ts';
import { nameOf, settle, type StepContext, type StepOutcome, unexpectedResult } from './steps/step-context.ts';
import type { ActionResult, Observation, RoundResult } from './types.ts';

export interface RoundOptions {
  readonly cluster: string;
  readonly request: RoundRequest;
  readonly policy: Policy;
  readonly lock: Pick<ClusterLock, 'confirm'>;
  readonly record: Pick<MaintenanceRecordStore, 'note' | 'current'>;
  readonly context: Omit<StepContext, 'note'>;
  /** A probe from a moment ago, which saves the first one. */
  readonly first?: Observation;
}

/** NOSPACE recovery of seven members takes sixteen actions. */
const MAX_ACTIONS = 64;
/** How many times the cluster may change between a plan and its step. */
const MAX_STALE_PLANS = 5;
/** These refusals clear automatically soon after a step, for example when an election finishes, so a round waits for them. */
const SETTLING_RULES: ReadonlySet<Rule> = new Set([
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

/** Under NOSPACE, a round is worth starting if an obstacle will soon clear automatically. */
export function isWorthWaiting(roundPlan: Plan): boolean {
  return roundPlan.noSpace && hasTransientObstacle(roundPlan);
}

/** @throws WardenError `interrupted`, or the error of the first probe */
export function runRound(options: RoundOptions): Promise<RoundResult> {
  return new Round(options).run();
}

class Round {
  readonly #options: RoundOptions;
  readonly #waits: RoundWaits;
  readonly #actions: ActionResult[] = [];
  /** Undefined until the first probe has succeeded. */
  #lastPlan: Plan | undefined;
  /** Plans that were stale because the cluster changed, since the last step. */
  #stalePlans = 0;
  /** Plans that were stale because another process did the same work, in the whole round. */
  #plansRunElsewhere = 0;

  constructor(options: RoundOptions) {
    this.#options = options;
    this.#waits = new RoundWaits(options.context.timings);
  }

  async run(): Promise<RoundResult> {
    try {
      return await this.#runSteps();
    } catch (error) {
      const failure = errorDetails(error);
      // The error of an interrupted step explains what is still running in the cluster.
      if (failure.code === 'interrupted' || this.#lastPlan === undefined) throw error;
      this.#options.context.signal.throwIfAborted();
      return recordFailure(this.#options, this.#lastPlan, this.#actions, failure);
    }
  }

  async #runSteps(): Promise<RoundResult> {
    const { context, policy, request, record, first } = this.#options;
    for (;;) {
      context.signal.throwIfAborted();
      const previous = this.#lastPlan;
      const observation = (previous === undefined ? first : undefined) ?? (await probe(this.#options));
      const current = plan(observation.state, policy, request);
      this.#lastPlan = current;

      if (this.#isRecoveredElsewhere(previous, current)) {
        // Record the disarm, so that this round does not repeat the other process's defragmentations.
        await record.note({ kind: 'disarmed', atMs: context.now().getTime() }, context.signal);
        continue;
      }

      // Before the first step, only NOSPACE recovery waits for obstacles to clear.
      if (previous === undefined && current.noSpace) this.#waits.restartObstacleTimeout();
      this.#waits.followForeignDefrag(current, observation.state);
      if (request.kind === 'routine') this.#waits.followPartition(current, observation.state);

      if (current.action !== undefined) await this.#tryStep(current.action, current, observation);
      else if (this.#waits.mayWaitForObstacle && hasTransientObstacle(current)) await this.#waitForObstacle(current);
      else return this.#finish(current);
    }
  }

  #isRecoveredElsewhere(previous: Plan | undefined, current: Plan): boolean {
    const hasAlarmCleared = previous?.noSpace === true && !current.noSpace;
    const hasDisarmed = this.#actions.some(({ action }) => action === 'disarm');
    return hasAlarmCleared && !hasDisarmed;
  }

  /** Runs the step. If the members must settle first, it only waits, because the plan is too old afterwards. */
  async #tryStep(action: Action, { noSpace }: Plan, observation: Observation): Promise<void> {
    const { context, policy } = this.#options;
    if (this.#actions.length >= MAX_ACTIONS)
      throw unexpectedResult(
        `the round has not finished after ${this.#actions.length} steps`,
        'report this with the output of `etcd-warden status`',
      );

    const { settleLeftMs } = this.#waits;
    if (settleLeftMs > 0 && touchesMember(action)) {
      await settle(settleLeftMs, 'letting the members settle', context);
      return;
    }

    const outcome = await runAction(action, observation, this.#options);
    if ('stale' in outcome) {
      this.#countStalePlan(action, outcome);
      return;
    }

    const { action: step, member, message } = outcome;
    this.#actions.push(outcome);
    context.events.progress({ step, message, finished: true, ...(member === undefined ? {} : { subject: member }) });
    this.#stalePlans = 0;
    this.#waits.restartObstacleTimeout();
    if (touchesMember(action)) this.#waits.startSettling(settleMsOf(noSpace, policy));
  }

  /** @throws WardenError `surprise` if the cluster keeps changing */
  #countStalePlan(action: Action, { stale: reason, elsewhere }: Exclude<StepOutcome, ActionResult>): void {
    const { logger } = this.#options.context.events;
    logger.warn({ action: action.kind, reason }, 'the cluster changed after the step was planned; replanning');
    if (elsewhere === true) {
      this.#plansRunElsewhere += 1;
      if (this.#plansRunElsewhere >= MAX_ACTIONS) throw unstableClusterError(this.#plansRunElsewhere, reason);
    } else {
      this.#stalePlans += 1;
      if (this.#stalePlans >= MAX_STALE_PLANS) throw unstableClusterError(this.#stalePlans, reason);
    }
  }

  async #waitForObstacle({ refusals }: Plan): Promise<void> {
    const { events, timings, signal } = this.#options.context;
    events.progress({ step: 'look', message: refusals[0]?.message ?? 'waiting' });
    await wait(timings.pollMs, signal);
  }

  async #finish(last: Plan): Promise<RoundResult> {
    const { cluster, context, record, request } = this.#options;
    const actions = this.#actions;
    const outcome = outcomeOf(last, actions);
    const endsEarlierFailure = outcome === 'done' && request.kind !== 'cut' && record.current().failure !== undefined;
    if (endsEarlierFailure) await record.note({ kind: 'recovered', atMs: context.now().getTime() }, context.signal);
    context.events.logger.debug({ outcome, actions: actions.length, why: last.refusals[0]?.message }, 'the maintenance round finished');
    return { cluster, outcome, actions, plan: last, failure: undefined };
  }
}

function outcomeOf(last: Plan, actions: readonly ActionResult[]): RoundResult['outcome'] {
  if (!last.complete) return 'refused';
  return actions.length > 0 ? 'done' : 'nothing';
}

function unstableClusterError(changes: number, reason: string): Error {
  return unexpectedResult(
    `the cluster changed ${changes} times between planning a step and running it: ${reason}`,
    'retry when the cluster is stable',
  );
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
  return !complete && (defragmentingElsewhere === true || refusals.some(({ rule }) => SETTLING_RULES.has(rule)));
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
  const isClusterProblem = code !== 'locked' && !(code === 'permission-denied' && request.kind !== 'routine');
  // A cut is retried within seconds, and must not delay NOSPACE recovery.
  if (isClusterProblem && request.kind !== 'cut')
    await record.note({ kind: 'failed', atMs: context.now().getTime(), rule: code, reason: message }, context.signal);
  return { cluster, outcome: 'failed', actions, plan: last, failure: { code, message, hint } };
}

// Tracks how long a round waits for an obstacle to clear, and for the members to settle. All times are `performance.now()`.

class RoundWaits {
  readonly #timings: StepContext['timings'];
  #obstacleDeadline = performance.now();
  #settledAt = performance.now();
  /** Undefined unless another process is defragmenting a member. */
  #foreignDefragDeadline: number | undefined;
  #partitionDeadline: number | undefined;

  constructor(timings: StepContext['timings']) {
    this.#timings = timings;
  }

  get mayWaitForObstacle(): boolean {
    return performance.now() < this.#obstacleDeadline;
  }

  get settleLeftMs(): number {
    return Math.max(0, this.#settledAt - performance.now());
  }

  restartObstacleTimeout(): void {
    this.#obstacleDeadline = performance.now() + this.#timings.obstacleTimeoutMs;
  }

  startSettling(settleMs: number): void {
    this.#settledAt = performance.now() + settleMs;
  }

  /** Extends the wait until a voter that is cut off from its peers counts as down. */
  followPartition({ noSpace }: Plan, { members }: ClusterState): void {
    const isUncertain = members.some(({ partitioned, stopped }) => partitioned === true && !stopped);
    if (!noSpace || !isUncertain) return;
    this.#partitionDeadline ??= performance.now() + PARTITION_CERTAIN_MS;
    if (performance.now() < this.#partitionDeadline) this.restartObstacleTimeout();
  }

  /** Extends the wait while another process defragments a member, until that is overdue. */
  followForeignDefrag({ frozenElsewhere }: Plan, { members }: ClusterState): void {
    if (frozenElsewhere !== true) {
      this.#foreignDefragDeadline = undefined;
      return;
    }
    const pausesMs = members.filter(({ reachable }) => reachable).map(predictedPauseMs);
    const overdueMs = Math.max(this.#timings.overdueMs, OVERDUE_FACTOR * maximum([0, ...pausesMs]));
    this.#foreignDefragDeadline ??= performance.now() + overdueMs;
    if (performance.now() < this.#foreignDefragDeadline) this.restartObstacleTimeout();
  }
}
