/** An injectable clock, which tests replace. */
import { setTimeout as delay } from 'node:timers/promises';
import { backoffMs } from '../util/backoff.ts';

export interface Clock {
  /** Returns the wall clock in Unix milliseconds. It can jump. */
  now(): number;
  /** Never jumps, but only differences are meaningful. */
  monotonicMs(): number;
  /** Resolves after `ms`, or when the signal aborts. Never rejects. */
  sleep(ms: number, signal: AbortSignal): Promise<void>;
}

/**
 * The scheduler checks the clock at least this often: timers do not advance while a host is suspended, and setTimeout
 * overflows after 24.8 days.
 */
export const MAX_SLEEP_MS = 30_000;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  sleep: (ms, signal) => delay(Math.max(0, ms), undefined, { signal }).catch(() => {}),
};

const MAX_RETRY_DELAY_MS = 30 * 60_000;

/** Exponential backoff. The jitter spreads out clusters that failed together. */
export function retryDelayMs(firstMs: number, attempt: number, random: () => number): number {
  const fullMs = backoffMs(attempt, { firstMs, maxMs: MAX_RETRY_DELAY_MS });
  return Math.floor(fullMs * (0.9 + 0.2 * random()));
}
