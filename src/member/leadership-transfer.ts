import { refused, type WardenError } from '../errors.ts';
import { transferLeadership } from '../etcd/client/leadership-transfer.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { withMember } from '../etcd/client/member-client.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { labelOf } from '../etcd/cluster/cluster-view.ts';
import { successorIn } from '../etcd/cluster/voters.ts';
import type { ChangeOptions } from './requests.ts';

/** With the longest timeouts that etcd recommends, an election takes 5 s. */
const TRANSFER_TIMEOUT_MS = 10_000;
const POLL_MS = 200;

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
