/** Chooses the endpoints of the configuration. With only the local member, no command would reach the cluster while that member is down. */
import { isDeepStrictEqual } from 'node:util';
import { stringify } from 'yaml';
import { refused } from '../errors.ts';
import { labelOf } from '../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../etcd/types.ts';

export interface EndpointChoice {
  readonly endpoints: readonly string[];
  /** Set if the endpoints of an earlier run are kept, and lack a voter that responds. */
  readonly warning?: string;
}

/**
 * @param earlier the endpoints in the file of an earlier run. They are kept if that run could have been given the same
 * @throws WardenError `refused` if the file has an endpoint that was not given, and is no member's
 */
export function chooseEndpoints(given: readonly string[], view: ClusterView, earlier: readonly string[] = []): EndpointChoice {
  const { members } = view;
  const voters = members.flatMap((member) =>
    member.status === undefined || member.learner ? [] : [{ label: labelOf(member), endpoint: member.status.endpoint }],
  );
  const responding = voters.map(({ endpoint }) => endpoint);
  const isRepeated = isDeepStrictEqual(joinEndpoints(given, earlier), earlier);
  if (!isRepeated) return { endpoints: joinEndpoints(given, responding) };

  const dropped = earlier.filter((endpoint) => !given.includes(endpoint) && !mayBeMember(endpoint, view));
  const remedy = remedyOf(joinEndpoints(given, [...earlier.filter((endpoint) => !dropped.includes(endpoint)), ...responding]));
  // The service sends its credentials to every endpoint.
  if (dropped.length > 0)
    throw refused(
      `init overwrites nothing, and the configuration has endpoints that this command does not name, and no member uses: ${dropped.join(', ')}`,
      remedy,
    );
  const lacking = voters.filter(({ endpoint }) => !earlier.includes(endpoint)).map(({ label }) => label);
  if (lacking.length === 0) return { endpoints: earlier };
  return { endpoints: earlier, warning: `init keeps the configuration, whose endpoints lack ${lacking.join(', ')}: ${remedy}` };
}

function mayBeMember(address: string, { members, listed }: ClusterView): boolean {
  if (listed === undefined) return true;
  return members.some(({ endpoint, askedAt, status, clientUrls }) =>
    [endpoint, askedAt, status?.endpoint, ...clientUrls].includes(address),
  );
}

/** The next run accepts the line only in the form that `init` writes. */
function remedyOf(endpoints: readonly string[]): string {
  const list = stringify(endpoints, { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 }).trim();
  return `change the line to \`endpoints: ${list}\`, and reload the service`;
}

function joinEndpoints(given: readonly string[], others: readonly string[]): string[] {
  return [...new Set([...given, ...others.toSorted()])];
}
