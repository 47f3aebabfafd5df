/**
 * Finds the objects that were deleted in a range of revisions, from their states in reverse order. Pure.
 *
 * Example: the range is 41 to 60. Backup B has revisions 50 to 60, with the tombstone of `web` at 55, so `web` was intact
 * until 54. Backup A ends at 30, and also has `app`, which B lacks. So `app` was intact until 30, and gone by 50.
 */
import type { RevisionRange } from '../../changes/segments/segments.ts';
import { minOf } from '../../util/values.ts';
import type { KeyState } from './timeline.ts';

export interface ObjectState extends Pick<KeyState, 'main' | 'kind'> {
  /** In kubectl notation, such as `deployments.apps/web`. */
  readonly name: string;
  /** Whether the loss of this object would matter. */
  readonly counts: boolean;
}

export interface LostObject {
  readonly name: string;
  /** The last revision at which the object is known to be intact. */
  readonly intactUntil: bigint;
  /** Its deletion had begun by this revision. */
  readonly by: bigint;
}

export class LostObjects {
  readonly lost: LostObject[] = [];
  readonly #first: bigint;
  /** Older states of these objects change nothing. */
  readonly #settled = new Set<string>();
  /** For each deleted object whose last intact state is still unknown, the revision by which its deletion had begun. */
  readonly #pending = new Map<string, bigint>();
  /** The states that are added now have no gap up to this revision. */
  #knownUntil: bigint;
  /** After a gap, the revision by which an object was gone if no newer state has shown it. */
  #missingBy: bigint | undefined;

  constructor({ first, last }: RevisionRange) {
    this.#first = first;
    this.#knownUntil = last;
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  /** Whether the value of this object's next state is worth reading. */
  needsValue(name: string): boolean {
    return !this.#settled.has(name) && this.#deletedBy(name) !== undefined;
  }

  add({ name, main, kind, counts }: ObjectState): void {
    if (this.#settled.has(name)) return;
    const by = this.#deletedBy(name);
    const isInRange = main >= this.#first;
    const continuesDeletion = kind === 'absent' || (kind === 'terminating' && by !== undefined);
    if (continuesDeletion && isInRange) {
      this.#pending.set(name, main);
      return;
    }
    // This tombstone is that of an earlier object with the same name.
    if (kind === 'absent' && this.#pending.has(name)) return;
    this.#pending.delete(name);
    this.#settled.add(name);
    if (by === undefined || !counts) return;
    this.lost.push({ name, by, intactUntil: minOf(this.#knownUntil, by - 1n) });
  }

  /**
   * Continues with an older backup, and the changes since. All objects of the newer backup must have been added.
   * @param gap the revisions between the two, if their changes are unknown
   */
  goBack(gap: RevisionRange | undefined): void {
    if (gap !== undefined) this.#knownUntil = gap.first - 1n;
    this.#missingBy = gap?.last;
  }

  #deletedBy(name: string): bigint | undefined {
    return this.#pending.get(name) ?? this.#missingBy;
  }
}
