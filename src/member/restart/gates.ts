/** Decides whether the etcd of this host may be restarted. Pure. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isUnknown } from '../../etcd/cluster/presence.ts';
import { countText, hasMajority, healthyOf, isHealthy, majority, votersOf } from '../../etcd/cluster/voters.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { gate, type MemberGate } from '../rules.ts';

export interface RestartFacts {
  /** Such as `etcd.service`. */
  readonly label: string;
  /** The error if no member could be queried. */
  readonly view: ClusterView | Error;
  /** Undefined if the view does not show this host's member. */
  readonly own: Member | undefined;
  /** Whether its peer port responds, so that it may be part of a quorum. */
  readonly isServing: boolean;
  /** Whether the next start would have `--force-new-cluster`. */
  readonly forcesNewCluster: boolean;
  /** Why the next start would not find the member's data. */
  readonly dataProblem: string | undefined;
  /** What keeps etcd stopped on purpose. */
  readonly hold: string | undefined;
  /** Why this user cannot stop etcd. */
  readonly obstacle: string | undefined;
}

/** The verdict `overridden` needs a confirmation. */
export function restartGates(facts: RestartFacts): MemberGate[] {
  const { label, forcesNewCluster, dataProblem, hold, obstacle } = facts;
  const refusal = (rule: MemberGate['rule'], message: string | false | undefined, hint: string): MemberGate[] =>
    message ? [gate(rule, 'refused', message, { hint })] : [];
  return [
    ...refusal(
      'start-settings',
      forcesNewCluster && `${label} has --force-new-cluster: a start would remove all other members from its data`,
      'add --set force-new-cluster= to remove it',
    ),
    ...refusal('wrong-data', dataProblem, '`etcd-warden doctor` shows what to do'),
    ...refusal('change-under-way', hold, 'finish the recovery, replacement or restore that stopped it; `etcd-warden doctor` shows how'),
    ...refusal('out-of-reach', obstacle, 'fix that, and run this command as root'),
    quorumGate(facts),
  ];
}

function quorumGate({ label, view, own, isServing }: RestartFacts): MemberGate {
  if (view instanceof Error || own === undefined) {
    const why = view instanceof Error ? view.message : `the members of cluster ${view.cluster} do not include it`;
    return isServing
      ? gate('quorum-after', 'overridden', `${label} is running, and a quorum may depend on it: ${why}`)
      : gate('quorum-after', 'passed', `${label} does not respond, so no quorum depends on it`);
  }
  // A member whose client port is unreachable still votes.
  const isVoting = !own.learner && (isHealthy(own) || isServing);
  if (!isVoting || (!view.quorum && !hasMajority(view.members))) return gate('quorum-after', 'passed', 'no working quorum depends on it');
  const [others, voters] = [healthyOf(view).filter(({ id }) => id !== own.id).length, votersOf(view).length];
  const count = `without it, ${countText(others, voters)}`;
  if (others >= majority(voters)) return gate('quorum-after', 'passed', count);
  // While TLS is turned on host by host, the members with the other scheme cannot be queried.
  const unknown = votersOf(view).filter((member) => member.id !== own.id && isUnknown(member, view));
  const message =
    others + unknown.length >= majority(voters)
      ? `the cluster may be unavailable until ${label} is back: ${count}; ${unknown.map(labelOf).join(', ')} cannot be queried from this host`
      : `the cluster is unavailable until ${label} is back: ${count}`;
  return gate('quorum-after', 'overridden', message);
}
