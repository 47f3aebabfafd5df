import type { ObservedMembers } from '../catalog/generations/types.ts';
import { statusesOf } from '../etcd/cluster/cluster-view.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';

/** Uses the highest values of all members, because a lagging member would look like a history that moved back. */
export function observedClusterOf(view: ClusterView): ObservedMembers {
  const statuses = statusesOf(view);
  const highest = (values: readonly bigint[]): bigint => values.reduce((a, b) => (a > b ? a : b), 0n);
  return {
    clusterId: hex(view.clusterId),
    hasQuorum: view.quorum,
    revision: highest(statuses.map((status) => status.revision)),
    raftTerm: highest(statuses.map((status) => status.raftTerm)),
    raftIndex: highest(statuses.map((status) => status.raftIndex)),
  };
}
