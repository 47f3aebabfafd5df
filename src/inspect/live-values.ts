/** Reads the values of listed keys on demand. Each read also fetches the values that will probably be needed next. */
import { WardenError } from '../errors.ts';
import { isTooLargeError } from '../etcd/error-causes.ts';
import type { LiveRange } from '../etcd/kv/live-range.ts';
import { fittingKeysOf } from '../etcd/kv/pages.ts';
import type { KeyValue } from '../mvcc/key-value.ts';
import { displayKey } from './display/text.ts';

export interface Listing {
  /** Adjacent keys of the cluster, in order. */
  readonly records: readonly Pick<KeyValue, 'key' | 'modRevision'>[];
  /** The values that are newer than this revision will probably be needed. */
  readonly writtenAfter: bigint;
}

/** The positions of adjacent keys in a listing. One request reads them. */
interface Run {
  readonly first: number;
  last: number;
}

/** A request costs more than this many small values that are not needed. */
const MAX_GAP_KEYS = 8;

export class LiveValues {
  readonly #live: Pick<LiveRange, 'getAll'>;
  /** The result of the last read, by the latin1 text of each key. */
  #values = new Map<string, Buffer>();
  /** Starts at one and doubles, so that a caller who needs few values loads few. */
  #groupSize = 1;
  #hasTimedOut = false;

  constructor(live: Pick<LiveRange, 'getAll'>) {
    this.#live = live;
  }

  async read(listing: Listing, index: number, signal: AbortSignal): Promise<Buffer> {
    const { key } = listing.records[index]!;
    const name = key.toString('latin1');
    if (!this.#values.has(name)) await this.#readAhead(listing, index, signal);
    const value = this.#values.get(name);
    if (value !== undefined) return value;
    throw new WardenError('etcd-failed', `the cluster listed ${displayKey(key)}, but did not return it at the same revision`);
  }

  async #readAhead(listing: Listing, index: number, signal: AbortSignal): Promise<void> {
    const groupSize = this.#hasTimedOut ? 1 : this.#groupSize;
    try {
      await this.#readRuns(listing, runsOf(listing, index, groupSize), signal);
    } catch (error) {
      // On a thin link, concurrent responses can time each other out. A proxy can limit the size of a response.
      const isTimeout = isRequestTimeout(error, signal);
      const isTooLarge = error instanceof WardenError && isTooLargeError(error);
      if (groupSize === 1 || !(isTimeout || isTooLarge)) throw error;
      this.#hasTimedOut = isTimeout;
      this.#groupSize = 1;
      await this.#readAhead(listing, index, signal);
    }
  }

  async #readRuns({ records }: Listing, runs: readonly Run[], signal: AbortSignal): Promise<void> {
    const stopped = new AbortController();
    const untilStopped = AbortSignal.any([signal, stopped.signal]);
    const requests = runs.map(({ first, last }) => this.#live.getAll(records[first]!.key, records[last]!.key, untilStopped));
    const found = (await Promise.all(requests).finally(() => stopped.abort())).flat();
    this.#values = new Map(found.map(({ key, value }) => [key.toString('latin1'), value]));
    if (found.length > 0) this.#groupSize = Math.min(2 * this.#groupSize, fittingKeysOf([...this.#values.values()]));
  }
}

/** Covers the key at `index`, and the next ones that will probably be needed. The runs have at most `maxKeys` keys in all. */
function runsOf({ records, writtenAfter }: Listing, index: number, maxKeys: number): Run[] {
  const runs: Run[] = [{ first: index, last: index }];
  let keys = 1;
  for (let at = index + 1; at < records.length && keys < maxKeys; at += 1) {
    if (records[at]!.modRevision <= writtenAfter) continue;
    const run = runs.at(-1)!;
    const distance = at - run.last;
    const extendsRun = distance <= MAX_GAP_KEYS + 1;
    keys += extendsRun ? distance : 1;
    if (keys > maxKeys) break;
    if (extendsRun) run.last = at;
    else runs.push({ first: at, last: at });
  }
  return runs;
}

/** Whether one request has timed out, and not the whole operation. */
export function isRequestTimeout(error: unknown, signal: AbortSignal): boolean {
  return !signal.aborted && error instanceof WardenError && error.code === 'timeout';
}
