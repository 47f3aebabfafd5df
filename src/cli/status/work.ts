/** Which processes of etcd-warden work on a cluster, for `status`. */
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessOf, insteadOfLearners } from '../../etcd/access.ts';
import { openCoordination } from '../../etcd/coordination.ts';
import { describeHolder, type Holder } from '../../etcd/leased-key.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isBackupLockPurpose } from '../../format/released-texts.ts';
import type { Text } from '../output/text.ts';

export interface WorkReport {
  /** The daemon that runs the schedule. */
  readonly elected: Holder | undefined;
  /** The process that holds the lock, for example for a backup or a defragmentation. */
  readonly lock: Holder | undefined;
  /** Why these are unknown. */
  readonly error: string | undefined;
}

/** Two keys are read, at one member or two. */
const ANSWER_MS = 3_000;

/** Rejects only if the signal aborts. */
export async function workOn(
  cluster: ClusterConfig,
  { clusterId, members }: Pick<ClusterView, 'clusterId' | 'members'>,
  { signal, logger }: Pick<JobContext, 'signal' | 'logger'>,
): Promise<WorkReport> {
  const configured = accessOf(cluster);
  const access = insteadOfLearners(
    configured,
    members.map(({ endpoint, learner, reachable }) => ({ endpoint, voter: !learner, reachable })),
  );
  const coordination = openCoordination(access ?? configured, { keyPrefix: cluster.keyPrefix, clusterId, logger });
  const limit = AbortSignal.timeout(ANSWER_MS);
  const inTime = AbortSignal.any([signal, limit]);
  try {
    return { ...(await coordination.holders(inTime)), error: undefined };
  } catch (error) {
    signal.throwIfAborted();
    const reason = limit.aborted ? `etcd did not answer within ${ANSWER_MS / 1000} s` : asError(error).message;
    return { elected: undefined, lock: undefined, error: reason };
  } finally {
    await coordination.close();
  }
}

/** A daemon that was just elected first lists the stores. */
const STARTING_MS = 2 * 60_000;

/**
 * If there is no backup yet: since when a process takes one, or a daemon is about to, in ms since 1970.
 * Undefined: neither is known.
 */
export function firstBackupSince({ elected, lock }: WorkReport, nowMs: number): number | undefined {
  const sinceOf = (holder: Holder | undefined): number | undefined => {
    const sinceMs = Date.parse(holder?.since ?? '');
    return Number.isNaN(sinceMs) ? undefined : Math.min(sinceMs, nowMs);
  };
  if (lock !== undefined && isBackupLockPurpose(lock.purpose)) return sinceOf(lock);
  const electedMs = sinceOf(elected);
  return electedMs !== undefined && nowMs - electedMs < STARTING_MS ? electedMs : undefined;
}

/** The fields of docs/json.md. */
export function describeWork({ elected, lock, error }: WorkReport): Record<keyof WorkReport, string | undefined> {
  return { elected: elected && describeHolder(elected), lock: lock && describeHolder(lock), error };
}

/** @param isScheduled a daemon should run */
export function workText(work: WorkReport, isScheduled: boolean): Text {
  const { elected, lock, error } = describeWork(work);
  if (error !== undefined) return isScheduled && `daemon: unknown: ${error}`;
  const none =
    'NONE IS ELECTED. Unless one has just started, no backup is taken by schedule: start `etcd-warden run`, or let a timer run `etcd-warden backup`';
  return [(isScheduled || elected !== undefined) && `daemon: ${elected ?? none}`, lock !== undefined && `at work on the members: ${lock}`];
}
