/** Presents the running cluster as one side of a diff. */
import type { LiveRange } from '../etcd/kv/live-range.ts';
import { NUL } from '../etcd/kv/pages.ts';
import type { KeyValue } from '../mvcc/key-value.ts';
import { pushAll } from '../util/values.ts';
import type { DiffSide, SideKey } from './diff.ts';
import { isRequestTimeout, LiveValues } from './live-values.ts';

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
  for await (const page of pages)
    for (const record of page) yield { ...sideKeyOf(record, async () => record.value), heldBytes: record.value.length };
}

/** @param writtenAfter only values that are newer than this revision are read ahead */
async function* withValuesOnDemand(pages: Pages, values: LiveValues, writtenAfter: bigint): AsyncGenerator<SideKey, void, undefined> {
  for await (const page of pages) {
    const listing = { records: page, writtenAfter };
    for (const [index, record] of page.entries()) yield sideKeyOf(record, (signal) => values.read(listing, index, signal));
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
