/**
 * Keeps history from filling the quota between the scheduled rounds. The less room a member has left, the more often it
 * is probed. Its cuts wait neither for other jobs nor for the cluster lock, because they pause no member.
 */
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import type { MemberClient } from '../../etcd/client/member-client.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import { isWarning, obstaclesOf } from '../../maintenance/obstacles.ts';
import { FASTEST_FILL_MS, GrowthTracker } from '../../maintenance/planner/quota/growth.ts';
import { fullestOf } from '../../maintenance/planner/quota/pressure.ts';
import { isNearQuota, sizesOf } from '../../maintenance/planner/thresholds.ts';
import type { Notice, QuotaWarning } from '../../maintenance/planner/types.ts';
import type { RoundResult } from '../../maintenance/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { retryDelayMs } from '../clock.ts';
import type { ClusterContext } from './context.ts';
import { recordAction } from './job-metrics.ts';
import { isActive } from './leader-election.ts';
import type { MemberWithQuota, Observation } from './observer.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 60_000;

export interface CutContext extends ClusterContext {
  /** Probes the members, which leads to `onObservation`. Never rejects. */
  readonly probe: (sample: boolean) => Promise<void>;
  /** Whether a proof found different data. A job that cannot read the stores in time would not know. */
  readonly membersDisagree: () => boolean;
  readonly notices: NoticeLog;
  /** If undefined, sizes are known only from `probe`. */
  readonly openStatusClient?: OpenStatusClient | undefined;
}

export class CutSchedule {
  readonly #context: CutContext;
  #config: ClusterConfig;
  #tracker = new GrowthTracker();
  #clusterId: bigint | undefined;
  readonly #sizeProbe: SizeProbe | undefined;
  /** The fullest member. Undefined if there is nothing to watch. */
  #watched: MemberWithQuota | undefined;
  /** The status that the tracker has seen last, and all members at the last probe of the cluster. */
  #tracked: MemberStatus | undefined;
  #members: Observation['members'] = [];
  #watching: Promise<void> | undefined;
  /** Ends the pause between two size probes early. */
  #pause = new AbortController();
  /** This time and the next are on the monotonic clock. */
  #sizeProbedMs = -Infinity;
  #retryMs = Infinity;
  #failures = 0;
  #round: Promise<void> | undefined;

  constructor(config: ClusterConfig, context: CutContext) {
    this.#config = config;
    this.#context = context;
    this.#sizeProbe = context.openStatusClient && new SizeProbe(context.openStatusClient);
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
    this.#tracker.markUnplanned();
  }

  onObservation({ view, members, alarms }: Observation): void {
    const { clock, wake } = this.#context;
    const fullest = fullestOf(members.map((member) => ({ ...member.status, ...member })));
    // Under an alarm, the maintenance schedule is responsible.
    this.#watched = alarms.length === 0 ? fullest?.member : undefined;
    if (this.#watched === undefined || view.clusterId !== this.#clusterId) {
      this.#tracker = new GrowthTracker();
      this.#sizeProbedMs = -Infinity;
    }
    this.#clusterId = view.clusterId;
    this.#members = members;
    if (this.#watched === undefined) return;
    // This size is seconds old if the probe has waited for a member that is down.
    const hasNewerSize = clock.monotonicMs() - this.#sizeProbedMs < FASTEST_FILL_MS;
    if (!hasNewerSize) this.#track(this.#watched);
    if (this.#watching === undefined && this.#sizeProbe !== undefined && this.#mayAct) wake();
  }

  /** Starts a round if one is due. @returns when to call this again */
  tick(nowMs: number): number {
    if (!this.#mayAct) return Infinity;
    if (this.#sizeProbe !== undefined && this.#watched !== undefined)
      this.#watching ??= this.#watch(this.#sizeProbe).finally(() => (this.#watching = undefined));
    if (this.#round !== undefined) return Infinity;
    const retryInMs = this.#retryMs - this.#context.clock.monotonicMs();
    if (retryInMs <= 0) {
      this.#retryMs = Infinity;
      this.#tracker.markUnplanned();
    }
    void this.runIfDue();
    return retryInMs > 0 ? nowMs + retryInMs : Infinity;
  }

  /** Never rejects. */
  async runIfDue(): Promise<void> {
    const { logger, probe, stopping, wake } = this.#context;
    if (!this.#mayAct || this.#round !== undefined || !this.#tracker.isRoundDue) return;
    this.#round = this.#runRound().catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a cut'));
    await this.#round;
    this.#round = undefined;
    if (stopping.aborted) return;
    this.#pause.abort();
    wake();
    await probe(true);
  }

  async close(): Promise<void> {
    this.#pause.abort();
    await Promise.all([this.#round, this.#watching]);
  }

  get #mayAct(): boolean {
    const { stopping, leadership, membersDisagree } = this.#context;
    return this.#config.maintenance.enabled && !stopping.aborted && isActive(leadership()) && !membersDisagree();
  }

  /** Has its own timer, because each tick of the scheduler wakes all parts of all clusters. */
  async #watch(sizeProbe: SizeProbe): Promise<void> {
    const { clock } = this.#context;
    while (this.#mayAct && this.#watched !== undefined) {
      this.#pause = new AbortController();
      await clock.sleep(this.#tracker.probeIntervalMs, this.#pause.signal);
      // During a compaction, the size says nothing about the growth.
      if (this.#round === undefined) await this.#probeSize(sizeProbe);
    }
    sizeProbe.close();
  }

  async #probeSize(sizeProbe: SizeProbe): Promise<void> {
    const { clock, probe, stopping } = this.#context;
    const watched = this.#watched;
    if (watched === undefined || !this.#mayAct) return;
    const { endpoint, clusterId } = watched.status;
    const status = await sizeProbe.fetchStatus(this.#config, endpoint, stopping);
    if (stopping.aborted) return;
    const isUsable = status?.clusterId === clusterId && status.leader !== 0n && status.alarms.length === 0;
    if (!isUsable) {
      // A probe of all members finds the alarm, or another member to watch.
      this.#sizeProbedMs = -Infinity;
      await probe(false);
      return;
    }

    this.#sizeProbedMs = clock.monotonicMs();
    this.#track({ status, quota: watched.quota });
    // Large values can grow the file despite free pages. No cut prevents that, so the maintenance schedule must know.
    const hasFileGrown = status.dbSize > watched.status.dbSize;
    if (hasFileGrown && isNearQuota(sizesOf({ ...status, quota: watched.quota }), this.#config.maintenance)) void probe(false);
  }

  #track({ status, quota }: MemberWithQuota): void {
    const { clock, wake } = this.#context;
    const usage = fullestOf([{ ...status, quota }]);
    if (usage === undefined) return;
    this.#followMember(status);
    this.#tracker.observe({ ...usage, revision: status.revision, fileBytes: status.dbSize }, clock.monotonicMs());
    if (this.#tracker.isRoundDue) wake();
  }

  /** Two members are compared at the last probe of the cluster, so that the writes since the last size still count. */
  #followMember(next: MemberStatus): void {
    const previous = this.#tracked;
    this.#tracked = next;
    if (previous === undefined || previous.memberId === next.memberId) return;
    const probedStatusOf = ({ memberId }: MemberStatus) => this.#members.find(({ status }) => status.memberId === memberId)?.status;
    const [from, to] = [probedStatusOf(previous), probedStatusOf(next)];
    if (from !== undefined && to !== undefined) this.#tracker.switchMember(from, to);
    // A load balancer may choose another member for each call, which would then hide all growth.
    else if (previous.endpoint !== next.endpoint) this.#tracker.switchMember(previous, next);
  }

  async #runRound(): Promise<void> {
    const { queue, leadership, stopping } = this.#context;
    const elected = leadership()?.role === 'leader';
    const request = { cluster: this.#config.name, work: { kind: 'cut' }, elected, growth: this.#tracker.growth } as const;
    this.#tracker.markPlanned();
    this.#retryMs = Infinity;
    const round = await queue.submit({ kind: 'trim', request }).done;
    if (stopping.aborted) return;
    if (round instanceof WardenError) this.#retryLater(round.message);
    else this.#handleRound(round);
  }

  #handleRound({ actions, notices = [], quotaWarnings = [], failure, plan, stepMs }: RoundResult): void {
    const { metrics, clock } = this.#context;
    this.#tracker.markFinished({ stepMs, wasCut: actions.length > 0 });
    for (const action of actions) recordAction(metrics, this.#config.name, action, clock.now());
    this.#context.notices.report({ notices, quotaWarnings });
    const obstacle = failure ?? (plan.complete ? undefined : obstaclesOf(plan)[0]);
    if (obstacle === undefined) this.#failures = 0;
    else this.#retryLater(obstacle.message);
  }

  /** If the database keeps growing, the next round does not wait for this delay. */
  #retryLater(reason: string): void {
    const { clock, logger, random } = this.#context;
    this.#failures += 1;
    this.#retryMs = clock.monotonicMs() + Math.min(MAX_RETRY_MS, retryDelayMs(FIRST_RETRY_MS, this.#failures, random));
    logger[this.#failures === 1 ? 'warn' : 'debug']({ reason }, 'cannot compact ahead of the quota now; the daemon will retry');
  }
}

// Reads the size of one member between the daemon's probes of the whole cluster. One call on an open connection costs
// so little that it can run every few seconds, and it never waits for a member that is down.

type StatusClient = Pick<MemberClient, 'status' | 'close'>;

export type OpenStatusClient = (cluster: ClusterConfig, endpoint: string) => Promise<StatusClient>;

export const openStatusClient: OpenStatusClient = async (cluster, endpoint) => {
  const [{ MemberClient }, { accessOf }] = await Promise.all([
    import('../../etcd/client/member-client.ts'),
    import('../../etcd/client/access.ts'),
  ]);
  return new MemberClient(accessOf(cluster), endpoint);
};

const STATUS_TIMEOUT_MS = 2_000;

class SizeProbe {
  readonly #open: OpenStatusClient;
  #connection: { readonly cluster: ClusterConfig; readonly endpoint: string; readonly client: StatusClient } | undefined;

  constructor(open: OpenStatusClient) {
    this.#open = open;
  }

  /** Never rejects. @returns undefined if the member does not respond */
  async fetchStatus(cluster: ClusterConfig, endpoint: string, signal: AbortSignal): Promise<MemberStatus | undefined> {
    if (this.#connection?.cluster !== cluster || this.#connection.endpoint !== endpoint) this.close();
    try {
      this.#connection ??= { cluster, endpoint, client: await this.#open(cluster, endpoint) };
      const { client } = this.#connection;
      return await withTimeout(STATUS_TIMEOUT_MS, signal, (inner) => client.status(inner));
    } catch {
      // The next probe of the whole cluster reports the cause.
      this.close();
      return undefined;
    }
  }

  close(): void {
    this.#connection?.client.close();
    this.#connection = undefined;
  }
}

// Logs the notices of maintenance rounds, and keeps their quota warnings for the findings. Rounds can be seconds apart,
// so each kind of notice is logged once a day.

const REPEAT_MS = 24 * 3_600_000;
/** Two scheduled rounds, by default. */
const WARNING_TTL_MS = 20 * 60_000;

type Reported = Pick<RoundResult, 'notices' | 'quotaWarnings'>;

export class NoticeLog {
  readonly #context: Pick<ClusterContext, 'clock' | 'logger'>;
  readonly #loggedMs = new Map<Notice['code'], number>();
  readonly #warnings = new Map<QuotaWarning['code'], { readonly warning: QuotaWarning; readonly atMs: number }>();
  #reportedMs = -Infinity;

  constructor(context: Pick<ClusterContext, 'clock' | 'logger'>) {
    this.#context = context;
  }

  /** A cut sees only the growth of a few seconds, so it ends no warning. */
  report({ notices = [], quotaWarnings = [] }: Reported): void {
    const { clock, logger } = this.#context;
    const atMs = clock.monotonicMs();
    this.#reportedMs = atMs;
    for (const warning of quotaWarnings) this.#warnings.set(warning.code, { warning, atMs });
    for (const { code, message } of notices) {
      if (atMs - (this.#loggedMs.get(code) ?? -Infinity) < REPEAT_MS) continue;
      this.#loggedMs.set(code, atMs);
      logger[isWarning({ code }) ? 'warn' : 'info']({ code }, message);
    }
  }

  /** The warnings of a full round replace all earlier ones. */
  reportFullRound(round: Reported): void {
    this.#warnings.clear();
    this.report(round);
  }

  /** Undefined if no round has run recently, as on a standby. */
  get quotaWarnings(): readonly QuotaWarning[] | undefined {
    const oldestMs = this.#context.clock.monotonicMs() - WARNING_TTL_MS;
    if (this.#reportedMs < oldestMs) return undefined;
    return [...this.#warnings.values()].filter(({ atMs }) => atMs >= oldestMs).map(({ warning }) => warning);
  }
}
