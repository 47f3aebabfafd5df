/** Waits until a restarted member has caught up. It tries the configured connection, and the one that its settings imply. */
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { isHang } from '../../etcd/cluster/presence.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { memberErrorOf } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, Member } from '../../etcd/types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { StartWatch } from '../../platform/service/start.ts';
import { AGAIN, poll } from '../../util/polling.ts';
import { joinProgress } from '../join.ts';
import { checkDirectly } from './direct-check.ts';

export interface CatchUp {
  readonly name: string;
  /** Such as `etcd.service`. */
  readonly label: string;
  readonly identity: EtcdInstance['identity'];
  readonly access: ClusterAccess;
  readonly direct: readonly ClusterAccess[];
  /** The cluster just before the stop. */
  readonly before: ClusterView | Error;
  readonly hadQuorum: boolean;
  /** Queries the other members, which the configured connection may not reveal. */
  readonly checkPeerQuorum: () => Promise<boolean>;
  readonly timeoutMs: number;
}

const POLL_MS = 500;
/** A cluster without a quorum may regain it with this member, or may need others to start first. */
const ELECTION_GRACE_MS = 10_000;
/** How long the configured connection gets to reach a member that rejects every other one. */
const REJECTION_GRACE_MS = 60_000;

export function probeOrError(access: ClusterAccess, signal: AbortSignal): Promise<ClusterView | Error> {
  return probeCluster(access, { signal, reads: true })
    .catch(asError)
    .finally(() => signal.throwIfAborted());
}

export function memberIn(view: ClusterView | Error, identity: EtcdInstance['identity']): Member | undefined {
  if (view instanceof Error || hex(view.clusterId) !== identity?.clusterId) return undefined;
  return view.members.find(({ id }) => hex(id) === identity.memberId);
}

export function hasQuorumWith(view: ClusterView | Error, identity: EtcdInstance['identity']): boolean {
  return !(view instanceof Error) && view.quorum && memberIn(view, identity) !== undefined;
}

/**
 * @returns why the member has not caught up, if it has no quorum to catch up with
 * @throws WardenError `timeout`, or `surprise` if etcd exits
 */
export function waitForCatchUp(
  { name, label, identity, access, direct, before, hadQuorum, checkPeerQuorum, timeoutMs }: CatchUp,
  findFailure: StartWatch,
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
): Promise<string | undefined> {
  let hasSeenQuorum = hadQuorum;
  let lockedOutSinceMs = Infinity;
  return poll({ timeoutMs, intervalMs: POLL_MS, signal }, async ({ isOverdue, elapsedMs }) => {
    const view = await probeOrError(access, signal);
    const own = memberIn(view, identity);
    const configured = view instanceof Error ? { done: false, message: view.message } : joinProgress(name, own);
    if (configured.done) return undefined;
    const isReached = own?.reachable === true;
    const other = isReached ? undefined : await checkDirectly(direct, { identity, raftIndex: highestIndexOf([before, view]) }, signal);
    if (other?.state === 'caught-up') return undefined;
    const failure = await findFailure(signal);
    if (failure !== undefined) throw failure;

    const message = other?.state === 'behind' ? other.message : configured.message;
    hasSeenQuorum ||= hasQuorumWith(view, identity) || other?.state === 'behind';
    const isGraceOver = elapsedMs() >= ELECTION_GRACE_MS;
    if (isGraceOver && view instanceof Error) hasSeenQuorum ||= await checkPeerQuorum();
    if (isGraceOver && !hasSeenQuorum) return message;
    const isLockedOut = other?.state === 'rejected' && isRejecting(view, own);
    lockedOutSinceMs = isLockedOut ? Math.min(lockedOutSinceMs, elapsedMs()) : Infinity;
    const isHopeless = elapsedMs() - lockedOutSinceMs >= REJECTION_GRACE_MS;
    if (hasSeenQuorum && isLockedOut && (isHopeless || isOverdue()))
      throw new WardenError('timeout', `${label} was restarted, but it is unknown whether it has caught up: ${other.message}`, {
        hint: 'restart no other member until `member list` shows it as started, with the --endpoints, --cacert, --cert and --key that it needs now',
      });
    if (hasSeenQuorum && isOverdue())
      throw new WardenError('timeout', `${label} was restarted, but: ${message}`, {
        hint: 'restart no other member; run `etcd-warden doctor`',
      });
    progress({ step: 'catch-up', subject: name, message });
    return AGAIN;
  });
}

/** A member that is still starting does not respond at all. One that serves clients rejects a connection that does not fit. */
function isRejecting(view: ClusterView | Error, own: Member | undefined): boolean {
  const error = view instanceof Error ? memberErrorOf(view) : own?.error;
  return error !== undefined && !isHang(error);
}

function highestIndexOf(views: readonly (ClusterView | Error)[]): bigint {
  const statuses = views.flatMap((view) => (view instanceof Error ? [] : statusesOf(view)));
  return statuses.reduce((highest, { raftIndex }) => (raftIndex > highest ? raftIndex : highest), 0n);
}
