/** Reads the values of listed keys on demand. Each read also fetches the values that will probably be needed next. */
import { WardenError } from '../errors.ts';
import type { LiveRange } from '../etcd/kv/live-range.ts';
import { fittingKeysOf } from '../etcd/kv/pages.ts';
import { displayKey } from './display/text.ts';

export class LiveValues {
  readonly #live: Pick<LiveRange, 'get'>;
  /** The result of the last read. Keys are matched by the identity of their buffers. */
  #values = new Map<Buffer, Buffer>();
  /** Starts at one and doubles, so that a caller who needs few values loads few. */
  #groupSize = 1;
  #hasTimedOut = false;

  constructor(live: Pick<LiveRange, 'get'>) {
    this.#live = live;
  }

  /** @param likely the keys near `key` whose values will probably be needed, in order */
  async read(key: Buffer, likely: readonly Buffer[], signal: AbortSignal): Promise<Buffer> {
    const known = this.#values.get(key);
    if (known !== undefined) return known;
    const at = likely.indexOf(key);
    const group = at === -1 || this.#hasTimedOut ? [key] : likely.slice(at, at + this.#groupSize);
    try {
      await this.#readGroup(group, signal);
    } catch (error) {
      // On a thin link, concurrent responses can time each other out.
      if (group.length === 1 || !isRequestTimeout(error, signal)) throw error;
      this.#hasTimedOut = true;
      await this.#readGroup([key], signal);
    }
    return this.#values.get(key)!;
  }

  async #readGroup(keys: readonly Buffer[], signal: AbortSignal): Promise<void> {
    const stopped = new AbortController();
    const untilStopped = AbortSignal.any([signal, stopped.signal]);
    const values = await Promise.all(keys.map((key) => this.#readOne(key, untilStopped))).finally(() => stopped.abort());
    this.#values = new Map(keys.map((key, index) => [key, values[index]!]));
    this.#groupSize = Math.min(2 * this.#groupSize, fittingKeysOf(values));
  }

  async #readOne(key: Buffer, signal: AbortSignal): Promise<Buffer> {
    const found = await this.#live.get(key, signal);
    if (found !== undefined) return found.value;
    throw new WardenError('etcd-failed', `the cluster listed ${displayKey(key)}, but did not return it at the same revision`);
  }
}

/** Whether one request has timed out, and not the whole operation. */
export function isRequestTimeout(error: unknown, signal: AbortSignal): boolean {
  return !signal.aborted && error instanceof WardenError && error.code === 'timeout';
}
