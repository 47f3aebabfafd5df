/**
 * An election passes within a second or two. Meanwhile etcd refuses at once everything that goes
 * through raft. Calls that may be repeated are repeated here within their deadline.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { upstreamMessage } from './error-causes.ts';

/**
 * From raft.go (ErrProposalDropped: no leader, or a leadership transfer; no release maps it, so it
 * comes as UNKNOWN) and api/v3rpc/rpctypes/error.go; the same from 3.4 to 3.7. A member answers
 * `too many requests` when it has received far more than it has applied.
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
 * Use it only for reads, and for calls whose repetition changes nothing.
 * @param ask gets the milliseconds left
 * @throws the error of the last try, or the last refusal when the time is over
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
      // The refusal says more than "the deadline was too short" of a last, hurried try.
      if (!refused && leftMs <= 0 && signal?.aborted !== true) throw refusal ?? error;
      if (!refused || leftMs <= 0 || signal?.aborted === true) throw error;
      refusal = error;
    }
    await sleep(PAUSE_MS, undefined, { signal }).catch(() => undefined);
  }
}
