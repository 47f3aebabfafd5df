import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { interruption } from '../etcd/client/call-errors.ts';
import { withTimeout } from './timeouts.ts';

/** Resolves with the abort reason. */
function reasonOf(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(signal.reason);
    else signal.addEventListener('abort', () => resolve(signal.reason), { once: true });
  });
}

test('the signal aborts after the timeout, which is classified like AbortSignal.timeout', async () => {
  const timedOut = await withTimeout(1, undefined, async (timeoutSignal) => {
    await reasonOf(timeoutSignal);
    return interruption(timeoutSignal, 'a call');
  });
  expect(timedOut).toMatchObject({ code: 'timeout', message: 'a call timed out' });
});

test("the signal aborts with the caller's signal and its reason, even if that has already aborted", async () => {
  const caller = new AbortController();
  const reason = new Error('stopped');
  const during = withTimeout(60_000, caller.signal, (timeoutSignal) => {
    caller.abort(reason);
    return reasonOf(timeoutSignal);
  });
  expect(await during).toBe(reason);
  expect(await withTimeout(60_000, caller.signal, reasonOf)).toBe(reason);
});

test('the result or error of the work is passed on, and no abort listener remains', async () => {
  const { signal } = new AbortController();
  expect(await withTimeout(60_000, signal, () => Promise.resolve(getEventListeners(signal, 'abort').length))).toBe(1);
  await expect(withTimeout(60_000, signal, () => Promise.reject(new Error('no')))).rejects.toThrow('no');
  expect(getEventListeners(signal, 'abort')).toHaveLength(0);
});
