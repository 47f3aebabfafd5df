/**
 * Reads the member list when only a learner is reachable. A learner rejects MemberList but serves snapshots, and every
 * snapshot contains the list.
 */
import { asError } from '../errors.ts';
import { withMember } from './member.ts';
import type { ClusterAccess, ListedMember, MemberStatus } from './types.ts';

/** The list is cached because the daemon probes every minute, and a snapshot may have to be read almost to its end. */
const KEPT_MS = 10 * 60_000;
const LONGEST_MS = 15_000;

interface Kept {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
  readonly untilMs: number;
}

const kept = new WeakMap<ClusterAccess, Kept>();

/** @returns the members, or the error if the list cannot be read in time */
export async function listOfLearner(
  access: ClusterAccess,
  { clusterId, endpoint }: Pick<MemberStatus, 'clusterId' | 'endpoint'>,
  signal: AbortSignal | undefined,
): Promise<readonly ListedMember[] | Error> {
  const known = kept.get(access);
  if (known?.clusterId === clusterId && performance.now() < known.untilMs) return known.members;
  const { streamStoredList } = await import('./stored-members.ts');
  const limit = AbortSignal.any([AbortSignal.timeout(LONGEST_MS), ...(signal === undefined ? [] : [signal])]);
  try {
    const stored = await withMember(access, endpoint, (client) =>
      streamStoredList(client, { signal: limit, maxRate: 0, onProgress: () => {} }),
    );
    const members = stored.members.map(({ isLearner: learner, ...member }) => ({ ...member, learner }));
    kept.set(access, { clusterId, members, untilMs: performance.now() + KEPT_MS });
    return members;
  } catch (error) {
    return asError(error);
  }
}
