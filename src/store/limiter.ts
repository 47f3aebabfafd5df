/**
 * Limits the concurrent reads from one object store, as TCP limits packets: the limit grows while reads finish quickly,
 * and halves when the store or the link is congested. The timeout of a request starts only when it has a slot.
 */
import { orAbort } from '../util/waiting.ts';
import { isThrottling, type Diagnosis } from './faults.ts';

const INITIAL_LIMIT = 8;
/**
 * A read that takes this much longer than the fastest one has waited in a queue, which more concurrency would only
 * lengthen. The factor allows for the round trips that open a TLS connection.
 */
const QUEUED_READ = { factor: 4, extraMs: 100, maxMs: 2_000 };
/** Otherwise a store that allows one read at a time would reject every second attempt. */
const MIN_READS_PER_RAISE = 16;
/** This is enough to halve the highest limit down to one. */
const MAX_EXCUSED_FAILURES = 8;

export class ReadLimiter {
  readonly #maxLimit: number;
  readonly #waiting = new Set<() => void>();
  #limit: number;
  #active = 0;
  #reductions = 0;
  #fastestMs = Infinity;
  /** The bytes that all reads have received. */
  receivedBytes = 0;

  constructor(maxLimit: number) {
    this.#maxLimit = maxLimit;
    this.#limit = Math.min(INITIAL_LIMIT, maxLimit);
  }

  get active(): number {
    return this.#active;
  }

  get reductions(): number {
    return this.#reductions;
  }

  /** Runs a read whose calls acquire the slot. */
  async withSlot<T>(read: (slot: ReadSlot) => Promise<T>): Promise<T> {
    const slot = new ReadSlot(this);
    try {
      const result = await read(slot);
      slot.succeed();
      return result;
    } finally {
      slot.release();
    }
  }

  async enter(signal: AbortSignal): Promise<void> {
    const { promise, resolve: admit } = Promise.withResolvers<void>();
    this.#waiting.add(admit);
    this.#admitWaiting();
    try {
      await orAbort(promise, signal);
    } catch (error) {
      const wasWaiting = this.#waiting.delete(admit);
      if (!wasWaiting) this.leave();
      throw error;
    }
  }

  leave(): void {
    this.#active -= 1;
    this.#admitWaiting();
  }

  /** While reads are quick, the limit doubles with each round trip. After the first congestion, it grows by at most one. */
  recordSuccess(tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const { factor, extraMs, maxMs } = QUEUED_READ;
    const wasQueued = tookMs >= Math.min(factor * this.#fastestMs + extraMs, maxMs);
    if (wasQueued) return;
    const step = this.#reductions === 0 ? 1 : 1 / Math.max(this.#limit, MIN_READS_PER_RAISE);
    this.#limit = Math.min(this.#limit + step, this.#maxLimit);
  }

  /** @param concurrency the number of reads that were too many */
  reduce(concurrency: number): void {
    this.#limit = Math.max(1, Math.min(this.#limit, concurrency) / 2);
    this.#reductions += 1;
  }

  #admitWaiting(): void {
    for (const admit of this.#waiting) {
      if (this.#active >= Math.floor(this.#limit)) return;
      this.#waiting.delete(admit);
      this.#active += 1;
      admit();
    }
  }
}

/** The state of the limiter when an attempt started. */
interface AttemptStart {
  readonly timeMs: number;
  readonly active: number;
  readonly reductions: number;
}

/** The slot of one read. It is acquired before each attempt, and is free during a backoff. */
export class ReadSlot {
  readonly #limiter: ReadLimiter;
  #held: AttemptStart | undefined;
  #excusedFailures = 0;
  #receivedAtLastFailure: number;

  constructor(limiter: ReadLimiter) {
    this.#limiter = limiter;
    this.#receivedAtLastFailure = limiter.receivedBytes;
  }

  async acquire(signal: AbortSignal): Promise<void> {
    if (this.#held !== undefined) return;
    await this.#limiter.enter(signal);
    const { active, reductions } = this.#limiter;
    this.#held = { timeMs: performance.now(), active, reductions };
  }

  release(): void {
    if (this.#held === undefined) return;
    this.#held = undefined;
    this.#limiter.leave();
  }

  /** Releases the slot after a successful attempt. */
  succeed(): void {
    if (this.#held !== undefined) this.#limiter.recordSuccess(performance.now() - this.#held.timeMs);
    this.release();
  }

  /**
   * Releases the slot after a failed attempt. A store that sends nothing is down rather than congested, and fewer
   * concurrent reads would only delay the error.
   * @returns whether our other reads may have caused the failure, so that it must not use up a retry
   */
  fail({ fault, status }: Pick<Diagnosis, 'fault' | 'status'>): boolean {
    const limiter = this.#limiter;
    const start = this.#held;
    if (start === undefined) return false;
    const isStoreUp = isThrottling(status) || limiter.receivedBytes > this.#receivedAtLastFailure;
    this.#receivedAtLastFailure = limiter.receivedBytes;
    const concurrency = Math.max(start.active, limiter.active);
    // Some proxies deny the connections beyond their limit, with an error that looks permanent.
    const mayBeOverload = fault === 'transient' || fault === 'proxy';
    const isCongested = mayBeOverload && isStoreUp && concurrency > 1;
    // Attempts that started under the same limit fail together, and halve it once.
    if (isCongested && start.reductions === limiter.reductions) limiter.reduce(concurrency);
    this.release();
    if (!isCongested) return false;
    this.#excusedFailures += 1;
    return this.#excusedFailures <= MAX_EXCUSED_FAILURES;
  }
}
