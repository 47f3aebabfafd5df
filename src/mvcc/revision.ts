/**
 * The keys of etcd's bucket `key` are revisions: main i64, `_`, sub i64, and a final `t` when the
 * change deleted the key (server/storage/mvcc/revision.go, kvstore.go). They are big-endian, so
 * their order is that of the changes.
 */
export interface Revision {
  /** The store revision of the transaction. */
  readonly main: bigint;
  /** The position of the change in its transaction. */
  readonly sub: bigint;
  readonly tombstone: boolean;
}

/** The length of an encoded revision. A tombstone is one byte longer. */
export const REVISION_LENGTH = 17;
const SEPARATOR = 0x5f;
const TOMBSTONE = 0x74;

/** @returns undefined when the bytes are not a revision */
export function parseRevision(key: Buffer): Revision | undefined {
  return isRevision(key) ? { main: mainOf(key), sub: subOf(key), tombstone: isTombstone(key) } : undefined;
}

export function isRevision(key: Buffer): boolean {
  const { length } = key;
  if (length !== REVISION_LENGTH && (length !== REVISION_LENGTH + 1 || key[REVISION_LENGTH] !== TOMBSTONE)) return false;
  return key[8] === SEPARATOR && key[0]! < 0x80 && key[9]! < 0x80;
}

export function mainOf(key: Buffer): bigint {
  return key.readBigInt64BE(0);
}

export function subOf(key: Buffer): bigint {
  return key.readBigInt64BE(9);
}

export function isTombstone(key: Buffer): boolean {
  return key.length > REVISION_LENGTH;
}

export function encodeRevision(revision: Revision): Buffer {
  const key = Buffer.alloc(REVISION_LENGTH + (revision.tombstone ? 1 : 0), TOMBSTONE);
  key.writeBigInt64BE(revision.main, 0);
  key.writeUInt8(SEPARATOR, 8);
  key.writeBigInt64BE(revision.sub, 9);
  return key;
}
