/** The keys that etcd-warden keeps in etcd. Each is built from this table, so that none is taken for a client's key. */
import { randomBytes } from 'node:crypto';

/** These keys exist once. */
const SINGLE_KEYS = [
  'lock',
  'identity',
  'probe',
  'succession',
  'voters',
  'recovering',
  // This one is no longer written, but may still exist.
  'advance',
] as const;

/** These have a key for each configured cluster name. `notified` has one for each sender below that. */
const KEY_GROUPS = ['leader', 'standby', 'slots', 'maintenance', 'replace', 'notified'] as const;

export function ownKey(keyPrefix: string, name: (typeof SINGLE_KEYS)[number]): string {
  return `${rootOf(keyPrefix)}/${name}`;
}

export function ownKeyIn(keyPrefix: string, group: (typeof KEY_GROUPS)[number], name: string): string {
  return `${rootOf(keyPrefix)}/${group}/${name}`;
}

/** Returns the range of a group, or of everything under the prefix. */
export function ownRange(keyPrefix: string, group?: (typeof KEY_GROUPS)[number]): [key: Buffer, rangeEnd: Buffer] {
  const directory = group === undefined ? rootOf(keyPrefix) : `${rootOf(keyPrefix)}/${group}`;
  // `0` follows the slash.
  return [Buffer.from(`${directory}/`), Buffer.from(`${directory}0`)];
}

/**
 * Distinguishes etcd-warden's own keys from user keys. `put` never copies them from a backup: a copied lock has no
 * lease, and would block every defragmentation until it is deleted manually. Not all keys under the prefix are ours,
 * because other clients may use it too.
 */
export function ownKeys(keyPrefix: string): (key: Buffer) => boolean {
  const exactKeys = SINGLE_KEYS.map((name) => Buffer.from(ownKey(keyPrefix, name)));
  const prefixes = KEY_GROUPS.map((group) => Buffer.from(ownKeyIn(keyPrefix, group, '')));
  return (key) => exactKeys.some((own) => key.equals(own)) || prefixes.some((own) => key.subarray(0, own.length).equals(own));
}

/** The first three bytes of every lease ID that etcd-warden chooses. The ID is positive and never 0, which would let etcd choose it. */
const LEASE_PREFIX = 0x3e77a5n;

export function newLeaseId(): bigint {
  return (LEASE_PREFIX << 40n) | BigInt(randomBytes(5).readUIntBE(0, 5));
}

export function isOwnLease(id: bigint): boolean {
  return id >> 40n === LEASE_PREFIX;
}

function rootOf(keyPrefix: string): string {
  return keyPrefix.replace(/\/+$/, '');
}
