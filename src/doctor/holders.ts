/** Reads which etcd-warden processes are working on a cluster. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { accessOf, voterFallbackAccess } from '../etcd/client/access.ts';
import { openCoordination } from '../etcd/coordination/coordination.ts';
import type { Holder } from '../etcd/coordination/leased-key.ts';
import type { ClusterView } from '../etcd/types.ts';
import { isHealthy, isMajorityDown } from '../etcd/cluster/voters.ts';
import { abortAfter, isTimeUp } from '../util/timeouts.ts';

export interface WorkReport {
  /** The active daemon, which runs the schedule. */
  readonly elected: Holder | undefined;
  /** The process that holds the lock, for example for a backup or a defragmentation. */
  readonly lock: Holder | undefined;
  /** A standby whose retention rules differ from those of the active daemon. */
  readonly standby?: Holder | undefined;
  /** When a daemon last stored a scheduled backup, in Unix milliseconds. */
  readonly lastServedMs?: number | undefined;
  /** The reason why the holders are unknown. */
  readonly error: string | undefined;
}

/** The timeout for reading four keys from one or two members. */
const READ_TIMEOUT_MS = 3_000;
/** If every member has just served a read, none hangs, and a delay is rather due to this host. */
const HEALTHY_READ_TIMEOUT_MS = 10_000;

/** Rejects only if the signal aborts. */
export async function readHolders(
  cluster: ClusterConfig,
  view: Pick<ClusterView, 'clusterId' | 'members' | 'quorum' | 'strays'>,
  { signal, logger }: Pick<JobContext, 'signal' | 'logger'>,
): Promise<WorkReport> {
  if (isMajorityDown(view)) return { elected: undefined, lock: undefined, error: 'the cluster has no quorum' };
  const { clusterId, members } = view;
  const configured = accessOf(cluster);
  const knownMembers = members.map(({ endpoint, learner, reachable }) => ({ endpoint, voter: !learner, reachable }));
  const access = voterFallbackAccess(configured, knownMembers);
  const coordination = openCoordination(access ?? configured, { keyPrefix: cluster.keyPrefix, clusterId, logger });
  const timeoutMs = members.every(isHealthy) ? HEALTHY_READ_TIMEOUT_MS : READ_TIMEOUT_MS;
  const readSignal = abortAfter(timeoutMs, signal);
  try {
    const [holders, lastServedMs] = await Promise.all([coordination.readHolders(readSignal), coordination.readLastServedMs(readSignal)]);
    return { ...holders, lastServedMs, error: undefined };
  } catch (error) {
    signal.throwIfAborted();
    const reason = isTimeUp(readSignal) ? `etcd did not respond within ${timeoutMs / 1000} s` : asError(error).message;
    return { elected: undefined, lock: undefined, error: reason };
  } finally {
    await coordination.close();
  }
}
