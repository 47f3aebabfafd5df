/** Which cluster counts when the endpoints of a configuration belong to several. */
import { WardenError } from '../errors.ts';
import { EndpointsError } from './error-causes.ts';
import { hex } from './ids.ts';
import type { Role } from './types.ts';

export interface Identity {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

export interface Claim extends Identity {
  readonly role: Role;
  /** 0n when the member knows none. */
  readonly leader: bigint;
}

/** Counts a member once, even if several of its addresses are configured. */
export function distinct<T extends Identity>(answers: readonly T[]): T[] {
  return [...new Map(answers.map((answer) => [`${answer.clusterId}/${answer.memberId}`, answer])).values()];
}

export function majorityOf(answers: readonly Identity[]): bigint | undefined {
  const members = distinct(answers);
  const byCluster = Map.groupBy(members, ({ clusterId }) => clusterId);
  return [...byCluster].find(([, same]) => same.length * 2 > members.length)?.[0];
}

export const OTHER_CLUSTER_HINT = 'name only the endpoints of one cluster, with --endpoints or with `endpoints` in the configuration';

/**
 * The cluster of most members that answer. Without a majority, the only cluster that has a quorum.
 * @param agrees whether a member answers a linearizable read
 * @throws WardenError `cluster-ids-disagree`
 */
export async function clusterThatCounts<T extends Identity>(
  name: string,
  answers: readonly T[],
  agrees: (answer: T) => Promise<boolean>,
): Promise<bigint> {
  const most = majorityOf(answers);
  if (most !== undefined) return most;
  const members = distinct(answers);
  const working = await Promise.all(members.map(async (one) => ((await agrees(one)) ? [one.clusterId] : [])));
  const [only, another] = new Set(working.flat());
  if (only !== undefined && another === undefined) return only;
  const who = members.map((one) => `${one.endpoint} of ${hex(one.clusterId)}`);
  throw new WardenError(
    'cluster-ids-disagree',
    `the endpoints of ${name} belong to different clusters and none has a majority: ${who.join(', ')}`,
    { hint: OTHER_CLUSTER_HINT },
  );
}

/** The most telling first: `connection refused` says nothing beside `permission denied`. */
const TELLING = ['permission-denied', 'login-failed', 'login-needs-quorum', 'config-invalid', 'tls-failed', 'timeout', 'unreachable'];

/** One error for all endpoints, with the code of the most telling failure. */
export function explainSilence(name: string, failures: readonly Error[]): WardenError {
  const errors = failures.filter((error) => error instanceof WardenError);
  const rank = ({ code }: WardenError): number => (TELLING.includes(code) ? TELLING.indexOf(code) : TELLING.length);
  const telling = errors.toSorted((a, b) => rank(a) - rank(b))[0];
  if (telling === undefined) return new WardenError('unreachable', `no endpoint of ${name} answers`);
  // A refused login has the same message at every endpoint.
  const messages = [...new Set(errors.map((error) => error.message))];
  const hint =
    telling.code === 'unreachable'
      ? 'check that etcd runs, and that --endpoints or `endpoints` in the configuration name client addresses (port 2379), not peer addresses; after a restart, etcd answers clients only once a majority of the members runs'
      : undefined;
  return new EndpointsError(telling.code, `cannot ask any member of ${name}: ${messages.join('; ')}`, errors, {
    hint: telling.hint ?? hint,
    cause: telling,
  });
}
