/**
 * Joins what backups and the change log know about one key, and finds its last state before a deletion. Pure.
 *
 * Example: backup A has revisions 10 to 20, and a namespace that was created at 12. Backup B has 50 to 60, and lacks it.
 * With these alone, the last known state is 20, and the deletion began between 21 and 50. If the change log has 21 to 49,
 * with a deletion timestamp written at 31 and the tombstone at 44, the last state is exactly 30.
 */
import { coverage, type RevisionRange } from '../../changes/segments/segments.ts';
import { compareBigints, minOf } from '../../util/values.ts';

export interface KeyState {
  /** The key has this state from this revision on. */
  readonly main: bigint;
  /** `terminating`: a Kubernetes object whose deletion has begun. */
  readonly kind: 'intact' | 'terminating' | 'absent';
  /** 0n if absent. */
  readonly createRevision: bigint;
  readonly deletionTime?: string | undefined;
}

export interface Deletion {
  /** The last revisions at which the data is known to be intact. */
  readonly intact: RevisionRange;
  /** The deletion had begun by this revision. */
  readonly by: bigint;
  /** The time that Kubernetes recorded. */
  readonly time?: string | undefined;
}

export function isExact({ intact, by }: Deletion): boolean {
  return intact.last + 1n === by;
}

export class Timeline {
  readonly #states = new Map<bigint, KeyState>();
  #covered: readonly RevisionRange[] = [];

  /** @param states all changes of the key in `range`. Ranges can be added in any order, and may overlap */
  add(range: RevisionRange, states: readonly KeyState[]): void {
    this.#covered = coverage([...this.#covered, range]);
    for (const state of states) this.#states.set(state.main, state);
  }

  newest(): KeyState | undefined {
    return this.#ordered().at(-1);
  }

  /** The revision up to which all changes after this state are known. */
  knownUntil({ main }: KeyState): bigint {
    return this.#covered.find(({ first, last }) => first <= main && main <= last)?.last ?? main;
  }

  lastDeletion(): Deletion | undefined {
    const states = this.#ordered();
    const index = states.findLastIndex((state, at) => isEndedBy(state, states[at + 1]));
    if (index === -1) return undefined;
    const [intact, next] = [states[index]!, states[index + 1]!];
    const last = minOf(this.knownUntil(intact), next.main - 1n);
    return { intact: { first: intact.createRevision, last }, by: next.main, time: next.deletionTime };
  }

  #ordered(): KeyState[] {
    return [...this.#states.values()].toSorted((a, b) => compareBigints(a.main, b.main));
  }
}

function isEndedBy(state: KeyState, next: KeyState | undefined): boolean {
  if (state.kind !== 'intact' || next === undefined) return false;
  return next.kind !== 'intact' || next.createRevision !== state.createRevision;
}
