/** Sends membership changes and leadership transfers, and keeps the connection to the cluster through them. */
import type { JobContext } from '../context.ts';
import { asError, refused, WardenError } from '../errors.ts';
import { changedNothing, interruption } from '../etcd/client/call-errors.ts';
import { credentialsOf } from '../etcd/client/credentials.ts';
import { transferLeadership } from '../etcd/client/leadership-transfer.ts';
import { MemberClient, withMember } from '../etcd/client/member-client.ts';
import { labelOf } from '../etcd/cluster/cluster-view.ts';
import { detectLoadBalancer } from '../etcd/cluster/load-balancer.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { healthyOf, successorIn } from '../etcd/cluster/voters.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterAccess, ClusterView, ListedMember, Member } from '../etcd/types.ts';
import { clusterText } from '../util/names.ts';
import { AGAIN, poll } from '../util/waiting.ts';
import { abortAfter } from '../util/timeouts.ts';

// Sends single membership changes. If etcd rejects a change for a transient reason, the change is retried. After a lost
// response it is never retried: the member list shows whether it was applied.

export interface ChangeOptions {
  readonly access: ClusterAccess;
  readonly context: Pick<JobContext, 'signal' | 'progress'>;
  /**
   * How long to retry after a transient rejection. etcd requires members to be connected for 5 s, and restarts that
   * count after an election.
   */
  readonly timeoutMs?: number;
  /** How long to poll the member list after a lost response. A proposal is decided within a few elections. */
  readonly settleMs?: number;
}

const RETRY_TIMEOUT_MS = 30_000;
const SETTLE_MS = 15_000;
const POLL_MS = 200;
/** Rejections that clear without intervention. */
const TRANSIENT_CODES = new Set<WardenError['code']>(['peers-not-connected', 'learner-behind']);

type Members = readonly ListedMember[];

/**
 * @returns the new member and the complete member list
 * @throws WardenError the rejection by etcd; `outcome-unknown` if the response was lost and the member list does not
 *   show the change
 */
export async function addMember(
  view: ClusterView,
  { peerUrls, learner }: { readonly peerUrls: readonly string[]; readonly learner: boolean },
  options: ChangeOptions,
): Promise<{ readonly member: ListedMember; readonly members: Members }> {
  const before = new Set(view.members.map(({ id }) => id));
  return sendChange(view, `the addition of ${peerUrls.join(', ')}`, options, {
    call: (client, signal) => client.memberAdd({ peerUrls, learner, signal }),
    found: (members) => {
      const member = members.find(({ id, peerUrls: urls }) => !before.has(id) && urls.some((url) => peerUrls.includes(url)));
      return member === undefined ? undefined : { member, members };
    },
  });
}

export async function removeMember(view: ClusterView, memberId: bigint, options: ChangeOptions): Promise<Members> {
  return sendChange(view, `the removal of ${hex(memberId)}`, options, {
    call: (client, signal) => client.memberRemove(memberId, signal),
    found: (members) => (members.some(({ id }) => id === memberId) ? undefined : members),
    avoid: memberId,
  });
}

/** @throws WardenError `learner-behind` when the learner does not catch up in time */
export async function promoteMember(view: ClusterView, memberId: bigint, options: ChangeOptions): Promise<Members> {
  return sendChange(view, `the promotion of ${hex(memberId)}`, options, {
    call: (client, signal) => client.memberPromote(memberId, signal),
    found: (members) => (members.some(({ id, learner }) => id === memberId && !learner) ? members : undefined),
  });
}

interface Request<Result> {
  readonly call: (client: MemberClient, signal: AbortSignal) => Promise<Result>;
  /** Derives the result of the call from the member list. Returns undefined while the list does not show the change. */
  readonly found: (members: Members) => Result | undefined;
  /** Do not send the request to this member: once removed, it may exit before it responds. */
  readonly avoid?: bigint;
}

async function sendChange<Result>(view: ClusterView, what: string, options: ChangeOptions, request: Request<Result>): Promise<Result> {
  const { access, context, timeoutMs = RETRY_TIMEOUT_MS } = options;
  const clients = clientsFor(view, access, request.avoid);
  const abortError = (): Error => interruption(context.signal, what);
  let turn = 0;
  try {
    return await poll({ timeoutMs, intervalMs: POLL_MS, signal: context.signal, abortError }, async ({ isOverdue }) => {
      if (context.signal.aborted) throw abortError();
      try {
        return await request.call(clients[turn % clients.length]!, context.signal);
      } catch (error) {
        const failure = asError(error);
        if (!changedNothing(failure)) return await pollForOutcome(failure, what, clients, options, request);
        if (!(failure instanceof WardenError && TRANSIENT_CODES.has(failure.code)) || isOverdue()) throw failure;
        context.progress({ step: 'wait', message: `etcd temporarily rejects ${what}: ${failure.message}` });
        if (failure.code === 'peers-not-connected') turn++;
      }
      return AGAIN;
    });
  } finally {
    for (const client of clients) client.close();
  }
}

/**
 * Returns clients for the healthy voters. The leader comes first, because it is connected to all members and knows a
 * learner's progress, followed by the other voters in order of latency. Each voter decides based on its own
 * connections: after a late failure it may consider a peer unreachable for as long as its streams last, although all
 * messages arrive (rafthttp/peer_status.go).
 */
function clientsFor(view: ClusterView, access: ClusterAccess, avoid: bigint | undefined): MemberClient[] {
  const order = healthyOf(view)
    .filter(({ id }) => id !== avoid)
    .toSorted((a, b) => Number(b.id === view.leader) - Number(a.id === view.leader) || (a.readMs ?? 0) - (b.readMs ?? 0));
  if (order.length === 0) throw new WardenError('no-quorum', `no other voter of ${clusterText(view.cluster)} responds`);
  return order.flatMap(({ endpoint }) => (endpoint === undefined ? [] : [new MemberClient(access, endpoint)]));
}

async function pollForOutcome<Result>(
  lost: Error,
  what: string,
  clients: readonly MemberClient[],
  { context: { signal, progress }, settleMs = SETTLE_MS }: ChangeOptions,
  { found }: Request<Result>,
): Promise<Result> {
  progress({ step: 'wait', message: `the response to ${what} was lost (${lost.message}); checking the member list` });
  const abortError = (): Error =>
    new WardenError('interrupted', `interrupted during ${what}, which may have been applied`, {
      hint: 'run the same command again to continue',
      cause: signal.reason,
    });
  if (signal.aborted) throw abortError();
  return poll({ timeoutMs: settleMs, intervalMs: POLL_MS, signal, abortError }, async ({ isOverdue }) => {
    for (const client of clients) {
      // etcd 3.4 responds from memory, which contains only applied changes. A member that does not respond is queried again.
      const list = await client.memberList({ linearizable: true, signal }).catch(() => undefined);
      const result = list && found(list.members);
      if (result !== undefined) return result;
    }
    if (signal.aborted) throw abortError();
    if (!isOverdue()) return AGAIN;
    const hint = 'the change may still be applied: check `etcd-warden member list`, then run the same command again to continue';
    const message = `the response to ${what} was lost (${lost.message}), and the member list does not show the change`;
    throw new WardenError('outcome-unknown', message, { hint, cause: lost });
  });
}

/** With the longest timeouts that etcd recommends, an election takes 5 s. */
const TRANSFER_TIMEOUT_MS = 10_000;

/**
 * Transfers leadership away from a member before it is removed. Otherwise the cluster would accept no writes until the
 * next election.
 * @returns the cluster state afterwards; unchanged if the member is not the leader
 * @throws WardenError `refused` if no other member takes over
 */
export async function transferLeadershipFrom(view: ClusterView, member: Member, options: ChangeOptions): Promise<ClusterView> {
  const { endpoint } = member;
  if (view.leader !== member.id || endpoint === undefined) return view;
  const { access, context, timeoutMs = TRANSFER_TIMEOUT_MS } = options;
  const { signal } = context;
  const [from, successor] = [labelOf(member), successorIn(view, member)];
  if (successor === undefined) throw transferRefused(`${from} is the leader, and no other voter can take over`);
  const to = labelOf(successor);
  context.progress({ step: 'move-leader', subject: to, message: `transferring leadership from ${from} to ${to}` });
  const moved = await transferLeadership({
    request: () => withMember(access, endpoint, (client) => client.moveLeader(successor.id, signal)),
    probe: () => probeCluster(access, { signal, reads: true }),
    pendingReason: ({ quorum, leader }) =>
      quorum && leader !== undefined && leader !== member.id ? undefined : 'no other member has become leader',
    timeoutMs,
    pollMs: POLL_MS,
    signal,
  });
  if ('view' in moved) return moved.view;
  throw transferRefused(`${from} is still the leader after the leadership transfer to ${to}: ${moved.reason}`);
}

function transferRefused(message: string): WardenError {
  return refused(message, 'no member was removed; check for an overloaded or partitioned member');
}

// Keeps a command connected to the cluster after it has stopped or removed the member at the given endpoints.

/** Returns the addresses at which the healthy voters other than `leaving` have responded. */
export function otherEndpointsOf(view: ClusterView, leaving: Pick<Member, 'id'> | undefined): string[] {
  return healthyOf(view).flatMap(({ id, endpoint }) => (id === leaving?.id ? [] : (endpoint ?? [])));
}

/** Also queries these discovered addresses. They do not receive the password, and discovery stays as configured. */
export function lastingAccessOf(access: ClusterAccess, discovered: readonly string[]): ClusterAccess {
  return { ...access, endpoints: [...access.endpoints, ...discovered], configured: access.configured ?? access.endpoints };
}

/** Whether a configured endpoint leads to a healthy voter other than `leaving`, directly or through a load balancer. */
export async function reachesOtherVoter(access: ClusterAccess, view: ClusterView, leaving: Member, signal: AbortSignal): Promise<boolean> {
  const urls = credentialsOf(access).endpoints.map(({ url }) => url);
  if (otherEndpointsOf(view, leaving).some((url) => urls.includes(url))) return true;
  async function leadsElsewhere(url: string): Promise<boolean> {
    const limited = abortAfter(access.dialTimeoutMs, signal);
    const status = await withMember(access, url, (client) => client.status(limited)).catch(() => undefined);
    if (status?.clusterId !== view.clusterId) return false;
    if (status.memberId === leaving.id) return detectLoadBalancer(access, url, leaving, view.members, signal);
    return healthyOf(view).some(({ id }) => id === status.memberId);
  }
  const results = await Promise.all(urls.map(leadsElsewhere));
  signal.throwIfAborted();
  return results.includes(true);
}

/** False if a user is configured, but the cluster has authentication disabled. */
export async function needsLogin(access: ClusterAccess, signal: AbortSignal): Promise<boolean> {
  const credentials = credentialsOf(access);
  const tokens = await Promise.all(credentials.endpoints.map((at) => credentials.fetchToken(at, { signal, optional: true })));
  return tokens.some((token) => token !== undefined);
}
