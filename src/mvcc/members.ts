/**
 * Reads the buckets `members` and `members_removed`. The key is the member ID in lower-case hex; the value is
 * membership.Member as JSON, or `removed`. The JSON contains the ID as a 64-bit number, which JSON.parse would round.
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { orUndefined } from '../util/values.ts';
import { notEtcd } from './errors.ts';

export interface StoredMember {
  readonly id: bigint;
  /** Empty until the member has started, as are its client URLs. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface StoredMembership {
  readonly members: readonly StoredMember[];
  /** Members with these IDs can never join again. */
  readonly removed: readonly bigint[];
}

/** @throws WardenError `not-etcd`, `bolt-damaged` */
export async function readStoredMembers(db: Bolt, signal?: AbortSignal): Promise<StoredMembership> {
  const members: StoredMember[] = [];
  const removed: bigint[] = [];
  const membersBucket = await db.bucket('members', signal);
  if (membersBucket !== undefined)
    for await (const { key, value } of membersBucket.entries(signal)) members.push(parseMember(idOf(key), value.toString()));
  const removedBucket = await db.bucket('members_removed', signal);
  if (removedBucket !== undefined) for await (const { key } of removedBucket.entries(signal)) removed.push(idOf(key));
  return { members, removed };
}

function parseMember(id: bigint, text: string): StoredMember {
  const broken = (reason: string): Error => notEtcd(`the entry for member ${id.toString(16)} ${reason}`);
  const fields = orUndefined((): unknown => JSON.parse(text, bigintReviver));
  if (fields === undefined) throw broken('is not JSON');
  if (typeof fields !== 'object' || fields === null || Array.isArray(fields)) throw broken('is not a JSON object');
  const member = fields as Readonly<Record<string, unknown>>;

  function strings(name: string): readonly string[] {
    const list = member[name] ?? [];
    if (!Array.isArray(list) || !list.every((each) => typeof each === 'string')) throw broken(`has ${name} that are not a list of strings`);
    return list;
  }

  const { id: ownId, name = '', isLearner = false } = member;
  if (ownId !== id) throw broken(typeof ownId === 'bigint' ? `contains member ID ${ownId.toString(16)}` : 'has no valid ID');
  if (typeof name !== 'string') throw broken('has a name that is not a string');
  if (typeof isLearner !== 'boolean') throw broken('has a value of isLearner that is not a boolean');
  return { id, name, peerUrls: strings('peerURLs'), clientUrls: strings('clientURLs'), isLearner };
}

/** Makes JSON.parse return integers as exact bigints; `value` is already rounded. */
function bigintReviver(_key: string, value: unknown, context?: { readonly source?: string }): unknown {
  return typeof value === 'number' && /^\d+$/.test(context?.source ?? '') ? BigInt(context!.source!) : value;
}

function idOf(key: Buffer): bigint {
  const text = key.toString('latin1');
  if (!/^[0-9a-f]{1,16}$/.test(text)) throw notEtcd(`a member ID (${key.length} bytes) is not a hexadecimal number`);
  return BigInt(`0x${text}`);
}
