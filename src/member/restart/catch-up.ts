/** Waits until a restarted member has caught up and clients reach it: over the configured connection, or the one its settings imply. */
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { isHang } from '../../etcd/cluster/voters.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { memberErrorOf } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, Member } from '../../etcd/types.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import type { StartWatch } from '../../platform/service/start.ts';
import { AGAIN, poll } from '../../util/waiting.ts';
import { joinProgress } from '../join.ts';
import { checkDirectly, type DirectResult, findAccessesAt } from './direct-check.ts';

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

// Checks that clients reach a restarted member at the addresses that it advertises. Its own host may reach it at others.

export interface AdvertisedAddress {
  readonly access: ClusterAccess;
  /** The restart adds it. */
  readonly isNew: boolean;
}

interface AdvertisedFacts {
  readonly instance: EtcdInstance;
  readonly next: Launch;
  /** Undefined if the cluster cannot be queried. */
  readonly own: Member | undefined;
  readonly configured: ClusterAccess;
}

/** A load balancer needs a few health checks until it uses the member again. */
const GRACE_MS = 30_000;

/**
 * Returns the addresses that must respond after the restart: the new ones, and those that respond now. An address that
 * this host has never reached, as behind NAT, proves nothing. Call it while etcd still runs.
 */
export async function findRequiredAddresses(
  { instance, next, own, configured }: AdvertisedFacts,
  signal: AbortSignal,
): Promise<AdvertisedAddress[]> {
  const { effective: running, identity } = instance;
  // The settings do not show URLs that are computed at the start.
  const advertisedBy = ({ clientUrls }: Launch): readonly string[] => (clientUrls.length > 0 ? clientUrls : (own?.clientUrls ?? []));
  const urls = advertisedBy(next).filter((url) => /^https?:/.test(url) && URL.canParse(url));
  const found = await Promise.all(
    urls.map(async (url): Promise<AdvertisedAddress[]> => {
      const isNew = !advertisedBy(running).includes(url);
      if (!isNew) {
        const before = await checkDirectly(await findAccessesAt([url], running, configured, signal), { identity, raftIndex: 0n }, signal);
        if (before.responder === undefined) return [];
      }
      return (await findAccessesAt([url], next, configured, signal)).map((access) => ({ access, isNew }));
    }),
  );
  return found.flat();
}

/** @throws WardenError `surprise` if one of the addresses does not respond in time */
export async function waitForAddresses(
  addresses: readonly AdvertisedAddress[],
  { label, identity, timeoutMs }: Pick<EtcdInstance, 'label' | 'identity'> & { readonly timeoutMs: number },
  { signal }: Pick<JobContext, 'signal'>,
): Promise<void> {
  for (const address of addresses)
    await poll({ timeoutMs: Math.min(timeoutMs, GRACE_MS), intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
      const result = await checkDirectly([address.access], { identity, raftIndex: 0n }, signal);
      if (isReached(address, result)) return;
      if (!isOverdue()) return AGAIN;
      const message = `${label} was restarted, but does not respond at its advertised address ${address.access.endpoints[0]}: ${result.message}`;
      throw new WardenError('surprise', message, {
        hint: 'restart no other member until listen-client-urls and advertise-client-urls match',
      });
    });
}

/** An address that worked before may be a load balancer, which has chosen another member. */
function isReached({ isNew }: AdvertisedAddress, { responder }: DirectResult): boolean {
  return responder === 'member' || (responder === 'peer' && !isNew);
}
