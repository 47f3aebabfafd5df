import { hash } from 'node:crypto';

/** Enough for a million keys. */
const SLOTS = 2 ** 20;
/** The number of slots that are probed for a key. */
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
