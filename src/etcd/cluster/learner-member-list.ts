/**
 * Reads the member list when only a learner is reachable. A learner rejects MemberList but serves snapshots, and every
 * snapshot contains the list.
 */
import { asError } from '../../errors.ts';
import { withMember } from '../client/member-client.ts';
import type { ClusterAccess, ListedMember, MemberStatus } from '../types.ts';

/** The list is cached because the daemon probes every minute, and a snapshot may have to be read almost to its end. */
const CACHE_TTL_MS = 10 * 60_000;
const READ_TIMEOUT_MS = 15_000;

interface CacheEntry {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
  readonly untilMs: number;
}

const cache = new WeakMap<ClusterAccess, CacheEntry>();

/** @returns the members, or the error if the list cannot be read in time */
export async function fetchMemberListFromLearner(
  access: ClusterAccess,
  { clusterId, endpoint }: Pick<MemberStatus, 'clusterId' | 'endpoint'>,
  signal: AbortSignal | undefined,
): Promise<readonly ListedMember[] | Error> {
  const cached = cache.get(access);
  if (cached?.clusterId === clusterId && performance.now() < cached.untilMs) return cached.members;
  const { streamStoredList } = await import('./stored-members.ts');
  const timeoutSignal = AbortSignal.any([AbortSignal.timeout(READ_TIMEOUT_MS), ...(signal === undefined ? [] : [signal])]);
  try {
    const stored = await withMember(access, endpoint, (client) =>
      streamStoredList(client, { signal: timeoutSignal, maxRate: 0, onProgress: () => {} }),
    );
    const members = stored.members.map(({ isLearner: learner, ...member }) => ({ ...member, learner }));
    cache.set(access, { clusterId, members, untilMs: performance.now() + CACHE_TTL_MS });
    return members;
  } catch (error) {
    return asError(error);
  }
}
