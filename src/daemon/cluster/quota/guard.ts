/**
 * Keeps history from filling the quota between the scheduled rounds. The less room a member has left, the more often it
 * is probed. Its `trim` jobs wait neither for other jobs nor for the cluster lock, because they pause no member.
 */
import type { ClusterConfig } from '../../../config/types.ts';
import { asError, WardenError } from '../../../errors.ts';
import { obstaclesOf } from '../../../maintenance/obstacles.ts';
import { GrowthTracker } from '../../../maintenance/planner/quota/growth.ts';
import { fullestOf } from '../../../maintenance/planner/quota/pressure.ts';
import type { RoundResult } from '../../../maintenance/types.ts';
import { MAX_SLEEP_MS, retryDelayMs } from '../../clock.ts';
import type { ClusterContext } from '../context.ts';
import { recordAction } from '../job-metrics.ts';
import { isActive } from '../leader-election.ts';
import type { NoticeLog } from './notice-log.ts';
import type { Observation } from '../observer.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 60_000;

export interface GuardContext extends ClusterContext {
  /** Probes the members, which leads to `onObservation`. Never rejects. */
  readonly probe: (sample: boolean) => Promise<void>;
  /** Whether a proof found different data. A job that cannot read the stores in time would not know. */
  readonly membersDisagree: () => boolean;
  readonly notices: NoticeLog;
}

export class QuotaGuard {
  readonly #context: GuardContext;
  #config: ClusterConfig;
  #tracker = new GrowthTracker();
  #clusterId: bigint | undefined;
  /** This time and the next are on the monotonic clock. */
  #probedMs = 0;
  #retryMs = 0;
  #failures = 0;
  #isProbing = false;
  #round: Promise<void> | undefined;

  constructor(config: ClusterConfig, context: GuardContext) {
    this.#config = config;
    this.#context = context;
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
    this.#tracker.markUnplanned();
  }

  onObservation({ view, members, alarms }: Observation): void {
    const { clock, wake } = this.#context;
    const usage = fullestOf(members.map(({ status, quota }) => ({ ...status, quota })));
    // Under an alarm, the maintenance schedule is responsible.
    const isGuarded = usage !== undefined && alarms.length === 0;
    if (!isGuarded || view.clusterId !== this.#clusterId) this.#tracker = new GrowthTracker();
    this.#clusterId = view.clusterId;
    this.#probedMs = clock.monotonicMs();
    if (!isGuarded) return;
    this.#tracker.observe({ ...usage, revision: usage.member.revision }, this.#probedMs);
    if (this.#tracker.isRoundDue || this.#tracker.probeIntervalMs < MAX_SLEEP_MS) wake();
  }

  /** Starts a round or a probe if one is due. @returns when to call this again */
  tick(nowMs: number): number {
    if (!this.#mayAct || this.#round !== undefined || this.#isProbing) return Infinity;
    const monotonicMs = this.#context.clock.monotonicMs();
    const roundMs = this.#tracker.isRoundDue ? this.#retryMs : Infinity;
    const probeMs = this.#probedMs + this.#tracker.probeIntervalMs;
    const waitMs = Math.min(roundMs, probeMs) - monotonicMs;
    if (waitMs > 0) return nowMs + waitMs;
    void (roundMs <= monotonicMs ? this.runIfDue() : this.#probe());
    return Infinity;
  }

  /** Never rejects. */
  async runIfDue(): Promise<void> {
    const { logger, wake } = this.#context;
    if (!this.#mayAct || !this.#tracker.isRoundDue) return;
    this.#round = this.#runRound().catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a trim job'));
    await this.#round;
    this.#round = undefined;
    wake();
  }

  async close(): Promise<void> {
    await this.#round;
  }

  get #mayAct(): boolean {
    const { stopping, leadership, membersDisagree } = this.#context;
    return this.#config.maintenance.enabled && !stopping.aborted && isActive(leadership()) && !membersDisagree();
  }

  async #probe(): Promise<void> {
    const { probe, clock, wake } = this.#context;
    this.#isProbing = true;
    await probe(false);
    this.#isProbing = false;
    this.#probedMs = clock.monotonicMs();
    wake();
  }

  async #runRound(): Promise<void> {
    const { queue, leadership, probe, stopping } = this.#context;
    const elected = leadership()?.role === 'leader';
    const request = { cluster: this.#config.name, work: { kind: 'trim' }, elected, growth: this.#tracker.growth } as const;
    this.#tracker.markPlanned();
    const round = await queue.submit({ kind: 'trim', request }).done;
    if (stopping.aborted) return;
    if (round instanceof WardenError) this.#retryLater(round.message);
    else this.#handleRound(round);
    await probe(true);
  }

  #handleRound({ actions, notices = [], quotaWarnings = [], failure, plan }: RoundResult): void {
    const { metrics, clock } = this.#context;
    for (const action of actions) recordAction(metrics, this.#config.name, action, clock.now());
    this.#context.notices.report({ notices, quotaWarnings });
    const obstacle = failure ?? (plan.complete ? undefined : obstaclesOf(plan)[0]);
    if (obstacle === undefined) this.#failures = 0;
    else this.#retryLater(obstacle.message);
  }

  #retryLater(reason: string): void {
    const { clock, logger, random } = this.#context;
    this.#failures += 1;
    this.#tracker.markUnplanned();
    this.#retryMs = clock.monotonicMs() + Math.min(MAX_RETRY_MS, retryDelayMs(FIRST_RETRY_MS, this.#failures, random));
    logger[this.#failures === 1 ? 'warn' : 'debug']({ reason }, 'cannot compact ahead of the quota now; the daemon will retry');
  }
}
