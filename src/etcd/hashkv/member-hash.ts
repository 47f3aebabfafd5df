/**
 * Requests the hash of one member's data (HashKV). The member applies no writes until it has read all its data, and it
 * continues even if the caller aborts.
 */
import { poll, AGAIN } from '../../util/waiting.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../ids.ts';
import { withMember } from '../client/member-client.ts';
import type { ClusterAccess, MemberHash, MemberStatus } from '../types.ts';
import { REACH_HINT } from '../cluster/voters.ts';

/**
 * The cost for a member whose data is in memory. It first lists all keys, then reads the bytes. The measurements are in
 * docs/contributing/decisions/backups-and-proof.md.
 */
const MS_PER_THOUSAND_KEYS = 1.1;
const MS_PER_MEGABYTE = 0.5;
/** Reading from an ordinary disk takes 30 times as long. The factor is doubled, because a timeout does not end the write stall. */
const COLD_FACTOR = 60;
const MIN_HASH_TIMEOUT_MS = 10_000;
const PROGRESS_INTERVAL_MS = 10_000;
/** A follower normally applies committed entries almost immediately. */
const CATCH_UP_TIMEOUT_MS = 10_000;
const CATCH_UP_POLL_INTERVAL_MS = 100;

/** Predicts the write stall of a member that computes its hash, in milliseconds. */
export function predictHashStallMs(bytes: number, keyCount: number): number {
  return (bytes / 1e6) * MS_PER_MEGABYTE + (keyCount / 1e3) * MS_PER_THOUSAND_KEYS;
}

export function hashTimeoutMs(predictedMs: number): number {
  return Math.max(MIN_HASH_TIMEOUT_MS, predictedMs * COLD_FACTOR);
}

export function unidentifiedText(endpoint: string): string {
  return `${endpoint} is a proxy or load balancer, so HashKV could block writes on any member`;
}

type HashTarget = Pick<MemberStatus, 'endpoint' | 'clusterId' | 'memberId' | 'dbSizeInUse' | 'balanced'>;

export interface HashRequest {
  readonly label: string;
  /** 0n means the latest revision, whose hash is always computed. For other revisions a member may return a cached hash. */
  readonly revision: bigint;
  /** The default is derived from the database size. */
  readonly predictedMs?: number | undefined;
  /** The default is long enough for data on a slow disk. */
  readonly timeoutMs?: number | undefined;
  /** The step under which progress is reported. */
  readonly step?: 'hash' | 'prove';
}

/**
 * Waits if the member has not applied the revision yet.
 * @throws WardenError `refused` behind a load balancer, `unreachable` if a different member responds at the endpoint, `revision-compacted`,
 *   `revision-future` after 10 s, `permission-denied`, or any other call error
 */
export async function fetchMemberHash(
  access: ClusterAccess,
  { endpoint, clusterId, memberId, dbSizeInUse, balanced }: HashTarget,
  { label, revision, step = 'hash', ...limits }: HashRequest,
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
): Promise<MemberHash> {
  if (balanced === true) throw refused(unidentifiedText(endpoint), REACH_HINT);
  const predictedMs = limits.predictedMs ?? predictHashStallMs(dbSizeInUse, 0);
  const timeoutMs = limits.timeoutMs ?? hashTimeoutMs(predictedMs);
  const report = (message: string): void => progress({ step, message, subject: label });
  report(`${label} is hashing its data, which blocks writes on it for about ${formatDurationShort(Math.max(1, Math.round(predictedMs)))}`);
  // The daemon treats a job that reports no progress as stalled.
  const reports = setInterval(() => report(`${label} is still hashing its data`), PROGRESS_INTERVAL_MS);
  try {
    const hash = await withMember(access, endpoint, (client) =>
      retryUntilApplied(() => client.hashKv(revision, { timeoutMs, signal }), signal),
    );
    if (hash.clusterId === clusterId && hash.memberId === memberId) return hash;
    throw new WardenError('unreachable', `${endpoint} now leads to a different member, ${hex(hash.memberId)}`);
  } finally {
    clearInterval(reports);
  }
}

/** Polling is cheap: rejecting a future revision costs the member nothing. */
async function retryUntilApplied(request: () => Promise<MemberHash>, signal: AbortSignal): Promise<MemberHash> {
  return poll({ timeoutMs: CATCH_UP_TIMEOUT_MS, intervalMs: CATCH_UP_POLL_INTERVAL_MS, signal }, async ({ isOverdue }) => {
    try {
      return await request();
    } catch (error) {
      const lags = error instanceof WardenError && error.code === 'revision-future';
      if (!lags || isOverdue()) throw error;
    }
    return AGAIN;
  });
}
