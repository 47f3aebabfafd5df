/** Presents the running cluster as one side of a diff. */
import { WardenError } from '../errors.ts';
import type { LiveRange } from '../etcd/kv/live-range.ts';
import { fittingKeysOf, NUL } from '../etcd/kv/pages.ts';
import type { KeyValue } from '../mvcc/key-value.ts';
import { pushAll } from '../util/values.ts';
import type { DiffSide, SideKey } from './diff.ts';
import { displayKey } from './display/text.ts';

type Pages = AsyncIterable<readonly KeyValue[]>;

/** The snapshot with which the cluster is compared. */
export interface OtherSide {
  readonly keys: DiffSide;
  readonly revision: bigint;
  /** If true, only values that were written after `revision` are compared. */
  readonly sameHistory: boolean;
}

/** Changed values are requested together if they are among this many keys. */
const LOOKAHEAD_KEYS = 2_000;

/** Reads one small page at a time, for callers that may stop early. */
export function liveSide(live: LiveRange): DiffSide {
  return { keys: (range, signal) => withValuesOnDemand(live.pages(range, signal), new LiveValues(live), 0n) };
}

export function comparedLiveSide(live: LiveRange, other: OtherSide): DiffSide {
  const fast: DiffSide = {
    keys(range, signal) {
      const pages = live.comparisonPages(range, { expected: other.keys.keys(range, signal), keysOnly: other.sameHistory }, signal);
      return other.sameHistory ? withValuesOnDemand(joinPages(pages), new LiveValues(live), other.revision) : withOwnValues(pages);
    },
  };
  return withFallbackOnTimeout(fast, liveSide(live));
}

/** Continues with `slow` after the first timeout, because large or concurrent pages can be too much for a thin link. */
export function withFallbackOnTimeout<Key extends SideKey>(fast: DiffSide<Key>, slow: DiffSide<Key>): DiffSide<Key> {
  let hasTimedOut = false;
  return {
    async *keys(range, signal) {
      if (hasTimedOut) return yield* slow.keys(range, signal);
      let last: Key | undefined;
      try {
        for await (last of fast.keys(range, signal)) yield last;
      } catch (error) {
        if (!isRequestTimeout(error, signal)) throw error;
        hasTimedOut = true;
        const from = last === undefined ? range.from : Buffer.concat([last.key, NUL]);
        yield* slow.keys({ ...range, from }, signal);
      }
    },
  };
}

async function* withOwnValues(pages: Pages): AsyncGenerator<SideKey, void, undefined> {
  for await (const page of pages) for (const record of page) yield sideKeyOf(record, async () => record.value);
}

/** @param writtenAfter only values that are newer than this revision are read ahead */
async function* withValuesOnDemand(pages: Pages, values: LiveValues, writtenAfter: bigint): AsyncGenerator<SideKey, void, undefined> {
  for await (const page of pages) {
    const likely = page.filter(({ modRevision }) => modRevision > writtenAfter).map(({ key }) => key);
    for (const record of page) yield sideKeyOf(record, (signal) => values.read(record.key, likely, signal));
  }
}

async function* joinPages(pages: Pages): Pages {
  const joined: KeyValue[] = [];
  for await (const page of pages) {
    pushAll(joined, page);
    if (joined.length >= LOOKAHEAD_KEYS) yield joined.splice(0);
  }
  yield joined;
}

function sideKeyOf({ key, createRevision, modRevision, version, lease }: KeyValue, value: SideKey['value']): SideKey {
  return { key, createRevision, modRevision, version, lease, valueBytes: undefined, value };
}

// Reads the values of listed keys on demand. Each read also fetches the values that will probably be needed next.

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
function isRequestTimeout(error: unknown, signal: AbortSignal): boolean {
  return !signal.aborted && error instanceof WardenError && error.code === 'timeout';
}
