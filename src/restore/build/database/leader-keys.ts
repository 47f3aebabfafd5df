/**
 * Recognizes the leader keys that a restore omits. Patroni names its lock NAMESPACE/SCOPE/leader, and attaches a lease.
 * A former primary that finds its own name there promotes itself without a check of its lag. Pure.
 */
import { compareBytes } from '../../../boltdb/page.ts';
import { plural } from '../../../util/plural.ts';
import type { KeySample } from '../key-sample.ts';

const SUFFIX = Buffer.from('/leader');

/** A screen names this many leader keys. */
export const LEADER_KEYS_ON_SCREEN = 20;
/** JSON names this many. */
export const MAX_LEADER_KEYS = 1000;

/** Only a key that also has a lease is a leader key. Tests it in place, because a database has millions of keys. */
export function hasLeaderName(bytes: Buffer, from = 0, to = bytes.length): boolean {
  const at = to - SUFFIX.length;
  return at >= from && compareBytes(bytes, at, to, SUFFIX, 0, SUFFIX.length) === 0;
}

/** Returns the prefix of the keys that describe the nodes of the same election. */
export function scopeOf(leaderKey: Buffer): Buffer {
  return Buffer.from(leaderKey.subarray(0, leaderKey.length - SUFFIX.length + 1));
}

/** @returns undefined if the build has omitted none */
export function omittedLeadersText(omitted: KeySample | undefined): string | undefined {
  if (omitted === undefined || omitted.size === 0) return undefined;
  return `omitted the leader ${plural(omitted.size, 'key', 'keys')} ${omitted.text(LEADER_KEYS_ON_SCREEN)}`;
}
