/** Decrypts values that an API server has encrypted, for display. Plain values exist only in memory. */
import type { Decrypted, DecryptFault } from '../kubernetes/encryption/decrypt.ts';
import { isEncryptedAtRest } from '../mvcc/kubernetes.ts';
import type { DiffSide } from './diff.ts';
import { encryptionOf } from './display/kubernetes.ts';
import { safeLine } from './display/text.ts';
import { prefixRange } from './range.ts';

interface Obstacle {
  readonly fault: DecryptFault | 'not-requested' | 'no-configuration';
  readonly reason: string;
}

/** The ciphers are loaded together with the keys, so that other commands start without them. */
export interface ReadingKeys {
  /** The files, for messages. */
  readonly sources: readonly string[];
  readonly decrypt: (key: Buffer, value: Buffer) => Decrypted;
}

export class Keyring {
  readonly #keys: ReadingKeys | undefined;

  /** @param keys undefined if nothing may be decrypted */
  constructor(keys?: ReadingKeys) {
    this.#keys = keys;
  }

  /** Returns the value itself if it is not encrypted, or cannot be decrypted. */
  plainOf(key: Buffer, value: Buffer): Buffer {
    return isEncryptedAtRest(value) ? (this.#keys?.decrypt(key, value).plain ?? value) : value;
  }

  /** Returns the same keys, with the values of {@link plainOf}. */
  decrypting(side: DiffSide): DiffSide {
    if (this.#keys === undefined) return side;
    const plainOf = this.plainOf.bind(this);
    return {
      async *keys(range, signal) {
        for await (const found of side.keys(range, signal))
          yield { ...found, value: async (reading) => plainOf(found.key, await found.value(reading)) };
      },
    };
  }

  /** @param value one that {@link plainOf} has left encrypted */
  obstacleOf(key: Buffer, value: Buffer): Obstacle {
    const name = safeLine(encryptionOf(value) ?? '');
    if (name.startsWith('kms')) return { fault: 'kms', reason: `only the KMS plugin can decrypt ${name}` };
    if (this.#keys === undefined) return { fault: 'not-requested', reason: `${name} is decrypted only with --show-secrets` };
    if (this.#keys.sources.length === 0)
      return { fault: 'no-configuration', reason: `this host has no readable encryption configuration for ${name}` };
    const { fault = 'missing' } = this.#keys.decrypt(key, value);
    return { fault, reason: keyFaultText(fault, value, this.#keys.sources.join(' or ')) };
  }
}

export function keyFaultText(fault: DecryptFault, value: Buffer, source: string): string {
  const name = safeLine(encryptionOf(value) ?? '');
  return fault === 'wrong'
    ? `the key ${name} of ${source} does not decrypt the data: it is another key with the same name`
    : `the key ${name} is not among the keys of ${source}`;
}

// Collects the objects that stay encrypted, so that one message and few commands cover them all.

const MAX_GROUPS = 20;
const MAX_KEYS = 100;

/** The objects of one kind and namespace that have the same obstacle. */
export interface UnreadableGroup extends Obstacle {
  readonly prefix: Buffer;
  count: number;
  /** The first keys. */
  readonly keys: Buffer[];
}

export class UnreadableObjects {
  readonly groups: UnreadableGroup[] = [];
  /** The number of objects beyond the last group. */
  ungrouped = 0;

  add(key: Buffer, obstacle: Obstacle): void {
    const own = Buffer.from(key);
    // One command decrypts all that were not requested, whatever their prefix.
    const prefix = own.subarray(0, obstacle.fault === 'not-requested' ? 0 : own.lastIndexOf('/') + 1);
    const group = this.groups.find((each) => each.reason === obstacle.reason && each.prefix.equals(prefix));
    if (group !== undefined) {
      group.count += 1;
      if (group.keys.length < MAX_KEYS) group.keys.push(own);
    } else if (this.groups.length < MAX_GROUPS) this.groups.push({ ...obstacle, prefix, count: 1, keys: [own] });
    else this.ungrouped += 1;
  }
}

/** Whether a put of the prefix writes only this group. Otherwise it would also give readable objects their old owners. */
export async function fillsPrefix({ prefix, count }: UnreadableGroup, side: DiffSide, signal: AbortSignal): Promise<boolean> {
  let keys = 0;
  for await (const _ of side.keys(prefixRange(prefix), signal)) keys += 1;
  return keys === count;
}
