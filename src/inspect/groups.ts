/** Sums counts by group. To bound memory, the smallest groups are merged when there are too many. */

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
