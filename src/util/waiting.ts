/** Waits and polls until a signal aborts. */
import { setTimeout as delay } from 'node:timers/promises';

/** @throws the signal's own reason when it aborts, which is more informative than an AbortError */
export async function wait(ms: number, signal: AbortSignal): Promise<void> {
  try {
    await delay(ms, undefined, { signal });
  } catch {
    throw signal.reason;
  }
}

/** @throws the signal's reason when it aborts before the promise settles */
export async function orAbort<T>(promise: Promise<T> | T, signal: AbortSignal): Promise<T> {
  const { promise: aborted, reject } = Promise.withResolvers<never>();
  const onAbort = (): void => reject(signal.reason as Error);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    if (signal.aborted) onAbort();
    // The race also handles a rejection of the work after the abort, which would otherwise end the process.
    return await Promise.race([aborted, promise]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

/** Waits for the work, and drops its result or error. */
export function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  );
}

/** Creates a rate limiter. Call it after each block: it waits until the average rate is low enough. A rate of 0 means no limit. */
export function createRateLimiter(bytesPerSecond: number): (bytes: number, signal: AbortSignal) => Promise<void> {
  const start = performance.now();
  let sent = 0;
  return async (bytes, signal) => {
    if (bytesPerSecond <= 0) return;
    sent += bytes;
    const ahead = (sent / bytesPerSecond) * 1000 - (performance.now() - start);
    if (ahead > 1) await wait(ahead, signal);
  };
}

/** A check returns this to run again after the interval. */
export const AGAIN = Symbol('again');

export interface PollOptions {
  readonly timeoutMs: number;
  /** The pause between the end of a check and the start of the next. */
  readonly intervalMs: number | ((state: PollState) => number);
  readonly signal: AbortSignal;
  /** The error for an abort during a pause. The default is the signal's reason. */
  readonly abortError?: () => Error;
}

interface PollState {
  /** 1 for the first check. */
  readonly attempt: number;
  readonly elapsedMs: () => number;
  readonly isOverdue: () => boolean;
}

/**
 * Runs `check` at once, and repeats it while it returns `AGAIN`. The timeout interrupts nothing: the check must ask
 * `isOverdue`, and return or throw, because only it knows what is still missing.
 */
export async function poll<T>(
  { timeoutMs, intervalMs, signal, abortError }: PollOptions,
  check: (state: PollState) => Promise<T | typeof AGAIN>,
): Promise<T> {
  const startedMs = performance.now();
  const elapsedMs = (): number => performance.now() - startedMs;
  const isOverdue = (): boolean => elapsedMs() >= timeoutMs;
  for (let attempt = 1; ; attempt++) {
    const state = { attempt, elapsedMs, isOverdue };
    const result = await check(state);
    if (result !== AGAIN) return result;
    const pauseMs = typeof intervalMs === 'number' ? intervalMs : intervalMs(state);
    await wait(pauseMs, signal).catch((reason: unknown) => {
      throw abortError?.() ?? reason;
    });
  }
}
