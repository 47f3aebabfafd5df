/** Compares the data that a restore would bring back with the current data. Memory use does not depend on the number of keys. */
import { createHash } from 'node:crypto';
import { collectGarbage } from '../../archive/free-memory.ts';
import { type DiffCounts, differences, type DiffSide, noDifferences, type SideKey } from '../../inspect/diff.ts';
import { afterPrefix } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { mapValues } from '../../inspect/values.ts';
import { isWanted } from '../build/database/records.ts';
import type { Content } from '../build/types.ts';
import { Tally } from './tally.ts';

export interface PreviewKey extends SideKey {
  /** The digest of the value, if the value was read together with the key. */
  readonly digest?: string | undefined;
}

export interface Comparison {
  readonly now: DiffSide<PreviewKey>;
  readonly restored: DiffSide<PreviewKey>;
  /** If true, equal revisions imply equal values and different revisions imply a change. Otherwise the values are compared. */
  readonly sameHistory: boolean;
  /** The ranges are compared in this order. */
  readonly ranges: readonly KeyRange[];
  /** The number of priority ranges at the start of `ranges`. The remaining ranges are in key order. */
  readonly first: number;
  /** Matches etcd-warden's own keys, which are ignored. */
  readonly own: (key: Buffer) => boolean;
  readonly tally: Tally;
  readonly signal: AbortSignal;
  /** Updated during the comparison, so that it still shows the progress after an error. */
  readonly reached: ComparisonProgress;
}

export interface ComparisonProgress {
  counts: DiffCounts;
  /** The number of completed ranges. */
  ranges: number;
  /** The last compared key, unless only the priority ranges were read. */
  key: Buffer | undefined;
}

export function initialProgress(): ComparisonProgress {
  return { counts: noDifferences(), ranges: 0, key: undefined };
}

/**
 * The batch size for keys whose values must be compared. A batch is read from the backup in file order, because
 * otherwise each value would cost a whole frame.
 */
const VALUE_BATCH_SIZE = 10_000;

/** V8 would let 100 MiB of unreferenced keys accumulate before it collects them. */
const KEYS_PER_COLLECTION = 50_000;

interface Undecided {
  readonly key: Buffer;
  readonly now: PreviewKey;
  readonly restored: PreviewKey;
}

export async function compareData(comparison: Comparison): Promise<void> {
  const { now, restored, sameHistory, ranges, first, own, tally, signal, reached } = comparison;
  const undecided: Undecided[] = [];
  // A key whose value waits in a batch has not been compared yet.
  const advanceTo = (key: Buffer): void => {
    reached.key = undecided[0]?.key ?? key;
  };
  let seen = 0;
  const compare = (before: SideKey, after: SideKey): 'same' | 'changed' => {
    advanceTo(after.key);
    seen += 1;
    if (seen % KEYS_PER_COLLECTION === 0) collectGarbage();
    // Within one history, every write has its own revision.
    return sameHistory && before.modRevision === after.modRevision ? 'same' : 'changed';
  };
  const { counts } = reached;
  for (const [index, range] of ranges.entries()) {
    if (index <= first) reached.key = undefined;
    const options = { range, sameHistory, own, compare, signal, counts };
    for await (const { kind, key, before, after } of differences(now, restored, options)) {
      advanceTo(key);
      if (kind === 'removed') tally.add(key, 'gone', before.lease !== 0n);
      else if (kind === 'added') tally.add(key, 'back', after.lease !== 0n);
      else if (sameHistory || before.valueBytes !== after.valueBytes || before.lease !== after.lease)
        tally.add(key, 'changed', before.lease !== 0n);
      else if (undecided.push({ key, now: before, restored: after }) >= VALUE_BATCH_SIZE)
        await compareValues(undecided.splice(0), comparison);
    }
    await compareValues(undecided.splice(0), comparison);
    reached.ranges += 1;
  }
}

async function compareValues(undecided: readonly Undecided[], { tally, signal, reached }: Comparison): Promise<void> {
  const currentSides = undecided.map((each) => each.now);
  const now = await readDigests(currentSides, signal);
  const restoredSides = undecided.map((each) => each.restored);
  const restored = await readDigests(restoredSides, signal);
  for (const [index, { key, now: present }] of undecided.entries()) {
    if (now[index] === restored[index]) {
      reached.counts.changed -= 1;
      reached.counts.same += 1;
    } else tally.add(key, 'changed', present.lease !== 0n);
  }
}

async function readDigests(keys: readonly PreviewKey[], signal: AbortSignal): Promise<string[]> {
  const unread = keys.filter(({ digest }) => digest === undefined);
  const read = (await mapValues(unread, digestOf, signal)).values();
  return keys.map(({ digest }) => digest ?? read.next().value!);
}

/** Returns a string, because a small Buffer takes ten times as much memory. */
export function digestOf(value: Buffer): string {
  return createHash('sha256').update(value).digest('binary');
}

/** Returns ranges that cover the keys with these prefixes first, then all other keys in order. */
export function prefixesFirst(prefixes: readonly Buffer[]): KeyRange[] {
  const first = prefixes.map((prefix) => ({ from: prefix, to: afterPrefix(prefix) }));
  const others: KeyRange[] = [];
  let from: Buffer | undefined;
  for (const range of first.toSorted((a, b) => Buffer.compare(a.from, b.from))) {
    others.push({ from, to: range.from });
    from = range.to;
  }
  return [...first, ...others, { from }];
}

/** Keys that `--only` and `--without` exclude from the restore disappear too. */
export function restrictedTo(content: Pick<Content, 'only' | 'without'>, side: DiffSide<PreviewKey>): DiffSide<PreviewKey> {
  if (content.only.length + content.without.length === 0) return side;
  return {
    async *keys(range, signal) {
      for await (const each of side.keys(range, signal)) if (isWanted(each.key, content)) yield each;
    },
  };
}
