/**
 * Compares two backups, or a backup and the running cluster. Both sides yield their keys in order, so only one key per
 * side is in memory.
 */
import type { KeyDirectory, KeyRange } from './types.ts';
import { liveAt } from './revisions.ts';
import { type UnreadValue, unreadValueOf } from './values.ts';

export interface SideKey extends UnreadValue {
  readonly key: Buffer;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  /** 0n means no lease. */
  readonly lease: bigint;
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
  readonly signal: AbortSignal;
  readonly counts: DiffCounts;
}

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
  before: DiffSide<Key>,
  after: DiffSide<Key>,
  options: DiffOptions,
): AsyncGenerator<Difference<Key>, void, undefined> {
  const { range, signal, counts, compare = (old, next) => compareKeys(old, next, options) } = options;
  const olds = before.keys(range, signal)[Symbol.asyncIterator]();
  const news = after.keys(range, signal)[Symbol.asyncIterator]();
  try {
    let [old, next] = [await olds.next(), await news.next()];
    while (old.done !== true || next.done !== true) {
      signal.throwIfAborted();
      const order = old.done === true ? 1 : next.done === true ? -1 : Buffer.compare(old.value.key, next.value.key);
      const kind = order < 0 ? 'removed' : order > 0 ? 'added' : await compare(old.value, next.value);
      const [before, after] = [order > 0 ? undefined : old.value!, order < 0 ? undefined : next.value!];
      const { key } = (before ?? after)!;
      const differs = kind !== 'same' && kind !== 'rewritten';
      const own = differs && options.own?.(key) === true;
      counts[own ? 'own' : kind] += 1;
      if (differs && !own) yield { kind, key, before, after };
      if (order <= 0) old = await olds.next();
      if (order >= 0) next = await news.next();
    }
  } finally {
    // If the caller stops early, this closes scratch files and requests.
    await olds.return?.(undefined);
    await news.return?.(undefined);
  }
}

async function compareKeys(
  before: SideKey,
  after: SideKey,
  { sameHistory, signal }: DiffOptions,
): Promise<'same' | 'rewritten' | 'changed'> {
  const identical =
    before.modRevision === after.modRevision && before.createRevision === after.createRevision && before.version === after.version;
  if (sameHistory && identical) return 'same';
  if (before.lease !== after.lease) return 'changed';
  if (before.valueBytes !== undefined && after.valueBytes !== undefined && before.valueBytes !== after.valueBytes) return 'changed';
  const value = Buffer.from(await before.value(signal)); // Both sides may share a buffer.
  if (!value.equals(await after.value(signal))) return 'changed';
  return identical ? 'same' : 'rewritten';
}
