/** Probes a restored cluster for everything except hashes, so the probe blocks writes on no member. */
import { asError, type ErrorDetails, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { SEPARATE_HINT } from '../../etcd/cluster/separate-clusters.ts';
import type { ClusterAccess, ClusterView, ListedMember, MemberStatus } from '../../etcd/types.ts';
import { absentOf } from '../../etcd/cluster/cluster-view.ts';

/** A member that responded to the probe. */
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
  if (separate !== undefined)
    throw new WardenError(
      'separate-clusters',
      `${separate.endpoint}, which ${separate.advertisedBy} advertises, belongs to a different etcd cluster, although both have cluster ID ${hex(clusterId)}`,
      { hint: SEPARATE_HINT },
    );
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
export function throwIfPermanent(thrown: unknown, signal: AbortSignal): void {
  if (signal.aborted) throw thrown;
  if (thrown instanceof WardenError && PERMANENT_ERROR_CODES.has(thrown.code)) {
    const hint = thrown.hint ?? 'a restored cluster has the users and passwords from the time of the backup';
    throw new WardenError(thrown.code, thrown.message, { hint, cause: thrown });
  }
}
