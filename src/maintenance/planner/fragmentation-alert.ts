/** Explains why etcd's own fragmentation alert fires for a member, although maintenance is meant to prevent that. */
import { isRefused } from './check.ts';
import { defragmentation } from './defragmentation.ts';
import { learnerRefusal } from './learners.ts';
import { isFragmented, sizesOf } from './thresholds.ts';
import type { ClusterState, MemberState, Policy, Refusal } from './types.ts';
import { viewOf, type View } from './view.ts';

/** The alert and its condition are from contrib/mixin/alerts/alerts.libsonnet in etcd. */
export const FRAGMENTATION_ALERT = 'etcdDatabaseHighFragmentationRatio';
const MIN_IN_USE_BYTES = 100 * 1024 * 1024;
const MAX_IN_USE_SHARE = 0.5;

export interface AlertedMember {
  readonly member: string;
  /** The rules that keep the member from being defragmented. If there are none, the next round does it. */
  readonly refusals: readonly Pick<Refusal, 'rule' | 'message'>[];
}

/** Returns nothing under NOSPACE, when the rules of the recovery apply instead. */
export function alertedMembers(state: ClusterState, policy: Policy): readonly AlertedMember[] {
  const view = viewOf(state, policy, { kind: 'routine', since: state.nowMs });
  if (view.noSpace.length > 0) return [];
  return view.members
    .filter(({ reachable, dbSize, dbSizeInUse }) => reachable && dbSizeInUse > MIN_IN_USE_BYTES && dbSizeInUse < dbSize * MAX_IN_USE_SHARE)
    .map((member) => ({ member: member.name, refusals: refusalsFor(member, view) }));
}

function refusalsFor(member: MemberState, view: View): AlertedMember['refusals'] {
  const reasons = member.voter ? defragmentation([member], 'routine', view).reasons : [learnerRefusal(member, view.policy)];
  const isBelowThresholds = !isFragmented(sizesOf(member), view.policy);
  return reasons.filter(isRefused).map(({ rule, message }) => ({
    rule,
    message:
      rule === 'not-needed' && isBelowThresholds
        ? `${message}; set maintenance.minFree to at most 100MiB, and maintenance.freeShare to at most 50%`
        : message,
  }));
}
