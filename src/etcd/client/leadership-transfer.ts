/** Transfers leadership and waits until the members agree on the new leader. */
import { asError } from '../../errors.ts';
import { poll, AGAIN } from '../../util/waiting.ts';
import { interruption } from './call-errors.ts';

export interface LeadershipTransfer<View> {
  /**
   * Sends MoveLeader. Regardless of the response, only the members show who leads, because another process may also
   * have transferred leadership.
   */
  readonly request: () => Promise<unknown>;
  readonly probe: () => Promise<View>;
  /** Returns why the transfer is not complete, or undefined if it is. */
  readonly pendingReason: (view: View) => string | undefined;
  readonly timeoutMs: number;
  readonly pollMs: number;
  readonly signal: AbortSignal;
}

/**
 * @returns the cluster view with the new leader, or the reason why the transfer did not complete in time
 * @throws WardenError `interrupted`
 */
export async function transferLeadership<View>(
  task: LeadershipTransfer<View>,
): Promise<{ readonly view: View } | { readonly reason: string }> {
  const { signal, timeoutMs, pollMs } = task;
  const failure = await task.request().then(() => undefined, asError);
  const abortError = (): Error => interruption(signal, 'the leadership transfer');
  return poll({ timeoutMs, intervalMs: pollMs, signal, abortError }, async ({ isOverdue }) => {
    // A probe can fail during an election.
    const view = await task.probe().catch(() => undefined);
    if (signal.aborted) throw abortError();
    const reason = view === undefined ? 'the members do not respond' : task.pendingReason(view);
    if (view !== undefined && reason === undefined) return { view };
    if (isOverdue()) return { reason: `after ${timeoutMs / 1000} s ${reason}${failure === undefined ? '' : ` (${failure.message})`}` };
    return AGAIN;
  });
}
