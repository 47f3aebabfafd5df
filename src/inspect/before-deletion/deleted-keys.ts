/**
 * Finds the keys that are missing now, and the last value of each, from their changes in reverse order. Pure.
 *
 * Example: etcd has revisions 50 to 60, with the tombstone of `b` at 55, so the value of `b` at 54 is exact. A backup ends
 * at 30, and has `a`, which etcd lacks. So `a` was gone by 50, and its value at 30 may be stale. If the change log has 31
 * to 50, it shows the tombstone of `a` and the write before it.
 */
import type { Backup } from '../../catalog/types.ts';
import type { RevisionRange, StoredSegment } from '../../changes/segments/segments.ts';
import { keyText } from '../../etcd/kv/keys-client.ts';
import { compareBigints, maxOf, minOf } from '../../util/values.ts';
import { MAX_CHANGES } from '../put/plan.ts';
import type { KeyEntry, KeyRevision } from '../types.ts';

export type ValueSource =
  | { readonly kind: 'etcd' }
  | { readonly kind: 'change-log'; readonly segment: StoredSegment }
  | { readonly kind: 'backup'; readonly backup: Backup };

export interface DeletedKey {
  readonly key: Buffer;
  /** The last write that is known. */
  readonly put: KeyRevision;
  readonly source: ValueSource;
  /** The key had that value at least until this revision. */
  readonly intactUntil: bigint;
  /** The key was gone by this revision. */
  readonly by: bigint;
  /** Whether a source covers the time just before the deletion. Otherwise the value may be stale. */
  readonly isExact: boolean;
}

/** Which deletions to undo. */
export interface DeletionFilter {
  /** Undefined: only the newest deletion. */
  readonly from: bigint | undefined;
  /** Whether the deletion of a key with a lease counts on its own. Most of those are expiries. */
  readonly includesLeased: boolean;
}

export interface ChosenDeletions {
  /** Newest first, like `earlier`. */
  readonly keys: readonly DeletedKey[];
  /** The missing keys without a lease that were deleted before. */
  readonly earlier: readonly DeletedKey[];
  /** The number of keys whose deletion is known and would count, but whose value no source has. */
  readonly valueless: number;
  /** The number of missing keys that had a lease, whether chosen or not. */
  readonly leased: number;
}

/** Bounds the memory for the names of keys. */
export const MAX_TRACKED_KEYS = 500_000;

/** One key is enough to recognize a deletion that was undone. */
const MAX_RECREATED = 100;

export class DeletedKeys {
  /** The changes after this revision have been added, or are unknown. */
  until: bigint;
  /** The ranges of revisions that no source has, newest first. */
  readonly gaps: RevisionRange[] = [];
  /** Some keys that exist again, each with the end of its previous life. Only the stores add them. */
  readonly recreated: DeletedKey[] = [];
  readonly #last: bigint;
  readonly #maxKept: number;
  readonly #unleased: DeletedKey[] = [];
  readonly #leased: DeletedKey[] = [];
  /** Older changes of these keys do not matter. */
  readonly #settled = new Set<string>();
  /** The newest and the oldest tombstone of each key whose last write is still unknown. */
  readonly #pending = new Map<string, { readonly by: bigint; readonly oldest: bigint }>();
  /** The keys that exist and were written only once, each with the revision by which a previous life had ended. */
  readonly #writtenOnce = new Map<string, bigint>();
  /** The changes that are added now have no gap up to this revision. */
  #knownUntil: bigint;
  /** A key that no newer source has shown was gone by this revision. Undefined while the history of etcd is added. */
  #goneBy: bigint | undefined;

  /**
   * @param head the revision of the running cluster
   * @param last later deletions are ignored
   * @param maxKept one more than can be written, so that the writer refuses instead of restoring a part
   */
  constructor(head: bigint, last = head, maxKept = MAX_CHANGES + 1) {
    this.until = head;
    this.#knownUntil = head;
    this.#last = last;
    this.#maxKept = maxKept;
  }

  /** Older sources cannot be added then, because it is no longer known which keys exist. */
  get isFull(): boolean {
    return this.#settled.size + this.#pending.size >= MAX_TRACKED_KEYS;
  }

  isTracked(key: Buffer): boolean {
    return this.#settled.has(keyText(key));
  }

  /** Continues with an older source, which ends at this revision. */
  continueAt(last: bigint): void {
    if (last >= this.until) return;
    this.gaps.push({ first: last + 1n, last: this.until });
    this.#knownUntil = last;
    this.until = last;
  }

  /** Adds a key of a snapshot whose history starts at `first`. A compaction may have removed only some keys that were deleted by then. */
  addEntry({ key, revisions }: KeyEntry, first: bigint, source: ValueSource): void {
    for (const change of revisions.toReversed()) {
      if (change.main > this.until) continue;
      this.addChange(key, change, source);
      if (change.main <= first) return;
      if (!change.tombstone && !this.#writtenOnce.has(keyText(key))) return;
    }
  }

  /** All keys of a snapshot have been added. Its history starts at `first`. */
  finishSnapshot(first: bigint): void {
    this.until = minOf(this.until, first);
    this.#goneBy = this.until;
  }

  /** @param key is kept */
  addChange(key: Buffer, change: KeyRevision, source: ValueSource): void {
    const name = keyText(key);
    if (this.#settled.has(name)) return this.#addPreviousLife(name, key, change, source);
    const pending = this.#pending.get(name);
    if (change.tombstone) {
      this.#pending.set(name, { by: pending?.by ?? change.main, oldest: change.main });
      return;
    }
    this.#pending.delete(name);
    if (!this.isFull) this.#settled.add(name);
    const by = pending?.by ?? this.#goneBy;
    if (by === undefined) {
      if (change.version === 1n && change.lease === 0n && !this.isFull) this.#writtenOnce.set(name, change.main - 1n);
      return;
    }
    const intactUntil = minOf(this.#knownUntil, (pending?.oldest ?? by) - 1n);
    this.#keep({ key, put: change, source, intactUntil, by, isExact: intactUntil + 1n === by });
  }

  /** Adds a key of another cluster's backup, whose revisions are unrelated. */
  addUnrelated(key: Buffer, put: KeyRevision, backup: Backup): void {
    const name = keyText(key);
    if (this.#settled.has(name)) return;
    this.#pending.delete(name);
    const intactUntil = BigInt(backup.manifest.revision);
    this.#keep({ key, put, source: { kind: 'backup', backup }, intactUntil, by: this.until, isExact: false });
  }

  /** Whether older sources can no longer change the chosen keys. Call it only after {@link finishSnapshot}. */
  isSettled(filter: DeletionFilter): boolean {
    const from = filter.from ?? this.#newestOf(filter);
    return this.until <= 1n || (from !== undefined && from > this.until);
  }

  choose(filter: DeletionFilter): ChosenDeletions {
    const from = filter.from ?? maxOf(this.#newestOf(filter) ?? 0n, this.#newestValueless());
    const isChosen = ({ by }: { readonly by: bigint }): boolean => from <= by && by <= this.#last;
    const unleased = this.#newestFirst(this.#unleased);
    const chosen = unleased.filter(isChosen);
    const revisions = new Set(chosen.map(({ by }) => by));
    const countsAlone = filter.includesLeased && (filter.from !== undefined || chosen.length === 0);
    const counts = (each: DeletedKey): boolean =>
      countsAlone ? isChosen(each) : revisions.has(each.by) && (each.isExact || filter.includesLeased);
    return {
      keys: [...chosen, ...this.#newestFirst(this.#leased).filter(counts)].sort(byNewest),
      earlier: unleased.slice(chosen.length),
      valueless: [...this.#pending.values()].filter(isChosen).length,
      leased: this.#leased.length,
    };
  }

  #addPreviousLife(name: string, key: Buffer, change: KeyRevision, source: ValueSource): void {
    const endedBy = this.#writtenOnce.get(name);
    if (endedBy === undefined || change.main > endedBy) return;
    if (change.tombstone) {
      this.#writtenOnce.set(name, change.main);
      return;
    }
    this.#writtenOnce.delete(name);
    if (source.kind === 'etcd' || change.lease !== 0n || this.recreated.length === MAX_RECREATED) return;
    const by = minOf(endedBy, this.#goneBy ?? endedBy);
    const intactUntil = minOf(this.#knownUntil, by - 1n);
    this.recreated.push({ key, put: change, source, intactUntil, by, isExact: intactUntil + 1n === by });
  }

  #newestOf({ includesLeased }: DeletionFilter): bigint | undefined {
    const leased = includesLeased ? this.#newestFirst(this.#leased)[0] : undefined;
    return (this.#newestFirst(this.#unleased)[0] ?? leased)?.by;
  }

  /** An older deletion must not be undone in place of one whose values are lost. */
  #newestValueless(): bigint {
    return [...this.#pending.values()].reduce((newest, { by }) => (by <= this.#last ? maxOf(newest, by) : newest), 0n);
  }

  #keep(deleted: DeletedKey): void {
    if (deleted.by > this.#last) return;
    const kept = deleted.put.lease === 0n ? this.#unleased : this.#leased;
    kept.push(deleted);
    if (kept.length >= 2 * this.#maxKept) this.#newestFirst(kept);
  }

  /** Sorts in place, and drops the oldest deletions beyond the limit. */
  #newestFirst(kept: DeletedKey[]): DeletedKey[] {
    kept.sort(byNewest);
    kept.length = Math.min(kept.length, this.#maxKept);
    return kept;
  }
}

function byNewest(a: DeletedKey, b: DeletedKey): number {
  return compareBigints(b.by, a.by);
}
