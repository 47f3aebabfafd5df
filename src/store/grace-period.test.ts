import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { waitForStores } from './grace-period.ts';
import { manualClock } from '../../test/support/manual-clock.ts';

const never = (): Promise<boolean> => new Promise(() => {});

describe('waiting for several stores', () => {
  test('waits for all stores until one has succeeded', async () => {
    const last = Promise.withResolvers<boolean>();
    let over = false;
    const waiting = waitForStores([Promise.resolve(false), last.promise], { untilMs: () => 0 }).then(() => (over = true));
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(over).toBe(false);
    last.resolve(true);
    await waiting;
  });

  test('gives the other stores a grace period after the first success', async () => {
    const clock = manualClock();
    const waiting = waitForStores([Promise.resolve(true), never()], { untilMs: (sinceMs) => sinceMs + 5 }).then(() => 'done');
    expect(await Promise.race([waiting, delay(20, 'waiting')])).toBe('waiting');
    clock.advance(5);
    expect(await waiting).toBe('done');
  });

  test('the grace period can be shortened', async () => {
    const shutdown = new AbortController();
    const waiting = waitForStores([Promise.resolve(true), never()], {
      untilMs: () => (shutdown.signal.aborted ? 0 : Infinity),
      changed: shutdown.signal,
    }).then(() => 'done');
    // Lets the first task settle, so that only the signal can end the wait.
    expect(await Promise.race([waiting, delay(20, 'waiting')])).toBe('waiting');
    shutdown.abort();
    expect(await waiting).toBe('done');
  });

  test('throws the error of a task, but ignores later ones', async () => {
    await expect(waitForStores([Promise.reject(new Error('aborted')), never()], { untilMs: () => 0 })).rejects.toThrow('aborted');
    const late = Promise.withResolvers<boolean>();
    await waitForStores([Promise.resolve(true), late.promise], { untilMs: () => 0 });
    late.reject(new Error('too late'));
    await new Promise((resolve) => setImmediate(resolve));
  });
});
