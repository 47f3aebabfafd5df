/** Selects the cluster to use when the configured endpoints belong to several. */
import { WardenError } from '../../errors.ts';
import { EndpointsError, isCutOff } from '../error-causes.ts';
import { hex } from '../ids.ts';
import type { Role } from '../types.ts';
import { clusterText } from '../../util/names.ts';

export interface Identity {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

export interface ReportedIdentity extends Identity {
  readonly role: Role;
  /** 0n if the member has no leader. */
  readonly leader: bigint;
}

/** Counts a member once, even if several of its addresses are configured. */
export function distinctMembers<T extends Identity>(identities: readonly T[]): T[] {
  return [...new Map(identities.map((identity) => [`${identity.clusterId}/${identity.memberId}`, identity])).values()];
}

export function majorityClusterOf(identities: readonly Identity[]): bigint | undefined {
  const members = distinctMembers(identities);
  const byCluster = Map.groupBy(members, ({ clusterId }) => clusterId);
  return [...byCluster].find(([, same]) => same.length * 2 > members.length)?.[0];
}

export const OTHER_CLUSTER_HINT = 'specify the endpoints of only one cluster, with --endpoints or with `endpoints` in the configuration';
/** An operator who only drops one of the endpoints may keep the empty cluster. */
const TIE_HINT = `${OTHER_CLUSTER_HINT}. If these hosts should be one cluster, a member may have started without its data: list the correct endpoints of all members, and see "Two clusters run" in docs/guides/troubleshooting.md`;

/**
 * Selects the cluster that a majority of the responding members belong to. Without a majority, selects the only cluster
 * that has quorum. That makes all processes agree on one lock, but does not show which cluster has the real data:
 * src/backup/succession/assess.ts decides that, before anything stops or replaces a member.
 * @param hasQuorum whether a member serves a linearizable read
 * @throws WardenError `cluster-ids-disagree`
 */
export async function selectCluster<T extends Identity>(
  name: string,
  identities: readonly T[],
  hasQuorum: (identity: T) => Promise<boolean>,
): Promise<bigint> {
  const majorityId = majorityClusterOf(identities);
  if (majorityId !== undefined) return majorityId;
  const members = distinctMembers(identities);
  const working = await Promise.all(members.map(async (one) => ((await hasQuorum(one)) ? [one.clusterId] : [])));
  const [only, another] = new Set(working.flat());
  if (only !== undefined && another === undefined) return only;
  const details = members.map((one) => `${one.endpoint} belongs to ${hex(one.clusterId)}`);
  throw new WardenError(
    'cluster-ids-disagree',
    `the endpoints of ${name} belong to different clusters and none has a majority: ${details.join(', ')}`,
    { hint: TIE_HINT },
  );
}

/** Error codes, most informative first: `connection refused` adds nothing to `permission denied`. */
const CODE_PRIORITY = ['permission-denied', 'login-failed', 'login-needs-quorum', 'config-invalid', 'tls-failed', 'timeout', 'unreachable'];

function unreachableHint(errors: readonly WardenError[]): string {
  return isCutOff(errors)
    ? 'check the addresses in --endpoints or `endpoints`, DNS, routes and firewalls, and that the hosts are up; etcd itself may be healthy'
    : 'start etcd; it serves clients once a majority of the members are running. If it runs, check that --endpoints or `endpoints` lists client addresses (port 2379), not peer addresses';
}

/** Combines the failures of all endpoints into one error, with the code of the most informative failure. */
export function combineEndpointErrors(name: string, failures: readonly Error[]): WardenError {
  const errors = failures.filter((error) => error instanceof WardenError);
  const rank = ({ code }: WardenError): number => (CODE_PRIORITY.includes(code) ? CODE_PRIORITY.indexOf(code) : CODE_PRIORITY.length);
  const primary = errors.toSorted((a, b) => rank(a) - rank(b))[0];
  if (primary === undefined) return new WardenError('unreachable', `no endpoint of ${name} responds`);
  // An authentication failure has the same message at every endpoint.
  const messages = [...new Set(errors.map((error) => error.message))];
  const hint = primary.code === 'unreachable' ? unreachableHint(errors) : undefined;
  return new EndpointsError(primary.code, `cannot query any member of ${clusterText(name)}: ${messages.join('; ')}`, errors, {
    hint: primary.hint ?? hint,
    cause: primary,
  });
}
