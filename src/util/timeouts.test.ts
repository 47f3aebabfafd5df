import { getEventListeners } from 'node:events';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { interruption } from '../etcd/client/call-errors.ts';
import { abortAfter, isTimeUp, raceTimeout, withTimeout } from './timeouts.ts';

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

test('a race ends at the timeout, even if the work ignores its signal', async () => {
  await expect(raceTimeout(1, undefined, () => new Promise(() => {}))).rejects.toMatchObject({ name: 'TimeoutError' });
  expect(await raceTimeout(60_000, undefined, () => Promise.resolve('done'))).toBe('done');
});

test("a race throws the caller's reason instead of the error of the work, and starts no work after an abort", async () => {
  const caller = new AbortController();
  let starts = 0;
  const work = (signal: AbortSignal): Promise<never> => {
    starts++;
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(new Error('request aborted'))));
  };
  const racing = raceTimeout(60_000, caller.signal, work);
  caller.abort(new Error('stopped'));
  await expect(racing).rejects.toThrow('stopped');
  await expect(raceTimeout(60_000, caller.signal, work)).rejects.toThrow('stopped');
  expect(starts).toBe(1);
});

test('a limited signal tells its own timeout from that of an outer signal', async () => {
  const outer = abortAfter(1);
  const inner = abortAfter(60_000, undefined, outer);
  expect(await reasonOf(inner)).toBe(outer.reason);
  expect([isTimeUp(outer), isTimeUp(inner)]).toEqual([true, false]);
});

test.each([31, 365])('a timeout of %i days, which no timer can hold, does not pass at once', async (days) => {
  const timeoutMs = days * 86_400_000;
  const isAbortedSoon = (signal: AbortSignal): Promise<boolean> => sleep(20).then(() => signal.aborted);
  expect(await isAbortedSoon(abortAfter(timeoutMs))).toBe(false);
  expect(await withTimeout(timeoutMs, undefined, isAbortedSoon)).toBe(false);
});

test('a limited signal still times out after a garbage collection', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const limited = abortAfter(50, new AbortController().signal);
  await setImmediate();
  collectGarbage();
  expect(await reasonOf(limited)).toMatchObject({ name: 'TimeoutError' });
});
