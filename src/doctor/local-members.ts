/** Finds the members of a cluster that are on this host, running or stopped, for the checks that read their files. */
import type { ClusterConfig } from '../config/types.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';
import { shareInstances } from '../platform/instances/list.ts';
import { matchInstances } from '../platform/instances/match.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { abortAfter } from '../util/timeouts.ts';

export interface LocalMembers {
  /** Every etcd of this host, including those of other clusters. */
  readonly instances: readonly EtcdInstance[];
  readonly members: readonly { readonly name: string; readonly instance: EtcdInstance }[];
}

/** A hung disk or service manager must not hold up the other checks. */
const LOOKUP_TIMEOUT_MS = 5_000;
/** The checks of one run share a view. */
const found = new WeakMap<ClusterView, Promise<LocalMembers>>();

/** @throws only when the signal aborts */
export function findLocalMembers(
  { endpoints }: Pick<ClusterConfig, 'endpoints'>,
  view: ClusterView | undefined,
  signal: AbortSignal,
): Promise<LocalMembers> {
  const find = async (deadline: AbortSignal): Promise<LocalMembers> => {
    const instances = await shareInstances(deadline);
    const clusterIds = view === undefined || view.members.length === 0 ? [] : [hex(view.clusterId)];
    const matches = await matchInstances(instances, { clusterIds, members: view?.members, endpoints }, deadline);
    return { instances, members: matches.map(({ member, instance }) => ({ name: member ?? instance.label, instance })) };
  };
  const result =
    (view && found.get(view)) ??
    find(abortAfter(LOOKUP_TIMEOUT_MS, signal)).catch((): LocalMembers => {
      signal.throwIfAborted();
      return { instances: [], members: [] };
    });
  if (view !== undefined) found.set(view, result);
  return result;
}
