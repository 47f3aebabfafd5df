/** Waits for several stores, with a limited grace period for the slowest. */
import { setTimeout as delay } from 'node:timers/promises';
import { asError } from '../errors.ts';
import { MAX_TIMER_MS } from '../util/timeouts.ts';
import type { Store } from './types.ts';

export interface GracePeriod {
  /**
   * Returns the deadline, in `performance.now()` time. It is called again whenever a task settles.
   * @param sinceMs when the first task succeeded
   */
  readonly untilMs: (sinceMs: number) => number;
  /** Aborted when `untilMs` may return an earlier time. */
  readonly changed?: AbortSignal | undefined;
}

/**
 * Waits for all tasks, but after the first success only until `untilMs`. Does not stop any task.
 * @param tasks each resolves with true if it succeeded
 * @throws the error of a task
 */
export async function waitForStores(tasks: readonly Promise<boolean>[], { untilMs, changed }: GracePeriod): Promise<void> {
  const waiting = new Set<Promise<void>>();
  let sinceMs: number | undefined;
  const ends = tasks.map((task) => {
    const end: Promise<void> = task
      .then((succeeded) => {
        if (succeeded) sinceMs ??= performance.now();
      })
      .finally(() => waiting.delete(end));
    waiting.add(end);
    // A task may fail after the caller has stopped waiting.
    end.catch(() => {});
    return end;
  });
  while (waiting.size > 0) {
    const leftMs = sinceMs === undefined ? Infinity : untilMs(sinceMs) - performance.now();
    if (leftMs <= 0) return;
    const stop = new AbortController();
    const wake = changed === undefined || changed.aborted ? stop.signal : AbortSignal.any([stop.signal, changed]);
    const pause = delay(Math.min(leftMs, MAX_TIMER_MS), undefined, { signal: wake }).catch(() => {});
    try {
      await Promise.race([pause, ...waiting]);
    } finally {
      stop.abort();
    }
  }
  // The last task may have failed at the same time.
  await Promise.all(ends);
}

/**
 * Calls `work` for all stores concurrently, and aborts calls that miss the deadline.
 * @param untilMs as in {@link GracePeriod}
 * @returns the result or error of each store that met the deadline
 * @throws only when the signal aborts
 */
export async function queryStores<T>(
  stores: readonly Store[],
  signal: AbortSignal,
  work: (store: Store, signal: AbortSignal) => Promise<T>,
  untilMs: (sinceMs: number, results: ReadonlyMap<Store, T | Error>) => number,
): Promise<ReadonlyMap<Store, T | Error>> {
  const results = new Map<Store, T | Error>();
  const late = new AbortController();
  const working = AbortSignal.any([signal, late.signal]);
  const tasks = stores.map(async (store) => {
    try {
      const result = await work(store, working);
      if (!late.signal.aborted) results.set(store, result);
      return true;
    } catch (thrown) {
      signal.throwIfAborted();
      if (!late.signal.aborted) results.set(store, asError(thrown));
      return false;
    }
  });
  await waitForStores(tasks, { untilMs: (sinceMs) => untilMs(sinceMs, results) });
  late.abort();
  return results;
}
