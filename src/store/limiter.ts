/**
 * Limits concurrent requests to an object store, as TCP limits packets: the limit grows while requests finish quickly,
 * and halves when the store or the link is congested. The timeout of a request starts only when it has a slot.
 */
import { orAbort } from '../util/waiting.ts';
import { isThrottling, type Diagnosis } from './faults.ts';

/** Otherwise a store that allows one request at a time would reject every second attempt. */
const MIN_REQUESTS_PER_RAISE = 16;
/** This is enough to halve the highest limit down to one. */
const MAX_EXCUSED_FAILURES = 8;

/** The duration of a successful request, the shortest one so far, and the limit when the request started. */
type Timing = Readonly<Record<'tookMs' | 'fastestMs' | 'startLimit', number>>;

interface LimitPolicy {
  readonly min: number;
  readonly initial: number;
  readonly max: () => number;
  /** Whether `receivedBytes` shows that the store is up. */
  readonly seesProgress: boolean;
  readonly nextLimit: (limit: number, timing: Timing) => number;
}

/**
 * A read that takes this much longer than the fastest one has waited in a queue, which more concurrency would only
 * lengthen. The factor allows for the round trips that open a TLS connection.
 */
const QUEUED_READ = { factor: 4, extraMs: 100, maxMs: 2_000 };

/** For all reads from one store. While they are quick, the limit doubles with each round trip. */
export function createReadLimiter(max: number): Limiter {
  const { factor, extraMs, maxMs } = QUEUED_READ;
  const nextLimit: LimitPolicy['nextLimit'] = (limit, { tookMs, fastestMs }) => {
    const wasQueued = tookMs >= Math.min(factor * fastestMs + extraMs, maxMs);
    return wasQueued ? limit : limit + 1;
  };
  return new Limiter({ min: 1, initial: Math.min(8, max), max: () => max, seesProgress: true, nextLimit });
}

/** While one part waits for its response, the other keeps the link busy. */
const MIN_PARTS = 2;
/** Any link gets as many parts as it can carry in this time. */
const QUICK_PARTS_MS = 3_000;
/** All parts have the same size, so one that takes this much longer than the fastest has shared a full link. */
const QUEUED_PART_FACTOR = 1.5;

/**
 * For the parts of one object. A far bucket needs many connections, because each is slow. On a slow uplink, more parts
 * would only delay each other.
 * @param extraParts how many more than the minimum fit into memory at this moment
 */
export function createPartLimiter(extraParts: () => number, requestTimeoutMs: number): Limiter {
  const nextLimit: LimitPolicy['nextLimit'] = (limit, { tookMs, fastestMs, startLimit }) => {
    // A round of such parts adds one. On a full link that slows all of them, and they must stay well below the timeout.
    const hasRoom = tookMs < Math.min(QUEUED_PART_FACTOR * fastestMs, requestTimeoutMs / 4);
    return Math.max((startLimit * QUICK_PARTS_MS) / Math.max(1, tookMs), hasRoom ? limit + 1 / Math.floor(limit) : limit - 1);
  };
  return new Limiter({ min: MIN_PARTS, initial: MIN_PARTS, max: () => MIN_PARTS + extraParts(), seesProgress: false, nextLimit });
}

export class Limiter {
  readonly policy: LimitPolicy;
  readonly #waiting = new Set<() => void>();
  #limit: number;
  #active = 0;
  #reductions = 0;
  #fastestMs = Infinity;
  /** The bytes that all reads have received. */
  receivedBytes = 0;

  constructor(policy: LimitPolicy) {
    this.policy = policy;
    this.#limit = policy.initial;
  }

  get limit(): number {
    return Math.floor(Math.min(this.#limit, this.policy.max()));
  }

  get active(): number {
    return this.#active;
  }

  get reductions(): number {
    return this.#reductions;
  }

  /** Runs a request whose calls acquire the slot. */
  async withSlot<T>(request: (slot: Slot) => Promise<T>): Promise<T> {
    const slot = new Slot(this);
    try {
      const result = await request(slot);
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

  /** After the first congestion, the limit grows by at most one with each round trip. */
  recordSuccess(tookMs: number, startLimit: number): void {
    const { min, max, nextLimit } = this.policy;
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const wanted = nextLimit(this.#limit, { tookMs, fastestMs: this.#fastestMs, startLimit });
    const maxStep = this.#reductions === 0 ? Infinity : 1 / Math.max(this.#limit, MIN_REQUESTS_PER_RAISE);
    this.#limit = Math.max(min, Math.min(wanted, this.#limit + maxStep, max()));
  }

  /** @param concurrency the number of requests that were too many */
  reduce(concurrency: number): void {
    this.#limit = Math.max(this.policy.min, Math.min(this.#limit, concurrency) / 2);
    this.#reductions += 1;
  }

  #admitWaiting(): void {
    for (const admit of this.#waiting) {
      if (this.#active >= this.limit) return;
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
  readonly limit: number;
  readonly reductions: number;
}

/** The slot of one request. It is acquired before each attempt, and is free during a backoff. */
export class Slot {
  readonly #limiter: Limiter;
  #held: AttemptStart | undefined;
  #excusedFailures = 0;
  #receivedAtLastFailure: number;

  constructor(limiter: Limiter) {
    this.#limiter = limiter;
    this.#receivedAtLastFailure = limiter.receivedBytes;
  }

  async acquire(signal: AbortSignal): Promise<void> {
    if (this.#held !== undefined) return;
    await this.#limiter.enter(signal);
    const { active, limit, reductions } = this.#limiter;
    this.#held = { timeMs: performance.now(), active, limit, reductions };
  }

  release(): void {
    if (this.#held === undefined) return;
    this.#held = undefined;
    this.#limiter.leave();
  }

  /** Releases the slot after a successful attempt. */
  succeed(): void {
    if (this.#held !== undefined) this.#limiter.recordSuccess(performance.now() - this.#held.timeMs, this.#held.limit);
    this.release();
  }

  /**
   * Releases the slot after a failed attempt. A store that sends nothing is down rather than congested, and fewer
   * concurrent requests would only delay the error.
   * @returns whether our other requests may have caused the failure, so that it must not use up a retry
   */
  fail({ fault, status }: Pick<Diagnosis, 'fault' | 'status'>): boolean {
    const limiter = this.#limiter;
    const start = this.#held;
    if (start === undefined) return false;
    const { min, seesProgress } = limiter.policy;
    const mayBeUp = !seesProgress || isThrottling(status) || limiter.receivedBytes > this.#receivedAtLastFailure;
    this.#receivedAtLastFailure = limiter.receivedBytes;
    const concurrency = Math.max(start.active, limiter.active);
    // Some proxies deny the connections beyond their limit, with an error that looks permanent.
    const mayBeOverload = fault === 'transient' || fault === 'proxy';
    const isCongested = mayBeOverload && mayBeUp && concurrency > min;
    // Attempts that started under the same limit fail together, and halve it once.
    if (isCongested && start.reductions === limiter.reductions) limiter.reduce(concurrency);
    this.release();
    if (!isCongested) return false;
    this.#excusedFailures += 1;
    return this.#excusedFailures <= MAX_EXCUSED_FAILURES;
  }
}
