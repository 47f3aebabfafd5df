import { setTimeout as delay } from 'node:timers/promises';
import { onTestFinished, vi } from 'vitest';

/**
 * Stops `performance.now()` at 0 until the test ends, so that a busy host cannot use up a short deadline. Timers keep
 * running. The clock belongs to the process, so the test must not be concurrent.
 * @param msPerRead lets time pass with each reading, for code that waits in a loop
 */
export function manualClock({ msPerRead = 0 } = {}): { advance(ms: number): void } {
  let nowMs = 0;
  const now = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += msPerRead));
  onTestFinished(() => now.mockRestore());
  return { advance: (ms) => void (nowMs += ms) };
}

/** Whether the work ends only after a timer that starts before it. A busy host delays both, and cannot change their order. */
export async function outlastsTimer(ms: number, work: () => Promise<unknown>): Promise<boolean> {
  const timer = delay(ms, true);
  const done = work();
  const [hasOutlasted] = await Promise.all([Promise.race([timer, done.then(() => false)]), done]);
  return hasOutlasted;
}
