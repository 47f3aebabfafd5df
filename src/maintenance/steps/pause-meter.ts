/**
 * Measures how long a member serves no requests during its defragmentation. The duration of the call does not show
 * that: with the NonBlockingDefrag feature gate (etcd #22425), a member copies its database in the background and pauses
 * only at the end.
 */
import { wait } from '../../util/waiting.ts';
import { type StepClient } from './step-context.ts';

/** A pause is overestimated by at most this interval and one round trip. */
const READ_INTERVAL_MS = 25;

export interface PauseMeter {
  /** Discards what was measured so far. */
  restart(): void;
  /** The longest time between two responses of the member, including the time since the last one. */
  longestMs(): number;
}

/** Sends one linearizable read after another until the signal aborts. */
export function startPauseMeter(client: Pick<StepClient, 'linearizableRead'>, signal: AbortSignal): PauseMeter {
  let respondedAt = performance.now();
  let longest = 0;
  const longestMs = (): number => Math.max(longest, performance.now() - respondedAt);
  const onResponse = (): void => {
    longest = longestMs();
    respondedAt = performance.now();
  };
  void (async (): Promise<void> => {
    while (!signal.aborted) {
      // A failed read is part of the pause.
      await client.linearizableRead(signal).then(onResponse, () => undefined);
      await wait(READ_INTERVAL_MS, signal).catch(() => undefined);
    }
  })();
  return {
    restart() {
      longest = 0;
      respondedAt = performance.now();
    },
    longestMs,
  };
}
