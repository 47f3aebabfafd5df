/**
 * Chooses which values of a long series to decrypt: the oldest, a sample, and the newest. The length of the series is
 * not known in advance, and only a few values are buffered in memory.
 */
const OLDEST_COUNT = 10_000;
/** The sampling interval after the oldest values. It doubles each time the series doubles in length. */
const STRIDE = 16;
const NEWEST_COUNT = 100;
const NEWEST_BYTES = 2 ** 20;

export interface SampledValue {
  readonly key: Buffer;
  readonly value: Buffer;
}

export class Sampler {
  #seen = 0;
  readonly #newest: SampledValue[] = [];
  #bytes = 0;

  /** Whether to decrypt the next value now. If not, it is buffered as one of the newest. */
  chooses(key: Buffer, value: Buffer): boolean {
    this.#seen += 1;
    if (this.#seen <= OLDEST_COUNT) return true;
    if (this.#seen % (STRIDE * 2 ** Math.floor(Math.log2(this.#seen / OLDEST_COUNT))) === 0) return true;
    this.#newest.push({ key: Buffer.from(key), value: Buffer.from(value) });
    this.#bytes += value.length;
    while (this.#newest.length > NEWEST_COUNT || (this.#bytes > NEWEST_BYTES && this.#newest.length > 1))
      this.#bytes -= this.#newest.shift()!.value.length;
    return false;
  }

  /** Returns the newest values that were not already chosen. */
  newest(): readonly SampledValue[] {
    return this.#newest;
  }
}
