import { expect, onTestFinished, test, vi } from 'vitest';
import { AGAIN, poll } from './waiting.ts';

const OPTIONS = { timeoutMs: 60_000, intervalMs: 1, signal: new AbortController().signal };

test.each([undefined, false, 'found'])('the check repeats until it returns a result, such as %s', async (result) => {
  const pausedAfter: number[] = [];
  const polling = poll({ ...OPTIONS, intervalMs: ({ attempt }) => pausedAfter.push(attempt) }, async ({ attempt }) =>
    attempt < 3 ? AGAIN : result,
  );
  expect(await polling).toBe(result);
  expect(pausedAfter).toEqual([1, 2]);
});

test('the check runs once even if there is no time', async () => {
  expect(await poll({ ...OPTIONS, timeoutMs: 0 }, async ({ isOverdue }) => isOverdue())).toBe(true);
});

test('the time that the checks take counts, and their error ends the polling', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const polling = poll(OPTIONS, async ({ isOverdue, elapsedMs }) => {
    vi.advanceTimersByTime(25_000);
    if (isOverdue()) throw new Error(`gave up after ${elapsedMs()} ms`);
    return AGAIN;
  });
  await expect(polling).rejects.toThrow('gave up after 75000 ms');
});

test("an abort ends the pause with the signal's reason, or with the caller's error", async () => {
  const options = { ...OPTIONS, intervalMs: 60_000, signal: AbortSignal.abort(new Error('stopped')) };
  await expect(poll(options, async () => AGAIN)).rejects.toThrow('stopped');
  await expect(poll({ ...options, abortError: () => new Error('left halfway') }, async () => AGAIN)).rejects.toThrow('left halfway');
});
