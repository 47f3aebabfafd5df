import { wait } from './waiting.ts';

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
