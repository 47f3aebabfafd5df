/**
 * Compares two backups, or a backup and the running cluster. Both sides yield their keys in order, so only one batch
 * of keys is in memory.
 */
import type { KeyDirectory, KeyRange } from './types.ts';
import { liveAt } from './revisions.ts';
import { inBatches, readValues, type UnreadValue, unreadValueOf } from './values.ts';

export interface SideKey extends UnreadValue {
  readonly key: Buffer;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  /** 0n means no lease. */
  readonly lease: bigint;
  /** The size of a value that arrived with the key, and stays in memory with it. */
  readonly heldBytes?: number | undefined;
}

export interface DiffSide<Key extends SideKey = SideKey> {
  keys(range: KeyRange, signal: AbortSignal): AsyncIterable<Key>;
}

export type Difference<Key extends SideKey = SideKey> =
  | { readonly kind: 'added'; readonly key: Buffer; readonly before: undefined; readonly after: Key }
  | { readonly kind: 'removed'; readonly key: Buffer; readonly before: Key; readonly after: undefined }
  | { readonly kind: 'changed'; readonly key: Buffer; readonly before: Key; readonly after: Key };

export interface DiffCounts {
  added: number;
  removed: number;
  changed: number;
  /** Keys that were rewritten with the same value and lease. */
  rewritten: number;
  same: number;
  /** Differences in etcd-warden's own keys, which are not listed. */
  own: number;
}

export interface DiffOptions {
  readonly range: KeyRange;
  /** Both sides have the same history, so equal revisions mean equal values. */
  readonly sameHistory: boolean;
  /** Whether a key belongs to etcd-warden. */
  readonly own?: ((key: Buffer) => boolean) | undefined;
  /** Compares a key that exists on both sides. Default: by revision within the same history, otherwise by value. */
  readonly compare?: ((before: SideKey, after: SideKey) => 'same' | 'changed') | undefined;
  /** The differences whose values the caller will read. This affects only the speed. */
  readonly readsValuesOf?: readonly Difference['kind'][] | undefined;
  readonly signal: AbortSignal;
  readonly counts: DiffCounts;
}

/** One key on both sides. At least one side has it. */
interface Pair<Key extends SideKey> {
  readonly before: Key | undefined;
  readonly after: Key | undefined;
}

type Verdict = Difference['kind'] | 'same' | 'rewritten';

const BATCH_KEYS = 10_000;

export function noDifferences(): DiffCounts {
  return { added: 0, removed: 0, changed: 0, rewritten: 0, same: 0, own: 0 };
}

export function snapshotSide(directory: KeyDirectory, revision: bigint): DiffSide {
  return {
    async *keys(range, signal) {
      for await (const entry of directory.entries(range, signal)) {
        const live = liveAt(entry, revision);
        if (live === undefined) continue;
        const { createRevision, main, version, lease } = live;
        yield { key: entry.key, createRevision, modRevision: main, version, lease, ...unreadValueOf(directory, entry, live) };
      }
    },
  };
}

export async function* differences<Key extends SideKey>(
  beforeSide: DiffSide<Key>,
  afterSide: DiffSide<Key>,
  options: DiffOptions,
): AsyncGenerator<Difference<Key>, void, undefined> {
  const { range, signal, counts, compare } = options;
  const merged = pairsOf(beforeSide.keys(range, signal), afterSide.keys(range, signal), signal);
  const pairs = compare === undefined ? withStoredValues(merged, options) : merged;
  for await (const pair of pairs) {
    const { before, after } = pair;
    const kind = verdictWithoutValues(pair, options) ?? (await compareValues(before!, after!, signal));
    const { key } = (before ?? after)!;
    const differs = kind !== 'same' && kind !== 'rewritten';
    const own = differs && options.own?.(key) === true;
    counts[own ? 'own' : kind] += 1;
    if (differs && !own) yield { kind, key, before, after } as Difference<Key>;
  }
}

async function* pairsOf<Key extends SideKey>(
  beforeKeys: AsyncIterable<Key>,
  afterKeys: AsyncIterable<Key>,
  signal: AbortSignal,
): AsyncGenerator<Pair<Key>, void, undefined> {
  const olds = beforeKeys[Symbol.asyncIterator]();
  const news = afterKeys[Symbol.asyncIterator]();
  try {
    let [old, next] = [await olds.next(), await news.next()];
    while (old.done !== true || next.done !== true) {
      signal.throwIfAborted();
      const order = old.done === true ? 1 : next.done === true ? -1 : Buffer.compare(old.value.key, next.value.key);
      yield { before: order > 0 ? undefined : old.value, after: order < 0 ? undefined : next.value };
      if (order <= 0) old = await olds.next();
      if (order >= 0) next = await news.next();
    }
  } finally {
    // If the caller stops early, this closes scratch files and requests.
    await olds.return?.(undefined);
    await news.return?.(undefined);
  }
}

/** @returns undefined if only the values can decide */
function verdictWithoutValues({ before, after }: Pair<SideKey>, { sameHistory, compare }: DiffOptions): Verdict | undefined {
  if (before === undefined) return 'added';
  if (after === undefined) return 'removed';
  if (compare !== undefined) return compare(before, after);
  if (sameHistory && isSameWrite(before, after)) return 'same';
  if (before.lease !== after.lease) return 'changed';
  const areSizesKnown = before.valueBytes !== undefined && after.valueBytes !== undefined;
  return areSizesKnown && before.valueBytes !== after.valueBytes ? 'changed' : undefined;
}

async function compareValues(before: SideKey, after: SideKey, signal: AbortSignal): Promise<Verdict> {
  const value = Buffer.from(await before.value(signal)); // Both sides may share a buffer.
  if (!value.equals(await after.value(signal))) return 'changed';
  return isSameWrite(before, after) ? 'same' : 'rewritten';
}

function isSameWrite(before: SideKey, after: SideKey): boolean {
  return before.modRevision === after.modRevision && before.createRevision === after.createRevision && before.version === after.version;
}

/** Reads the needed values of snapshots in batches, in file order. In key order, each value could cost a whole frame. */
async function* withStoredValues<Key extends SideKey>(
  pairs: AsyncIterable<Pair<Key>>,
  options: DiffOptions,
): AsyncGenerator<Pair<Key>, void, undefined> {
  const readVerdicts = new Set<Verdict | undefined>([undefined, ...(options.readsValuesOf ?? [])]);
  const needsValues = (pair: Pair<Key>): boolean => readVerdicts.has(verdictWithoutValues(pair, options));
  function bytesOf(pair: Pair<Key>): number {
    const { before, after } = pair;
    const held = (before?.heldBytes ?? 0) + (after?.heldBytes ?? 0);
    const toRead = needsValues(pair) ? (before?.valueBytes ?? 0) + (after?.valueBytes ?? 0) : 0;
    return held + toRead;
  }
  for await (const batch of inBatches(pairs, BATCH_KEYS, bytesOf)) {
    const wanted = batch.filter(needsValues);
    const befores = await readStoredValues(wanted, 'before', options.signal);
    const afters = await readStoredValues(wanted, 'after', options.signal);
    for (const pair of batch) yield { before: befores.get(pair) ?? pair.before, after: afters.get(pair) ?? pair.after };
  }
}

/** Returns the keys of one side with their values in memory, if that side is a snapshot. */
async function readStoredValues<Key extends SideKey>(
  pairs: readonly Pair<Key>[],
  side: keyof Pair<Key>,
  signal: AbortSignal,
): Promise<Map<Pair<Key>, Key>> {
  const stored = pairs.filter((pair) => pair[side]?.at !== undefined);
  const keys = stored.map((pair) => pair[side]!);
  const read = await Array.fromAsync(readValues(keys, signal));
  return new Map(read.map(([key, value], index) => [stored[index]!, { ...key, value: async () => value }]));
}
