/** Sums change log entries by origin, in bounded memory. */
import { hash } from 'node:crypto';
import { comparable } from '../../kubernetes/writes.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { Groups } from '../summary.ts';
import { type Levels, type Origin, originOf, Origins } from './origin.ts';

export interface Written {
  /** Includes deletions. */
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

/** Enough for a million keys. */
const SLOTS = 2 ** 20;
const PROBE_LENGTH = 8;
/** Each slot holds 64-bit hashes of the key and of its value, in 32-bit words. */
const WORDS_PER_SLOT = 4;

/** Caches a hash of each key's last value. Uses a fixed 16 MiB, and evicts entries when there are too many keys. */
export class LastValues {
  readonly #words: Uint32Array;
  readonly #slots: number;

  constructor(slots = SLOTS) {
    this.#slots = slots;
    this.#words = new Uint32Array(slots * WORDS_PER_SLOT);
  }

  /** @returns whether the key already had this value; undefined if its previous value is unknown */
  replace(key: Buffer, value: Buffer | string): boolean | undefined {
    const [own, next] = [digestOf(key), digestOf(value)];
    const at = this.#find(own);
    const isKnown = this.#words[at] === own[0] && this.#words[at + 1] === own[1];
    const isSame = this.#words[at + 2] === next[0] && this.#words[at + 3] === next[1];
    this.#words.set([...own, ...next], at);
    return isKnown ? isSame : undefined;
  }

  /** Returns the key's slot, otherwise a free slot, otherwise a slot to evict. */
  #find([high, low]: readonly [number, number]): number {
    const first = low % this.#slots;
    let free: number | undefined;
    for (let step = 0; step < PROBE_LENGTH; step += 1) {
      const at = ((first + step) % this.#slots) * WORDS_PER_SLOT;
      if (this.#words[at] === high && this.#words[at + 1] === low) return at;
      if (free === undefined && this.#words[at] === 0 && this.#words[at + 1] === 0) free = at;
    }
    return free ?? first * WORDS_PER_SLOT;
  }
}

function digestOf(bytes: Buffer | string): readonly [number, number] {
  const digest = hash('sha256', bytes, 'buffer');
  return [digest.readUInt32LE(0), digest.readUInt32LE(4)];
}
