/** Recognizes the leader keys that a restore omits, and samples keys for its report. */
import { compareBytes } from '../../../boltdb/page.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import { plural, shortList } from '../../../util/words.ts';

// Recognizes the leader keys that a restore omits: those that decide an election of Patroni. With their old values, it
// promotes a node although another is ahead. Pure.
//
// Source: is_healthiest_node() in patroni/ha.py, and the key names in patroni/dcs/__init__.py, 3.0 to 4.1.

export const INITIALIZE = Buffer.from('/initialize');
export const FAILOVER = Buffer.from('/failover');
export const STATUS = Buffer.from('/status');
const LEADER_KEYS = [Buffer.from('/leader'), Buffer.from('/sync'), FAILOVER];

/** A screen names this many leader keys. */
export const LEADER_KEYS_ON_SCREEN = 20;
/** JSON names this many. */
export const MAX_LEADER_KEYS = 1000;

/** Returns what precedes the name, with one character for each byte. Tests the key in place, because a database has millions. */
export function prefixBefore(name: Buffer, bytes: Buffer, from = 0, to = bytes.length): string | undefined {
  const at = to - name.length;
  return at >= from && compareBytes(bytes, at, to, name, 0, name.length) === 0 ? bytes.toString('latin1', from, at) : undefined;
}

/**
 * A scope of Patroni is a prefix whose key `initialize` has PostgreSQL's system identifier. Its upper 32 bits are the Unix
 * time of initdb, so a flag or a counter of another application is shorter.
 */
export function isSystemIdentifier(value: Buffer): boolean {
  return /^\d{19,20}$/.test(value.toString('latin1'));
}

export function isLeaderKey(scopes: Pick<ReadonlySet<string>, 'has'>, bytes: Buffer, from = 0, to = bytes.length): boolean {
  return LEADER_KEYS.some((name) => {
    const prefix = prefixBefore(name, bytes, from, to);
    return prefix !== undefined && scopes.has(prefix);
  });
}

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
