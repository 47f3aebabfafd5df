/** Finds the revision just before keys were deleted, from all known changes to those keys. Pure. */

export interface CountedChange {
  readonly main: bigint;
  readonly tombstone: boolean;
  readonly version: bigint;
}

export interface RevisionBeforeDeletions {
  /** The last revision at which the key count was highest. */
  readonly revision: bigint;
  /** The number of deletions after that revision. */
  readonly deletions: number;
}

/** Bounds memory: the keys of a large cluster can have millions of changes. */
const MAX_REVISIONS = 100_000;

export class DeletionSearch {
  readonly #maxRevisions: number;
  readonly #steps = new Map<bigint, { grown: number; deletions: number }>();
  #deletions = 0;
  #hasOverflowed = false;

  /** @param maxRevisions the maximum number of revisions to track */
  constructor(maxRevisions = MAX_REVISIONS) {
    this.#maxRevisions = maxRevisions;
  }

  get isEmpty(): boolean {
    return this.#steps.size === 0;
  }

  /** Whether keys were deleted, but across too many revisions to name one. Further changes cannot reset this. */
  get isUnclear(): boolean {
    return this.#hasOverflowed && this.#deletions > 0;
  }

  /** Accepts changes in any order. */
  add({ main, tombstone, version }: CountedChange): void {
    if (!tombstone && version !== 1n) return;
    this.#deletions += Number(tombstone);
    if (this.#hasOverflowed) return;
    const step = this.#steps.get(main) ?? { grown: 0, deletions: 0 };
    this.#steps.set(main, step);
    step.grown += tombstone ? -1 : 1;
    step.deletions += Number(tombstone);
    this.#hasOverflowed = this.#steps.size > this.#maxRevisions;
  }

  result(): RevisionBeforeDeletions | undefined {
    if (this.#hasOverflowed) return undefined;
    let [keys, maxKeys] = [0, 0];
    let after: RevisionBeforeDeletions | undefined;
    for (const [main, { grown, deletions }] of [...this.#steps].toSorted(([a], [b]) => Number(a - b))) {
      keys += grown;
      if (keys >= maxKeys) [maxKeys, after] = [keys, undefined];
      else after = { revision: after?.revision ?? main - 1n, deletions: (after?.deletions ?? 0) + deletions };
    }
    return after;
  }
}
