/** Finds the restore that created a cluster: the newest restore record whose cluster ID the members report. */
import { asError, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import type { RestoreContext } from '../build/types.ts';
import { throwIfPermanent } from './probe.ts';

const POLL_INTERVAL_MS = 500;

export interface RecordSearch {
  /** The records may be in any order. A restore can leave one on each member. */
  readonly records: readonly RestoreRecord[];
  readonly access: ClusterAccess;
  readonly signal: AbortSignal;
  readonly progress: RestoreContext['progress'];
  /** How long to wait for the first member to respond. */
  readonly timeoutMs: number;
}

/**
 * @throws WardenError `verification-failed` if no record matches the responding cluster, `unreachable` if no member
 *   responds in time, and errors that waiting cannot resolve, such as `login-failed`
 */
export async function findRestoreRecord({ records, access, signal, progress, timeoutMs }: RecordSearch): Promise<RestoreRecord> {
  const newestFirst = records.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time));
  return poll({ timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }, async ({ isOverdue }) => {
    let found: RestoreRecord | undefined;
    const choose = (responding: readonly bigint[]): bigint | undefined => {
      found = newestFirst.find(({ clusterId }) => responding.some((id) => hex(id) === clusterId));
      return found && BigInt(`0x${found.clusterId}`);
    };
    const view = await probeCluster(access, { signal, choose }).catch(asError);
    if (found !== undefined) return found;
    const newest = newestFirst[0];
    if (!(view instanceof Error) && newest !== undefined)
      throw new WardenError(
        'verification-failed',
        `the endpoints report cluster ID ${hex(view.clusterId)}, which no known restore created; the newest restore (${newest.time}) created ${newest.clusterId}`,
        {
          hint: 'the old etcd, or etcd from a different restore attempt, may still be running there. Otherwise, specify the correct restore record with --record',
        },
      );
    const failure = asError(view);
    throwIfPermanent(failure, signal);
    if (isOverdue()) throw new WardenError('unreachable', `no member responded in time: ${failure.message}`, { cause: failure });
    progress({ step: 'members', message: `no member has responded yet: ${failure.message}` });
    return AGAIN;
  });
}
