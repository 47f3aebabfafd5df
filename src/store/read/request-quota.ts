/**
 * Keeps ranges from failing a download that one request would have finished. A gateway may allow a number of requests
 * per minute, and fewer concurrent ranges use that up all the same.
 */
import type { Logger } from '../../telemetry/logger.ts';
import { formatDurationShort } from '../../util/units.ts';
import { isThrottling, type Diagnosis } from '../faults.ts';

/** A job reads this many ranges at once, so it gives them up without waiting for a Retry-After. */
const MAX_THROTTLED_REQUESTS = 4;
/** Throttling is attributed to the ranges for this long after the last one. */
const THROTTLING_WAIT_MS = 2 * 60_000;

export class RequestQuota {
  readonly #location: string;
  readonly #logger: Logger;
  readonly #exhausted = new AbortController();
  #lastRangeMs = -Infinity;
  #throttledRequests = 0;

  constructor(location: string, logger: Logger) {
    this.#location = location;
    this.#logger = logger;
  }

  /** Aborts after repeated throttling. The store is then no longer read in ranges. */
  get exhausted(): AbortSignal {
    return this.#exhausted.signal;
  }

  recordRange(): void {
    this.#lastRangeMs = performance.now();
  }

  recordFailure(diagnosis: Diagnosis): void {
    if (!this.isWorthWaiting(diagnosis)) return;
    this.#throttledRequests += 1;
    if (this.#throttledRequests !== MAX_THROTTLED_REQUESTS) return;
    this.#logger.warn(
      { notable: true, status: diagnosis.status },
      `${this.#location} throttles requests; waiting up to ${formatDurationShort(THROTTLING_WAIT_MS)} for it, and continuing with one request per download`,
    );
    this.#exhausted.abort();
  }

  /** Whether our ranges may have caused this failure of any request, which is then retried beyond `retries`. */
  isWorthWaiting(diagnosis: Diagnosis): boolean {
    const hasRecentRanges = performance.now() - this.#lastRangeMs < THROTTLING_WAIT_MS;
    return hasRecentRanges && diagnosis.fault === 'transient' && isThrottling(diagnosis.status);
  }
}
