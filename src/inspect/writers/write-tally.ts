/** Sums change log entries by origin, in bounded memory. */
import { Groups } from '../groups.ts';
import { comparable } from '../../kubernetes/writes.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { LastValues } from './last-values.ts';
import { type Levels, type Origin, originOf, Origins } from './origin.ts';

export interface Written {
  /** The number of writes, including deletions. */
  readonly writes: number;
  /** The size of the keys and values, which is how much the database history grew. */
  readonly bytes: number;
  readonly deletions: number;
  /** Writes that changed nothing. See {@link comparable}. */
  readonly unchanged: number;
  /** Writes whose previous value is unknown. */
  readonly uncompared: number;
}

const NONE: Written = { writes: 0, bytes: 0, deletions: 0, unchanged: 0, uncompared: 0 };

export interface WrittenBy extends Written {
  /** Undefined for the row that merges many small origins. */
  readonly origin: Origin | undefined;
}

export interface Write {
  readonly name: string;
  readonly counts: Written;
}

export class WriteTally {
  readonly #origins: Origins;
  readonly #last: LastValues | undefined;
  readonly #groups = new Groups(NONE, ({ bytes }) => bytes);

  /** @param options.compare whether to detect writes that changed nothing, which takes most of the time and memory */
  constructor(levels: Levels, { compare }: { readonly compare: boolean }) {
    this.#origins = new Origins(levels);
    this.#last = compare ? new LastValues() : undefined;
  }

  /**
   * Call this for every change in order, including changes that are not passed to {@link add}.
   * @param record is only read
   */
  observe({ tombstone }: Pick<Revision, 'tombstone'>, { key, value, version }: Pick<KeyValue, 'key' | 'value' | 'version'>): Write {
    const { name, isObject } = this.#origins.of(key, value);
    const common = { ...NONE, writes: 1, bytes: key.length + value.length };
    if (tombstone) return { name, counts: { ...common, deletions: 1 } };
    const same = this.#last && isSame(this.#last, { key, value, isObject });
    // The first version follows a deletion, or nothing.
    if (version === 1n) return { name, counts: common };
    return { name, counts: { ...common, unchanged: same === true ? 1 : 0, uncompared: same === undefined ? 1 : 0 } };
  }

  add({ name, counts }: Write): void {
    this.#groups.add(name, counts);
  }

  result(): { readonly rows: readonly WrittenBy[]; readonly total: Written } {
    const { groups, total } = this.#groups.result();
    return { rows: groups.map(({ name, counts }) => ({ origin: name === undefined ? undefined : originOf(name), ...counts })), total };
  }
}

/** Returns undefined if the previous value is unknown. */
function isSame(
  last: LastValues,
  { key, value, isObject }: { readonly key: Buffer; readonly value: Buffer; readonly isObject: boolean },
): boolean | undefined {
  const same = last.replace(key, isObject ? comparable(value) : value);
  // Every encryption produces different ciphertext.
  return isEncryptedAtRest(value) && same === false ? undefined : same;
}
