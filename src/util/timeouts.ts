/** Every timeout on a piece of work. Use `withTimeout`, unless the work ignores its signal or is not a single promise. */
import { orAbort } from './waiting.ts';

/** 24.8 days. With a longer delay, a timer fires at once or throws, so longer timeouts are shortened to this. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Runs `work` with a signal that aborts with `signal` or after the timeout. It leaves no timer or listener behind. */
export async function withTimeout<T>(
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
  reason = (): Error => new DOMException('the operation timed out', 'TimeoutError'),
): Promise<T> {
  const stop = new AbortController();
  const onAbort = (): void => stop.abort(signal?.reason);
  const timer = setTimeout(() => stop.abort(reason()), Math.min(timeoutMs, MAX_TIMER_MS));
  if (signal?.aborted === true) onAbort();
  else signal?.addEventListener('abort', onAbort, { once: true });
  try {
    return await work(stop.signal);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  }
}

/**
 * Like `withTimeout`, but stops waiting even if the work ignores its signal, as a DNS lookup does.
 * @throws the abort reason, which is more informative than the error of aborted work
 */
export async function raceTimeout<T>(
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
  reason = (): Error => timeoutError(timeoutMs),
): Promise<T> {
  signal?.throwIfAborted();
  const race = async (limited: AbortSignal): Promise<T> => {
    try {
      return await orAbort(work(limited), limited);
    } catch (error) {
      throw limited.aborted ? limited.reason : error;
    }
  };
  return withTimeout(timeoutMs, signal, race, reason);
}

export function timeoutError(ms: number): Error {
  return Object.assign(new Error(`timed out after ${Math.round(ms / 100) / 10} s`), { name: 'TimeoutError' });
}

/** The timeout of each signal from `abortAfter`. AbortSignal.any refers to its sources only weakly. */
const timeouts = new WeakMap<AbortSignal, AbortSignal>();

/**
 * Returns a signal that aborts after the timeout, or with any of `signals`. Its timer does not keep the process alive.
 * It is not for frequent calls: Node (24.21) retains it until the timeout, and nested ones forever, at 330 bytes each.
 */
export function abortAfter(timeoutMs: number, ...signals: readonly (AbortSignal | undefined)[]): AbortSignal {
  const timeout = AbortSignal.timeout(Math.min(timeoutMs, MAX_TIMER_MS));
  const others = signals.filter((signal) => signal !== undefined);
  const limited = others.length === 0 ? timeout : AbortSignal.any([...others, timeout]);
  timeouts.set(limited, timeout);
  return limited;
}

/** Whether the time given to `abortAfter` has passed. The timeout of an outer signal does not count. */
export function isTimeUp(limited: AbortSignal): boolean {
  return timeouts.get(limited)?.aborted === true;
}
