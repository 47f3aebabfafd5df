interface Backoff {
  readonly firstMs: number;
  readonly maxMs?: number;
}

/** Keeps the factor finite, because 0 times Infinity is NaN. */
const MAX_DOUBLINGS = 64;

/** Returns the pause after an attempt, counted from 1. It doubles each time. Callers add jitter if they need it. */
export function backoffMs(attempt: number, { firstMs, maxMs = Infinity }: Backoff): number {
  const doublings = Math.min(Math.max(0, attempt - 1), MAX_DOUBLINGS);
  return Math.min(firstMs * 2 ** doublings, maxMs);
}
