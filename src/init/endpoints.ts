/** Chooses the endpoints of the configuration. With only the local member, no command would reach the cluster while that member is down. */
import { isDeepStrictEqual } from 'node:util';
import { stringify } from 'yaml';
import { labelOf } from '../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../etcd/types.ts';

export interface EndpointChoice {
  readonly endpoints: readonly string[];
  /** Set if the endpoints of an earlier run are kept, and lack a voter that responds. */
  readonly warning?: string;
}

/** @param earlier the endpoints in the file of an earlier run. They are kept if that run could have been given the same */
export function chooseEndpoints(
  given: readonly string[],
  members: ClusterView['members'],
  earlier: readonly string[] = [],
): EndpointChoice {
  const voters = members.flatMap((member) =>
    member.status === undefined || member.learner ? [] : [{ label: labelOf(member), endpoint: member.status.endpoint }],
  );
  const responding = voters.map(({ endpoint }) => endpoint);
  const isRepeated = isDeepStrictEqual(joinEndpoints(given, earlier), earlier);
  if (!isRepeated) return { endpoints: joinEndpoints(given, responding) };

  const lacking = voters.filter(({ endpoint }) => !earlier.includes(endpoint)).map(({ label }) => label);
  if (lacking.length === 0) return { endpoints: earlier };
  // The next run accepts the line only in the form that `init` writes.
  const complete = joinEndpoints(given, [...earlier, ...responding]);
  const list = stringify(complete, { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 }).trim();
  const remedy = `change the line to \`endpoints: ${list}\`, and reload the service`;
  return { endpoints: earlier, warning: `init keeps the configuration, whose endpoints lack ${lacking.join(', ')}: ${remedy}` };
}

function joinEndpoints(given: readonly string[], others: readonly string[]): string[] {
  return [...new Set([...given, ...others.toSorted()])];
}
