/** Reports database usage by key prefix, as `du` does for a disk. Memory use does not depend on the number of keys. */
import { displayKey } from './display/text.ts';
import { changeAt } from './revisions.ts';
import type { KeyEntry } from './types.ts';

export interface PrefixSize {
  /** Undefined for the sum of the smallest prefixes. */
  readonly prefix: Buffer | undefined;
  readonly keys: number;
  /** The size of the live keys and their values. */
  readonly liveBytes: number;
  /** Older changes and deletions, which the next compaction can remove. */
  readonly historyRecords: number;
  readonly historyBytes: number;
}

export interface Summary {
  /** Largest first. */
  readonly prefixes: readonly PrefixSize[];
  readonly total: Omit<PrefixSize, 'prefix'>;
}

export interface SummaryOptions {
  /** Changes after this revision are ignored. */
  readonly revision: bigint;
  /** The maximum number of separators in a prefix, not counting a leading one. */
  readonly depth: number;
  readonly separator: Buffer;
  /** Beyond this number of prefixes, the smallest are merged. */
  readonly maxPrefixes?: number;
}

interface Counts {
  keys: number;
  liveBytes: number;
  historyRecords: number;
  historyBytes: number;
}

/** This depth yields prefixes such as `/registry/pods/` for Kubernetes. */
export const PREFIX_DEPTH = 2;
/** Prefixes are truncated because a key can be a megabyte long. */
const MAX_DISPLAY_LENGTH = 120;

export function displayPrefix(prefix: Buffer | undefined): string {
  if (prefix === undefined) return '(many small prefixes)';
  if (prefix.length === 0) return '(no separator)';
  const shown = displayKey(prefix);
  return shown.length > MAX_DISPLAY_LENGTH ? `${shown.slice(0, MAX_DISPLAY_LENGTH)}...` : shown;
}

export async function summarize(entries: AsyncIterable<KeyEntry>, options: SummaryOptions): Promise<Summary> {
  const grouped = new Groups(noCounts(), ({ liveBytes, historyBytes }) => liveBytes + historyBytes, options.maxPrefixes);
  for await (const entry of entries) {
    const counts = countEntry(entry, options.revision);
    if (counts.keys + counts.historyRecords > 0)
      grouped.add(prefixOf(entry.key, options.depth, options.separator).toString('latin1'), counts);
  }
  const { groups, total } = grouped.result();
  return {
    prefixes: groups.map(({ name, counts }) => ({ prefix: name === undefined ? undefined : Buffer.from(name, 'latin1'), ...counts })),
    total,
  };
}

/** The key up to its `depth`-th or last separator, like the directory part of a file path. */
export function prefixOf(key: Buffer, depth: number, separator: Buffer): Buffer {
  let end = 0;
  for (let level = 0, from = key.subarray(0, separator.length).equals(separator) ? separator.length : 0; level < depth; level += 1) {
    const at = key.indexOf(separator, from);
    if (at === -1) break;
    from = end = at + separator.length;
  }
  return key.subarray(0, end);
}

function countEntry(entry: KeyEntry, revision: bigint): Counts {
  const counts = noCounts();
  const last = changeAt(entry, revision);
  for (const change of entry.revisions) {
    if (change.main > revision) break;
    // Each record contains the full key and the full value.
    const bytes = entry.key.length + change.valueBytes;
    // See liveAt about records without a key.
    if (change === last && !change.tombstone && entry.key.length > 0) {
      counts.keys += 1;
      counts.liveBytes += bytes;
    } else {
      counts.historyRecords += 1;
      counts.historyBytes += bytes;
    }
  }
  return counts;
}

function noCounts(): Counts {
  return { keys: 0, liveBytes: 0, historyRecords: 0, historyBytes: 0 };
}

// Sums counts by group. To bound memory, the smallest groups are merged when there are too many.

export interface Group<Counts> {
  /** Undefined for the group that merges many small groups. */
  readonly name: string | undefined;
  readonly counts: Counts;
}

export interface Grouped<Counts> {
  /** Largest first. */
  readonly groups: readonly Group<Counts>[];
  readonly total: Counts;
}

/** Each group needs 200 bytes of memory. Keys without separators can produce one group per key. */
const MAX_GROUPS = 50_000;
/** Limits the total length of group names: a key can be a megabyte long, and so can its prefix. */
const MAX_TOTAL_NAME_LENGTH = 32 * 2 ** 20;

export class Groups<Counts extends { [Name in keyof Counts]: number }> {
  readonly #zero: Counts;
  readonly #sizeOf: (counts: Counts) => number;
  readonly #maxGroups: number;
  readonly #total: Counts;
  #groups = new Map<string, Counts>();
  #nameLength = 0;
  #others: Counts | undefined;

  /**
   * @param zero all counts set to 0
   * @param sizeOf ranks the groups by size
   */
  constructor(zero: Counts, sizeOf: (counts: Counts) => number, maxGroups = MAX_GROUPS) {
    this.#zero = zero;
    this.#sizeOf = sizeOf;
    this.#maxGroups = maxGroups;
    this.#total = { ...zero };
  }

  /** @param name undefined for the merged small groups of another result */
  add(name: string | undefined, counts: Counts): void {
    this.#sum(this.#total, counts);
    if (name === undefined) return this.#sum((this.#others ??= { ...this.#zero }), counts);
    const group = this.#groups.get(name);
    if (group !== undefined) return this.#sum(group, counts);
    this.#groups.set(name, { ...counts });
    this.#nameLength += name.length;
    if (this.#groups.size > this.#maxGroups || this.#nameLength > MAX_TOTAL_NAME_LENGTH) this.#foldSmallest();
  }

  result(): Grouped<Counts> {
    const groups: Group<Counts>[] = [...this.#groups].map(([name, counts]) => ({ name, counts }));
    if (this.#others !== undefined) groups.push({ name: undefined, counts: this.#others });
    return { groups: groups.sort((a, b) => this.#sizeOf(b.counts) - this.#sizeOf(a.counts)), total: this.#total };
  }

  /** Keeps the larger half. */
  #foldSmallest(): void {
    const bySize = [...this.#groups].sort(([, a], [, b]) => this.#sizeOf(b) - this.#sizeOf(a));
    const kept = bySize.splice(0, Math.floor(bySize.length / 2));
    this.#others ??= { ...this.#zero };
    for (const [, counts] of bySize) this.#sum(this.#others, counts);
    this.#groups = new Map(kept);
    this.#nameLength = kept.reduce((sum, [name]) => sum + name.length, 0);
  }

  #sum(into: Counts, more: Counts): void {
    for (const name in this.#zero) (into as Record<string, number>)[name]! += more[name];
  }
}
