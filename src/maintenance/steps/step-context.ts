import type { JobContext } from '../../context.ts';
import type { MemberClient } from '../../etcd/client/member-client.ts';
import type { MaintenanceClient } from '../../etcd/kv/maintenance-client.ts';
import { WardenError } from '../../errors.ts';
import { wait } from '../../util/waiting.ts';
import type { ClusterState, MemberState } from '../planner/types.ts';
import type { ActionResult, Observation } from '../types.ts';
import type { Change } from '../record-entries.ts';

export type StepClient = Pick<
  MemberClient,
  'status' | 'linearizableRead' | 'compact' | 'defragment' | 'moveLeader' | 'disarmNoSpace' | 'close'
>;

export interface StepContext {
  readonly probe: (signal: AbortSignal) => Promise<Observation>;
  readonly open: (endpoint: string) => StepClient;
  readonly maintenanceClient: Pick<MaintenanceClient, 'compact' | 'provePut'>;
  /** The prefix of etcd-warden's own keys in etcd. */
  readonly keyPrefix: string;
  readonly note: (change: Change) => Promise<void>;
  readonly events: Pick<JobContext, 'logger' | 'progress'>;
  readonly signal: AbortSignal;
  readonly now: () => Date;
  readonly timings: StepTimings;
  /** A timer runs the round. Unlike a daemon, it reports nothing until the round has ended. */
  readonly withoutDaemon?: boolean | undefined;
}

/** Intervals and timeouts, all in ms. */
export interface StepTimings {
  readonly pollMs: number;
  /** The interval between progress messages, and between probes of the other members during a defragmentation. */
  readonly progressIntervalMs: number;
  /** A defragmentation is overdue when its pause has exceeded both this time and three times its predicted time. */
  readonly overdueMs: number;
  /** A member that responds again must catch up within this time. */
  readonly recoverMs: number;
  /** A member that refuses connections for this long is dead, not blocked. */
  readonly deadMs: number;
  /** The timeout for a leadership transfer. etcd gives up after an election timeout, at most 50 s. */
  readonly leaderMs: number;
  /** The base timeout for a compaction on all members. A time that depends on their sizes is added. */
  readonly compactMs: number;
  readonly obstacleTimeoutMs: number;
}

export const DEFAULT_TIMINGS: StepTimings = {
  pollMs: 500,
  progressIntervalMs: 5_000,
  overdueMs: 60_000,
  recoverMs: 60_000,
  deadMs: 60_000,
  leaderMs: 60_000,
  compactMs: 120_000,
  obstacleTimeoutMs: 15_000,
};

/**
 * `stale`: the cluster has changed since the plan was made, so the step changed nothing. `elsewhere`: another process
 * is doing the same work, which is no reason to give up.
 */
export type StepOutcome = ActionResult | { readonly stale: string; readonly elsewhere?: boolean };

export function unexpectedResult(message: string, hint: string, cause?: unknown): WardenError {
  return new WardenError('surprise', message, { hint, cause });
}

export function memberOf(state: ClusterState, id: string): MemberState | undefined {
  return state.members.find((member) => member.id === id);
}

export function nameOf(state: ClusterState, id: string): string {
  return memberOf(state, id)?.name ?? id;
}

export async function withStepClient<T>(
  context: Pick<StepContext, 'open'>,
  member: MemberState,
  work: (client: StepClient) => Promise<T>,
): Promise<T> {
  const client = context.open(member.endpoint);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

/** Waits while reporting progress, because the daemon considers a job without progress stalled. */
export async function settle(ms: number, what: string, context: Pick<StepContext, 'events' | 'signal' | 'timings'>): Promise<void> {
  const deadline = performance.now() + ms;
  for (;;) {
    const left = deadline - performance.now();
    if (left <= 0) return;
    context.events.progress({ step: 'settle', message: `${what}: ${Math.ceil(left / 1000)} s left` });
    await wait(Math.min(left, context.timings.progressIntervalMs), context.signal);
  }
}
