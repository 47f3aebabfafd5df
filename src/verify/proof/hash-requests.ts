/**
 * Requests HashKV from members, one at a time. HashKV blocks writes on the member, so two concurrent requests could
 * cost the cluster its quorum.
 */
import type { JobContext } from '../../context.ts';
import { asError, errorDetails } from '../../errors.ts';
import { fetchMemberHash, hashTimeoutMs } from '../../etcd/hashkv/member-hash.ts';
import type { ClusterAccess, MemberHash } from '../../etcd/types.ts';
import type { ProofPlan, Prover } from './policy.ts';

export interface HashResponse {
  readonly prover: Prover;
  readonly hash: MemberHash;
}

export interface HashFailure {
  readonly prover: Prover;
  /** `lagging`, or the code of the error. */
  readonly code: string;
  readonly message: string;
}

export interface HashRequestOptions {
  readonly access: ClusterAccess;
  /** The timeout for one response, in ms. */
  readonly timeoutMs: number;
  readonly context: Pick<JobContext, 'signal' | 'logger' | 'progress'>;
}

export interface HashResults {
  readonly responses: readonly HashResponse[];
  readonly failures: readonly HashFailure[];
  /** Query no further member: one may still be hashing, or all would reject the request for the same reason. */
  readonly stopped: boolean;
}

export const NO_HASH_RESULTS: HashResults = { responses: [], failures: [], stopped: false };

/** Every member would reject the request with these errors. */
const CLUSTER_WIDE_ERROR_CODES: ReadonlySet<string> = new Set([
  'revision-compacted',
  'permission-denied',
  'login-failed',
  'login-needs-quorum',
]);

/**
 * Queries members in plan order until one has responded. Members that are due are queried regardless.
 * @throws only when the signal aborts
 */
export async function requestHashesByPlan(
  plan: Extract<ProofPlan, { kind: 'ask' }>,
  revision: bigint,
  options: HashRequestOptions,
): Promise<HashResults> {
  let results = NO_HASH_RESULTS;
  for (const prover of plan.order) {
    if (results.stopped) break;
    if (results.responses.length > 0 && !plan.due.has(prover.label)) continue;
    results = mergeResults(results, await requestMemberHash(prover, revision, options));
  }
  return results;
}

export async function requestMemberHash(prover: Prover, revision: bigint, options: HashRequestOptions): Promise<HashResults> {
  const { signal, logger } = options.context;
  const { label, predictedMs, status } = prover;
  const timeoutMs = Math.min(options.timeoutMs, hashTimeoutMs(predictedMs));
  try {
    const hash = await fetchMemberHash(options.access, status, { label, revision, predictedMs, timeoutMs, step: 'prove' }, options.context);
    logger.info(
      { member: label, role: status.role, revision: String(revision), tookMs: Math.round(hash.tookMs), predictedMs },
      'a member computed its hash',
    );
    return { ...NO_HASH_RESULTS, responses: [{ prover, hash }] };
  } catch (error) {
    signal.throwIfAborted();
    const { code, message } = errorDetails(error);
    logger.warn({ member: label, code, error: asError(error) }, 'failed to get the hash of a member');
    const failure = { prover, code: code === 'revision-future' ? 'lagging' : code, message };
    return { responses: [], failures: [failure], stopped: code === 'timeout' || CLUSTER_WIDE_ERROR_CODES.has(code) };
  }
}

export function mergeResults(a: HashResults, b: HashResults): HashResults {
  return { responses: [...a.responses, ...b.responses], failures: [...a.failures, ...b.failures], stopped: a.stopped || b.stopped };
}
