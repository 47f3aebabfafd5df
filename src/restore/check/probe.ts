/** Probes a restored cluster, and finds the restore that created it. */
import { asError, type ErrorDetails, WardenError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { absentOf } from '../../etcd/cluster/cluster-view.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { SEPARATE_HINT } from '../../etcd/cluster/separate-clusters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, ListedMember, MemberStatus } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import type { RestoreContext } from '../build/types.ts';

// Probes a restored cluster for everything except hashes, so the probe blocks writes on no member.

export interface ObservedMember {
  readonly status: MemberStatus;
  /** The member list as this member reports it. */
  readonly listed: readonly ListedMember[] | undefined;
  /** Errors from the linearizable read or the member list request. The next probe retries both. */
  readonly failures: readonly string[];
}

export interface RestoredClusterProbe extends Pick<ClusterView, 'members' | 'leader' | 'strays' | 'notes'> {
  readonly observed: readonly ObservedMember[];
  /** Why members or endpoints did not respond. */
  readonly silent: readonly string[];
}

/** Errors in the configuration or the endpoints, which a retry would not resolve. */
const PERMANENT_ERROR_CODES: ReadonlySet<string> = new Set([
  'permission-denied',
  'login-failed',
  'tls-failed',
  'config-invalid',
  'separate-clusters',
  'cluster-ids-disagree',
]);

/** @throws WardenError an error that a retry would not resolve, or `interrupted` */
export async function probeRestoredCluster(access: ClusterAccess, clusterId: bigint, signal: AbortSignal): Promise<RestoredClusterProbe> {
  let view: ClusterView;
  try {
    view = await probeCluster(access, { signal, choose: () => clusterId, reads: true });
  } catch (thrown) {
    throwIfPermanent(thrown, signal);
    return { members: [], leader: undefined, observed: [], strays: [], silent: [asError(thrown).message], notes: [] };
  }
  const separate = view.strays.find((stray) => stray.clusterId === clusterId && !stray.removed);
  if (separate !== undefined) {
    const message = `${separate.endpoint}, which ${separate.advertisedBy} advertises, belongs to a different etcd cluster, although both have cluster ID ${hex(clusterId)}`;
    throw new WardenError('separate-clusters', message, { hint: SEPARATE_HINT });
  }
  const observed = view.members.map(({ status, error }) => (status === undefined ? [] : [fetchMemberList(access, status, error, signal)]));
  return {
    ...view,
    observed: await Promise.all(observed.flat()),
    silent: absentOf(view).flatMap(({ error, stray }) => (stray === undefined ? [error] : [])),
  };
}

async function fetchMemberList(
  access: ClusterAccess,
  status: MemberStatus,
  readError: ErrorDetails | undefined,
  signal: AbortSignal,
): Promise<ObservedMember> {
  if (readError !== undefined) throwIfPermanent(new WardenError(readError.code, readError.message, readError), signal);
  const failures = readError === undefined ? [] : [readError.message];
  try {
    const { members } = await withMember(access, status.endpoint, (client) => client.memberList({ signal }));
    return { status, listed: members, failures };
  } catch (thrown) {
    throwIfPermanent(thrown, signal);
    return { status, listed: undefined, failures: [...failures, asError(thrown).message] };
  }
}

/** @throws WardenError `tls-failed` if that is why a member is missing, although others respond */
export function requireWorkingTls({ members }: RestoredClusterProbe): void {
  const error = members.find((member) => member.status === undefined && member.error?.code === 'tls-failed')?.error;
  if (error !== undefined) throw new WardenError(error.code, error.message, error);
}

/** Rethrows an error that a retry would not resolve. Returns if another probe may succeed. */
function throwIfPermanent(thrown: unknown, signal: AbortSignal): void {
  if (signal.aborted) throw thrown;
  if (thrown instanceof WardenError && PERMANENT_ERROR_CODES.has(thrown.code)) {
    const hint = thrown.hint ?? 'a restored cluster has the users and passwords from the time of the backup';
    throw new WardenError(thrown.code, thrown.message, { hint, cause: thrown });
  }
}

// Finds the restore that created a cluster: the newest restore record whose cluster ID the members report.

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
    if (!(view instanceof Error) && newest !== undefined) {
      const message = `the endpoints report cluster ID ${hex(view.clusterId)}, which no known restore created; the newest restore (${newest.time}) created ${newest.clusterId}`;
      throw new WardenError('verification-failed', message, {
        hint: 'the old etcd, or etcd from a different restore attempt, may still be running there. Otherwise, specify the correct restore record with --record',
      });
    }
    const failure = asError(view);
    throwIfPermanent(failure, signal);
    if (isOverdue()) throw new WardenError('unreachable', `no member responded in time: ${failure.message}`, { cause: failure });
    progress({ step: 'members', message: `no member has responded yet: ${failure.message}` });
    return AGAIN;
  });
}
