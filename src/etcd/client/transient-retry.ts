/**
 * Retries idempotent calls within their deadline during a raft election. An election takes a second or two, during
 * which etcd immediately rejects every request that goes through raft.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { upstreamMessage } from '../error-causes.ts';

/**
 * These texts come from raft.go (ErrProposalDropped: no leader, or a leadership transfer; no release maps it, so it
 * arrives as UNKNOWN) and api/v3rpc/rpctypes/error.go. They are the same from 3.4 to 3.7. A member returns `too many
 * requests` when it has received far more entries than it has applied.
 */
const TRANSIENT_REJECTION =
  /raft proposal dropped|etcdserver: (no leader|leader changed|not capable|too many requests|request timed out, possibly due to previous leader failure)/;
const RETRY_DELAY_MS = 100;

export function isTransientRejection(error: unknown): boolean {
  return TRANSIENT_REJECTION.test(upstreamMessage(error));
}

export interface RetryLimits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Use only for reads and other idempotent calls.
 * @param attempt receives the remaining milliseconds
 * @throws the error of the last attempt, or the last rejection if the deadline has passed
 */
export async function retryDuringElection<T>({ timeoutMs, signal }: RetryLimits, attempt: (leftMs: number) => Promise<T>): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let leftMs = timeoutMs;
  let rejection: unknown;
  for (;;) {
    try {
      return await attempt(leftMs);
    } catch (error) {
      const rejected = isTransientRejection(error);
      leftMs = Math.floor(deadline - performance.now() - RETRY_DELAY_MS);
      // The earlier rejection is more informative than the timeout of a last attempt that had too little time.
      if (!rejected && leftMs <= 0 && signal?.aborted !== true) throw rejection ?? error;
      if (!rejected || leftMs <= 0 || signal?.aborted === true) throw error;
      rejection = error;
    }
    await sleep(RETRY_DELAY_MS, undefined, { signal }).catch(() => undefined);
  }
}
