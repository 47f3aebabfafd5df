/** Finds the members of a cluster that run on this host. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { listRunningInstances } from '../../platform/instances/list.ts';
import { matchInstances } from '../../platform/instances/match.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { withTimeout } from '../../util/timeouts.ts';

const SEARCH_TIMEOUT_MS = 10_000;

/** Returns how each of them was started, by member ID. Reads a file for every process. Never rejects. */
export async function findLocalMembers(view: ClusterView, endpoints: readonly string[], signal: AbortSignal): Promise<Map<bigint, Launch>> {
  const wanted = { clusterIds: [hex(view.clusterId)], members: view.members, endpoints };
  const matches = await withTimeout(SEARCH_TIMEOUT_MS, signal, async (inner) =>
    matchInstances(await listRunningInstances(inner), wanted, inner),
  ).catch(() => []);
  const launches = new Map<bigint, Launch>();
  for (const member of view.members) {
    const [match, ...others] = matches.filter(({ member: name, isForeign }) => name === labelOf(member) && !isForeign);
    if (match !== undefined && others.length === 0) launches.set(member.id, match.instance.effective);
  }
  return launches;
}
