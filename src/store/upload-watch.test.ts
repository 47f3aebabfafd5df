import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { silentLogger } from '../telemetry/logger.ts';
import { UploadWatch } from './upload-watch.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const NEVER = 100_000;

/** Uploads parts in turn, with a request timeout of 60 s and a deadline of 300 s. Each request gets the next response time. */
async function upload(parts: number, responseSeconds: readonly number[], { signal } = new AbortController()) {
  const startMs = Date.now();
  const second = (): number => (Date.now() - startMs) / 1000;
  const sent: number[] = [];
  const warned: number[] = [];
  const logger = { ...silentLogger, warn: () => void warned.push(second()) };
  const watch = new UploadWatch({ requestTimeoutMs: 60_000, location: 's3://far', logger });
  const send = (): Promise<void> =>
    new Promise((resolve) => {
      setTimeout(resolve, responseSeconds[sent.length]! * 1000);
      sent.push(second());
    });
  async function sendAll(): Promise<string> {
    for (let part = 1; part <= parts; part++) await watch.run(`part ${part}`, 300_000, signal, send);
    return 'done';
  }
  const outcome = sendAll().catch((error: Error) => error.message);
  await vi.runAllTimersAsync();
  return { sent, warned, outcome: await outcome };
}

test('a dead connection costs one request timeout', async () => {
  expect(await upload(2, [1, NEVER, 1])).toEqual({ sent: [0, 1, 61], warned: [61], outcome: 'done' });
});

test('a slow link finishes with one more request, and without a warning for each part', async () => {
  expect(await upload(3, [290, 290, 290, 290])).toEqual({ sent: [0, 60, 350, 640], warned: [60, 120], outcome: 'done' });
});

test('a link that carries nothing is reported long before the deadline', async () => {
  expect(await upload(1, [NEVER, NEVER])).toEqual({ sent: [0, 60], warned: [60, 120], outcome: 'timed out after 300 s' });
});

test('an aborted upload is not sent again', async () => {
  const stop = new AbortController();
  setTimeout(() => stop.abort(new Error('stopped')), 1_000);
  expect(await upload(1, [NEVER], stop)).toEqual({ sent: [0], warned: [], outcome: 'stopped' });
});
