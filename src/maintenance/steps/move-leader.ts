/** Transfers leadership before the leader is defragmented (see planner/defragmentation.ts). */
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { WardenError } from '../../errors.ts';
import { transferLeadership } from '../../etcd/client/leadership-transfer.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import type { Action, ClusterState } from '../planner/types.ts';
import { memberOf, nameOf, unexpectedResult, withStepClient, type StepOutcome, type StepContext } from './step-context.ts';

const HINT = 'the leader was not defragmented; check for an overloaded or partitioned member, and retry';

/** @throws WardenError `surprise` when no other member becomes the leader */
export async function moveLeader(
  action: Extract<Action, { kind: 'move-leader' }>,
  state: ClusterState,
  context: StepContext,
): Promise<StepOutcome> {
  const { events, signal, timings } = context;
  const [from, to] = [memberOf(state, action.from), memberOf(state, action.to)];
  if (from === undefined || to === undefined) return { stale: 'a member has left the cluster' };
  const started = performance.now();
  events.progress({ step: 'move-leader', subject: to.name, message: `transferring leadership from ${from.name} to ${to.name}` });
  crashPoint('before-move-leader');
  let wasNotLeader = false;
  const moved = await transferLeadership({
    request: () =>
      withStepClient(context, from, (client) => client.moveLeader(BigInt(`0x${to.id}`), signal)).catch((error: unknown) => {
        wasNotLeader = error instanceof WardenError && error.code === 'refused';
        throw error;
      }),
    probe: () => context.probe(signal),
    pendingReason: ({ state }) => whyNotTransferred(from.id, state),
    timeoutMs: timings.leaderMs,
    pollMs: Math.min(100, timings.pollMs),
    signal,
  });
  if ('reason' in moved) throw unexpectedResult(`cannot transfer leadership to ${to.name}: ${moved.reason}`, HINT);
  // An election or another process was faster: etcd drops a transfer when it receives a transfer request for a
  // different member (raft.go, MsgTransferLeader). Any other leader will do, and the next plan decides.
  if (wasNotLeader || memberOf(moved.view.state, to.id)?.leader !== to.id)
    return { stale: `${from.name} is no longer the leader, but not because of the transfer to ${to.name}`, elsewhere: true };
  crashPoint('after-move-leader');
  const tookMs = Math.round(performance.now() - started);
  events.logger.info({ from: from.name, to: to.name, tookMs }, LOG_MESSAGES.leadershipMoved);
  const message = `transferred leadership from ${from.name} to ${to.name}`;
  return { action: 'move-leader', member: to.name, tookMs, message };
}

/** Every voter that responds must be in the same term and take part in the quorum. */
function whyNotTransferred(oldLeader: string, state: ClusterState): string | undefined {
  const voters = state.members.filter((member) => member.voter && member.reachable);
  const [only = '', ...others] = new Set(voters.map(({ leader }) => leader));
  if (only === '' || others.length > 0) return 'the members do not agree on a leader';
  if (only === oldLeader) return `${nameOf(state, only)} is still the leader`;
  const terms = new Set(voters.map(({ raftTerm }) => raftTerm));
  return terms.size === 1 && voters.every(({ readMs }) => readMs !== undefined)
    ? undefined
    : "some voters are not in the new leader's term or do not serve reads";
}
