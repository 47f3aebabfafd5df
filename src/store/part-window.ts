/**
 * Decides how many parts of one object are in flight. A far bucket needs many connections, because each is slow. On a
 * slow uplink, more parts would only delay each other, and the keep-alive of the cluster lock. So the window grows on
 * trial, and keeps its new size only if the rate has risen.
 */
import { orAbort } from '../util/waiting.ts';
import type { AttemptSlot } from './calls.ts';

/** While one part waits for its response, the other keeps the link busy. */
export const MIN_PARTS = 2;
/** If parts are this quick, the link has room for a large step. Otherwise a trial adds one part. */
const QUICK_PART_MS = 2_000;
const QUICK_GROWTH = 4;
/** A trial must yield half of the gain that its parts could bring, or this much. */
const CLEAR_GAIN = 0.25;
/** A window that is emptier than this waits for the file or for `maxRate`, not for the link. */
const BUSY_SHARE = 0.75;
/** If the rate falls this far, the extra parts must prove their gain again. */
const SLOWED_SHARE = 0.5;
/** The pause after a trial has failed, because the link may become faster. */
const ROUNDS_BETWEEN_TRIALS = 8;

export interface WindowOptions {
  /** The number of parts that fit into memory at this moment. */
  readonly maxParts: () => number;
  /** A part that takes this long counts as stalled. */
  readonly stallMs: number;
}

/** As many parts as the window has, all started since its size last changed. */
interface Round {
  parts: number;
  /** The sum of their durations. */
  durationMs: number;
  /** The same sum, with each moment weighted by the number of parts that were in flight. */
  loadMs: number;
}

interface Attempt {
  readonly startedMs: number;
  readonly loadAtStartMs: number;
  /** The value of `#resizes` at its start. */
  readonly resizes: number;
}

export class PartWindow {
  readonly #options: WindowOptions;
  readonly #attempts = new Set<Attempt>();
  #attemptEnded = Promise.withResolvers<void>();
  #size = MIN_PARTS;
  #resizes = 0;
  #round = emptyRound();
  #roundsUntilTrial = 0;
  /** Set during a trial. The rate is in parts per ms. */
  #beforeTrial: { readonly size: number; readonly rate: number } | undefined;
  /** The rate that justified the current size. */
  #provenRate = 0;
  /** The integral of the number of attempts over time. */
  #loadMs = 0;
  #loadUpdatedMs = performance.now();

  constructor(options: WindowOptions) {
    this.#options = options;
  }

  get size(): number {
    return Math.max(MIN_PARTS, Math.min(this.#size, this.#options.maxParts()));
  }

  /** Sends one part. Each of its attempts acquires the slot, so after a failure the retries wait for the smaller window. */
  async withSlot(send: (slot: AttemptSlot) => Promise<void>): Promise<void> {
    let attempt: Attempt | undefined;
    let wasWindowWide = false;
    const release = (): void => {
      if (attempt !== undefined) this.#leave(attempt);
      attempt = undefined;
    };
    try {
      await send({
        acquire: async (signal) => {
          release();
          attempt = await this.#enter(signal);
          wasWindowWide = this.size > MIN_PARTS;
        },
        fail: (diagnosis) => {
          release();
          if (diagnosis.fault !== 'transient') return false;
          // Our own load may be the cause, so the failure does not count against `retries`.
          const isExcused = wasWindowWide || this.size > MIN_PARTS;
          this.#retreat(MIN_PARTS);
          return isExcused;
        },
      });
      if (attempt !== undefined) this.#measure(attempt);
    } finally {
      release();
    }
  }

  async #enter(signal: AbortSignal): Promise<Attempt> {
    while (this.#attempts.size >= this.size) await orAbort(this.#attemptEnded.promise, signal);
    const startedMs = this.#updateLoad();
    const attempt = { startedMs, loadAtStartMs: this.#loadMs, resizes: this.#resizes };
    this.#attempts.add(attempt);
    return attempt;
  }

  #leave(attempt: Attempt): void {
    this.#updateLoad();
    this.#attempts.delete(attempt);
    this.#attemptEnded.resolve();
    this.#attemptEnded = Promise.withResolvers();
  }

  /** @returns the current time */
  #updateLoad(): number {
    const nowMs = performance.now();
    this.#loadMs += this.#attempts.size * (nowMs - this.#loadUpdatedMs);
    this.#loadUpdatedMs = nowMs;
    return nowMs;
  }

  /** Half of the time after which a part counts as stalled, because connections do not share a link evenly. */
  get #maxPartMs(): number {
    return this.#options.stallMs / 2;
  }

  #measure({ startedMs, loadAtStartMs, resizes }: Attempt): void {
    const durationMs = this.#updateLoad() - startedMs;
    if (durationMs > this.#maxPartMs) return this.#retreat(MIN_PARTS);
    if (resizes !== this.#resizes) return;
    const round = this.#round;
    round.parts += 1;
    round.durationMs += durationMs;
    round.loadMs += this.#loadMs - loadAtStartMs;
    if (round.parts < this.size) return;
    this.#round = emptyRound();
    this.#evaluate(round);
  }

  #evaluate({ parts, durationMs, loadMs }: Round): void {
    const { size } = this;
    const partMs = durationMs / parts;
    const inFlight = loadMs / durationMs;
    const rate = inFlight / partMs;
    const before = this.#beforeTrial;
    this.#beforeTrial = undefined;
    if (before !== undefined) {
      const neededGain = Math.min(CLEAR_GAIN, (size / before.size - 1) / 2);
      if (rate < before.rate * (1 + neededGain)) return this.#retreat(before.size);
      this.#provenRate = rate;
    }
    const isBusy = inFlight >= BUSY_SHARE * size;
    const hasLinkSlowed = isBusy && size > MIN_PARTS && rate < SLOWED_SHARE * this.#provenRate;
    if (hasLinkSlowed) return this.#resize(MIN_PARTS);
    if (this.#roundsUntilTrial > 0) {
      this.#roundsUntilTrial -= 1;
      return;
    }
    if (!isBusy) return;

    const wanted = partMs < QUICK_PART_MS ? size * QUICK_GROWTH : size + 1;
    // If the link is already full, each part slows down by the factor by which the window grows.
    const withoutStall = Math.floor(rate * this.#maxPartMs);
    const next = Math.min(wanted, withoutStall, this.#options.maxParts());
    if (next <= size) return;
    this.#beforeTrial = { size, rate };
    this.#resize(next);
  }

  #retreat(size: number): void {
    this.#beforeTrial = undefined;
    this.#roundsUntilTrial = ROUNDS_BETWEEN_TRIALS;
    this.#resize(size);
  }

  #resize(size: number): void {
    this.#size = size;
    this.#resizes += 1;
    this.#round = emptyRound();
  }
}

function emptyRound(): Round {
  return { parts: 0, durationMs: 0, loadMs: 0 };
}
