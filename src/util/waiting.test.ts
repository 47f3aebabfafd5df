import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { orAbort } from './waiting.ts';

const reason = new Error('stopped');

test('an abort ends the wait for work that hangs', async () => {
  const stop = new AbortController();
  const waiting = orAbort(new Promise(() => {}), stop.signal);
  stop.abort(reason);
  await expect(waiting).rejects.toBe(reason);
});

test('an earlier abort wins over a result', async () => {
  await expect(orAbort(1, AbortSignal.abort(reason))).rejects.toBe(reason);
});

test('work that fails after an earlier abort causes no unhandled rejection', async () => {
  const onUnhandled = vi.fn<() => void>();
  process.on('unhandledRejection', onUnhandled);
  onTestFinished(() => void process.off('unhandledRejection', onUnhandled));
  await expect(orAbort(Promise.reject(new Error('failed')), AbortSignal.abort(reason))).rejects.toBe(reason);
  await setImmediate();
  expect(onUnhandled).not.toHaveBeenCalled();
});
