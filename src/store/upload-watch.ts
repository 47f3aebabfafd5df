/**
 * Watches the requests that upload one object. Socket buffers and proxies hide their progress, so a slow link looks like
 * a dead connection. One request is therefore sent again after `requestTimeout`, and all others get their full deadline.
 */
import type { Logger } from '../telemetry/logger.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';

export const STALL_CAUSES = 'The link may be slow, or drop large packets: check its bandwidth and its MTU';

interface Link {
  readonly requestTimeoutMs: number;
  readonly location: string;
  readonly logger: Logger;
}

export class UploadWatch {
  readonly #link: Link;
  #hasRetriedEarly = false;
  /** The last response came late, so a warning for each further part would say nothing new. */
  #isLinkSlow = false;

  constructor(link: Link) {
    this.#link = link;
  }

  /** Runs one attempt of a call. The early retry is part of that attempt, so it does not count against `retries`. */
  async run<T>(what: string, deadlineMs: number, signal: AbortSignal, attempt: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const request = new AbortController();
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      this.#handleStall(what, deadlineMs, request);
    }, this.#link.requestTimeoutMs);
    const cancel = (): void => request.abort(signal.reason);
    signal.addEventListener('abort', cancel);
    try {
      signal.throwIfAborted();
      const result = await raceTimeout(deadlineMs, request.signal, attempt);
      this.#isLinkSlow = isLate;
      return result;
    } catch (error) {
      this.#isLinkSlow = false;
      const isRetriedEarly = request.signal.aborted && !signal.aborted;
      if (!isRetriedEarly) throw error;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', cancel);
    }
    return this.run(what, deadlineMs, signal, attempt);
  }

  #handleStall(what: string, deadlineMs: number, request: AbortController): void {
    const { requestTimeoutMs, location, logger } = this.#link;
    const stall = `${location}: ${what} has had no response for ${formatDurationShort(requestTimeoutMs)}`;
    if (!this.#hasRetriedEarly) {
      this.#hasRetriedEarly = true;
      logger.warn({ notable: true }, `${stall}; sending it again`);
      request.abort();
    } else if (!this.#isLinkSlow) {
      logger.warn({ notable: true }, `${stall}, and times out after ${formatDurationShort(deadlineMs)}. ${STALL_CAUSES}`);
    }
  }
}
