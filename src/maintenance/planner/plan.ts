/**
 * Plans a round. The plan depends only on the cluster state. Two daemons that observe the same state choose the same
 * step, so they never defragment two members concurrently, even without a lock.
 */
import { decided } from './decide.ts';
import type { Gate, Plan, Policy, ClusterState, RoundRequest } from './types.ts';
import { told, waysByHand } from './way-out.ts';

export function plan(state: ClusterState, policy: Policy, request: RoundRequest): Plan {
  const { refusals, gates, ...made } = decided(state, policy, request);
  const byHand = waysByHand(state, policy);
  return {
    ...made,
    refusals: refusals.map((check) => told(check, byHand)),
    gates: gates.map(({ rule, member, verdict, message }): Gate => ({ rule, member, verdict, message })),
  };
}
