/** Estimates how stale the data of a member may be. Pure. */
import type { Backup } from '../../../catalog/types.ts';
import type { ClusterView, MemberStatus } from '../../../etcd/types.ts';
import { isVoter, knownQuorum, labelOf, statusesOf } from '../../../etcd/cluster/cluster-view.ts';
import { count } from '../../../util/words.ts';

export interface LagInput {
  /** The revision of the member's snapshot. */
  readonly revision: bigint;
  readonly status: Pick<MemberStatus, 'memberId' | 'name' | 'leader' | 'raftIndex' | 'raftAppliedIndex' | 'balanced'>;
  readonly view: Pick<ClusterView, 'members' | 'voters'>;
  /** The last backup of this history. */
  readonly parent: Pick<Backup, 'id' | 'manifest'> | undefined;
  readonly recorded: { readonly revision: bigint } | undefined;
}

/** @returns a warning for the user, or undefined if the member could be compared with another member or is the only voter */
export function lagWarning({ revision, status, view, parent, recorded }: LagInput): string | undefined {
  // Behind a load balancer, several members respond at one address.
  if (view.voters < 2 || statusesOf(view).length > 1 || status.balanced === true) return undefined;
  const name = labelOf({ id: status.memberId, name: status.name });
  const unapplied = status.raftIndex - status.raftAppliedIndex;
  const known = [
    { revision: parent === undefined ? 0n : BigInt(parent.manifest.revision), what: `backup ${parent?.id} has` },
    { revision: recorded?.revision ?? 0n, what: 'the change log has' },
  ].reduce((a, b) => (b.revision > a.revision ? b : a));
  const behind = known.revision - revision;
  const reasons = [
    ...(behind > 0n ? [`at least ${count(behind, 'revision')}, because ${known.what} revision ${known.revision}`] : []),
    ...(unapplied > 0n ? [`${count(unapplied, 'raft log entry', 'raft log entries')} that the member had not applied`] : []),
    ...(status.leader === 0n ? ['all writes since the member lost its leader'] : []),
  ];
  const lacks = reasons.length === 0 ? 'the most recent writes' : reasons.join('; ');
  return `only ${name} of ${view.voters} voters was queried, at revision ${revision}. If it is behind the others, the backup lacks ${lacks}`;
}

/** Whether the member was seen without quorum. An election that has ended with the stream does not count. */
export function lackedQuorum(status: MemberStatus, leaderAtEnd: bigint, view: ClusterView): boolean {
  // A learner keeps reporting a dead leader.
  if (!isVoter(status)) return knownQuorum(view) === false;
  return status.leader === 0n && leaderAtEnd === 0n;
}
