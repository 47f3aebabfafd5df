/** Samples the keys that a restore omits or marks, and names them in its report. */
import { displayKey } from '../../../inspect/display/text.ts';
import { plural, shortList } from '../../../util/words.ts';

/** A screen names this many leader keys. */
export const LEADER_KEYS_ON_SCREEN = 20;
/** JSON names this many. */
export const MAX_LEADER_KEYS = 1000;

interface BuiltKeys {
  readonly omittedLeaderKeys?: KeySample;
  readonly waitingKeys?: readonly Buffer[];
}

/** Says what a build has done with the keys of Patroni. */
export function patroniLinesOf({ omittedLeaderKeys: omitted, waitingKeys = [] }: BuiltKeys): string[] {
  const lines: string[] = [];
  if (omitted !== undefined && omitted.size > 0)
    lines.push(`omitted the leader ${plural(omitted.size, 'key', 'keys')} ${omitted.text(LEADER_KEYS_ON_SCREEN)}`);
  if (waitingKeys.length > 0) lines.push(`Patroni promotes no node until you delete ${keysText(waitingKeys)}`);
  return lines;
}

export function keysText(keys: readonly Buffer[]): string {
  return shortList(
    keys.map((key) => displayKey(key)),
    LEADER_KEYS_ON_SCREEN,
  );
}

/** Counts keys, and keeps the first of them. */
export class KeySample {
  readonly keys: Buffer[] = [];
  size = 0;
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(key: Buffer): void {
    this.size += 1;
    // Copy the key, because it can be a view of an entire page.
    if (this.keys.length < this.#limit) this.keys.push(Buffer.from(key));
  }

  names(): string[] {
    return this.keys.map((key) => displayKey(key));
  }

  text(limit = this.#limit): string {
    const names = this.names().slice(0, limit);
    const more = this.size - names.length;
    return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  }
}
