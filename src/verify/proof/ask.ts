/**
 * Requests HashKV from members, one at a time. HashKV blocks writes on the member, so two concurrent requests could
 * cost the cluster its quorum.
 */
import type { JobContext } from '../../context.ts';
import { asError, errorDetails } from '../../errors.ts';
import { askHash, hashLimitMs } from '../../etcd/member-hash.ts';
import type { ClusterAccess, MemberHash } from '../../etcd/types.ts';
import type { ProofPlan, Prover } from './policy.ts';

export interface Answer {
  readonly prover: Prover;
  readonly hash: MemberHash;
}

export interface AskFailure {
  readonly prover: Prover;
  /** `lagging`, or the code of the error. */
  readonly code: string;
  readonly message: string;
}

export interface AskOptions {
  readonly access: ClusterAccess;
  /** The timeout for one response, in ms. */
  readonly timeoutMs: number;
  readonly context: Pick<JobContext, 'signal' | 'logger' | 'progress'>;
}

export interface Asked {
  readonly answers: readonly Answer[];
  readonly failures: readonly AskFailure[];
  /** Query no further member: one may still be hashing, or all would reject the request for the same reason. */
  readonly ended: boolean;
}

export const NOT_ASKED: Asked = { answers: [], failures: [], ended: false };

/** Every member would reject the request with these errors. */
const SAME_EVERYWHERE: ReadonlySet<string> = new Set(['revision-compacted', 'permission-denied', 'login-failed', 'login-needs-quorum']);

/**
 * Queries members in plan order until one has responded. Members that are due are queried regardless.
 * @throws only when the signal aborts
 */
export async function askByPlan(plan: Extract<ProofPlan, { kind: 'ask' }>, revision: bigint, options: AskOptions): Promise<Asked> {
  let asked = NOT_ASKED;
  for (const prover of plan.order) {
    if (asked.ended) break;
    if (asked.answers.length > 0 && !plan.due.has(prover.label)) continue;
    asked = joined(asked, await askOne(prover, revision, options));
  }
  return asked;
}

export async function askOne(prover: Prover, revision: bigint, options: AskOptions): Promise<Asked> {
  const { signal, logger } = options.context;
  const { label, predictedMs, status } = prover;
  const timeoutMs = Math.min(options.timeoutMs, hashLimitMs(predictedMs));
  try {
    const hash = await askHash(options.access, status, { label, revision, predictedMs, timeoutMs, step: 'prove' }, options.context);
    logger.info(
      { member: label, role: status.role, revision: String(revision), tookMs: Math.round(hash.tookMs), predictedMs },
      'a member computed its hash',
    );
    return { ...NOT_ASKED, answers: [{ prover, hash }] };
  } catch (error) {
    signal.throwIfAborted();
    const { code, message } = errorDetails(error);
    logger.warn({ member: label, code, err: asError(error) }, 'failed to get the hash of a member');
    const failure = { prover, code: code === 'revision-future' ? 'lagging' : code, message };
    return { answers: [], failures: [failure], ended: code === 'timeout' || SAME_EVERYWHERE.has(code) };
  }
}

export function joined(a: Asked, b: Asked): Asked {
  return { answers: [...a.answers, ...b.answers], failures: [...a.failures, ...b.failures], ended: a.ended || b.ended };
}
