/** Keeps pollers from starving the event loop, and with it `/livez` and the scheduler. */

const PERIOD_MS = 1_000;
/** The time in each period that the computations may take. */
const BUDGET_MS = 100;

/**
 * Calls `compute` for each request, so that a probe sees a change at once. When the budget is used up, the requests of
 * the next second share the last result.
 */
export function reusedUnderLoad<T>(compute: () => T): () => T {
  let period = { endMs: -Infinity, spentMs: 0 };
  let reused: { readonly result: T; readonly untilMs: number } | undefined;
  return () => {
    const startMs = performance.now();
    if (reused !== undefined && startMs < reused.untilMs) return reused.result;
    if (startMs >= period.endMs) period = { endMs: startMs + PERIOD_MS, spentMs: 0 };
    const result = compute();
    const endMs = performance.now();
    period.spentMs += endMs - startMs;
    reused = period.spentMs < BUDGET_MS ? undefined : { result, untilMs: endMs + PERIOD_MS };
    return result;
  };
}
