/**
 * Reads the member list from a snapshot, because every snapshot contains it. A learner rejects MemberList, and a
 * grpc-proxy lists itself instead of the members, but both serve snapshots.
 */
import { asError } from '../../errors.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';
import { withMember } from '../client/member-client.ts';
import type { ClusterAccess, ListedMember, MemberStatus } from '../types.ts';

/** The list is cached because the daemon probes every minute, and a snapshot may have to be read almost to its end. */
const CACHE_TTL_MS = 10 * 60_000;

interface CacheEntry {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[] | Error;
  readonly untilMs: number;
}

const cache = new WeakMap<ClusterAccess, CacheEntry>();

/**
 * @param limits.retries whether the next call tries again after a timeout
 * @returns the members, or the error if the list cannot be read in time
 */
export async function fetchMemberListFromDatabase(
  access: ClusterAccess,
  { clusterId, endpoint }: Pick<MemberStatus, 'clusterId' | 'endpoint'>,
  { signal, timeoutMs, retries }: { readonly signal: AbortSignal | undefined; readonly timeoutMs: number; readonly retries: boolean },
): Promise<readonly ListedMember[] | Error> {
  const cached = cache.get(access);
  if (cached?.clusterId === clusterId && performance.now() < cached.untilMs) return cached.members;
  const { streamStoredList } = await import('./stored-members.ts');
  const timeoutSignal = abortAfter(timeoutMs, signal);
  try {
    const stored = await withMember(access, endpoint, (client) =>
      streamStoredList(client, { signal: timeoutSignal, maxRate: 0, onProgress: () => {} }),
    );
    const members = stored.members.map(({ isLearner: learner, ...member }) => ({ ...member, learner }));
    cache.set(access, { clusterId, members, untilMs: performance.now() + CACHE_TTL_MS });
    return members;
  } catch (error) {
    if (isTimeUp(timeoutSignal) && !retries)
      cache.set(access, { clusterId, members: asError(error), untilMs: performance.now() + CACHE_TTL_MS });
    return asError(error);
  }
}
