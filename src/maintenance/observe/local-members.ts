/** Finds the members of a cluster that run on this host. */
import { nameText } from '../../util/names.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { isAnyOnThisHost, matchInstances } from '../../platform/instances/match.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { observeInstances } from '../../platform/record/observe.ts';
import { withTimeout } from '../../util/timeouts.ts';

const SEARCH_TIMEOUT_MS = 10_000;

export interface LocalMembers {
  /** How each of them was started, by member ID. */
  readonly launches: ReadonlyMap<bigint, Launch>;
  /** The labels of the instances that may be members, but whose settings this user cannot read. */
  readonly unidentified: readonly string[];
}

/** Reads a file for every process. Never rejects. */
export function findLocalMembers(view: ClusterView, endpoints: readonly string[], signal: AbortSignal): Promise<LocalMembers> {
  const none: LocalMembers = { launches: new Map(), unidentified: [] };
  return withTimeout(SEARCH_TIMEOUT_MS, signal, (inner) => searchHost(view, endpoints, inner)).catch(() => none);
}

async function searchHost(view: ClusterView, endpoints: readonly string[], signal: AbortSignal): Promise<LocalMembers> {
  const instances = await observeInstances(signal);
  const matches = await matchInstances(instances, { clusterIds: [hex(view.clusterId)], members: view.members, endpoints }, signal);
  const launches = new Map<bigint, Launch>();
  for (const member of view.members) {
    const [match, ...others] = matches.filter(
      ({ member: name, isForeign }) => name !== undefined && nameText(name) === labelOf(member) && !isForeign,
    );
    if (match !== undefined && others.length === 0) launches.set(member.id, match.instance.effective);
  }
  const unidentified = instances.filter(({ effective }) => lacksIdentity(effective)).map(({ label }) => label);
  const otherUrls = view.members.filter(({ id }) => !launches.has(id)).flatMap(({ clientUrls }) => clientUrls);
  const mayBeMembers = unidentified.length > 0 && (await isAnyOnThisHost(otherUrls, signal));
  return { launches, unidentified: mayBeMembers ? unidentified : [] };
}

function lacksIdentity({ complete, name, peerUrls, clientUrls }: Launch): boolean {
  return !complete && (name === undefined || peerUrls.length + clientUrls.length === 0);
}
