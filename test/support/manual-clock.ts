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
