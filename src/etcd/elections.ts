/**
 * Retries idempotent calls within their deadline during a raft election. An election takes a second or two, during
 * which etcd immediately rejects every request that goes through raft.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { upstreamMessage } from './error-causes.ts';

/**
 * These texts come from raft.go (ErrProposalDropped: no leader, or a leadership transfer; no release maps it, so it
 * arrives as UNKNOWN) and api/v3rpc/rpctypes/error.go. They are the same from 3.4 to 3.7. A member returns `too many
 * requests` when it has received far more entries than it has applied.
 */
const REFUSED_FOR_NOW =
  /raft proposal dropped|etcdserver: (no leader|leader changed|not capable|too many requests|request timed out, possibly due to previous leader failure)/;
const PAUSE_MS = 100;

export function refusedForNow(error: unknown): boolean {
  return REFUSED_FOR_NOW.test(upstreamMessage(error));
}

export interface Patience {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Use only for reads and other idempotent calls.
 * @param ask receives the remaining milliseconds
 * @throws the error of the last attempt, or the last rejection if the deadline has passed
 */
export async function throughElections<T>({ timeoutMs, signal }: Patience, ask: (leftMs: number) => Promise<T>): Promise<T> {
  const end = performance.now() + timeoutMs;
  let leftMs = timeoutMs;
  let refusal: unknown;
  for (;;) {
    try {
      return await ask(leftMs);
    } catch (error) {
      const refused = refusedForNow(error);
      leftMs = Math.floor(end - performance.now() - PAUSE_MS);
      // The earlier rejection is more informative than the timeout of a last attempt that had too little time.
      if (!refused && leftMs <= 0 && signal?.aborted !== true) throw refusal ?? error;
      if (!refused || leftMs <= 0 || signal?.aborted === true) throw error;
      refusal = error;
    }
    await sleep(PAUSE_MS, undefined, { signal }).catch(() => undefined);
  }
}
