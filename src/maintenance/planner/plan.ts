/**
 * Plans a round. The plan depends only on the cluster state. Two daemons that observe the same state choose the same
 * step, so they never defragment two members concurrently, even without a lock.
 */
import { draftPlan } from './next-step.ts';
import type { Gate, Plan, Policy, ClusterState, RoundRequest } from './types.ts';
import { refusalOf, manualCommandsOf } from './recovery-commands.ts';

export function plan(state: ClusterState, policy: Policy, request: RoundRequest): Plan {
  const { refusals, gates, ...draft } = draftPlan(state, policy, request);
  const commands = manualCommandsOf(state, policy);
  return {
    ...draft,
    refusals: refusals.map((check) => refusalOf(check, commands)),
    gates: gates.map(({ rule, member, verdict, message }): Gate => ({ rule, member, verdict, message })),
  };
}
