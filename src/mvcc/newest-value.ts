/**
 * Finds the value of one rarely written key. A database has no index of its keys, and a walk through its tree needs one
 * read for each page. So this searches the bytes of the file, and looks up only the matches in the tree.
 */
import type { Bolt } from '../boltdb/bolt.ts';
import { pushAll } from '../util/arrays.ts';
import { keyOf, valueOf } from './key-value.ts';
import { BYTES, varintBytes } from './protobuf.ts';
import { isRevision, isTombstone, REVISION_LENGTH } from './revision.ts';

const BLOCK_BYTES = 2 ** 20;
const TOMBSTONE_LENGTH = REVISION_LENGTH + 1;
/** The key is the first field of a record. */
const KEY_TAG = (1 << 3) | BYTES;

/**
 * @returns undefined if the key does not exist
 * @throws WardenError `bolt-damaged`, `not-etcd`
 */
export async function readNewestValue(db: Bolt, key: Buffer, signal: AbortSignal): Promise<Buffer | undefined> {
  const records = await db.bucket('key', signal);
  const candidates = await searchRevisions(db, key, signal);
  for (const revision of candidates.toSorted((a, b) => b.compare(a))) {
    // A match can also be in a free page, or inside the value of another key.
    const record = await records?.get(revision, signal);
    if (record !== undefined && keyOf(record).equals(key)) return isTombstone(revision) ? undefined : valueOf(record);
  }
  return undefined;
}

async function searchRevisions({ file, length }: Bolt, key: Buffer, signal: AbortSignal): Promise<Buffer[]> {
  const recordStart = Buffer.from([KEY_TAG, ...varintBytes(BigInt(key.length)), ...key]);
  const overlap = TOMBSTONE_LENGTH + recordStart.length;
  const revisions: Buffer[] = [];
  for (let offset = 0; offset < length; offset += BLOCK_BYTES) {
    const block = await file.read(offset, Math.min(BLOCK_BYTES + overlap, length - offset), signal);
    for (let at = block.indexOf(recordStart, TOMBSTONE_LENGTH); at !== -1; at = block.indexOf(recordStart, at + 1))
      pushAll(revisions, revisionsBefore(block, at));
  }
  return revisions;
}

/** In a leaf, each record directly follows its revision. */
function revisionsBefore(block: Buffer, at: number): Buffer[] {
  return [REVISION_LENGTH, TOMBSTONE_LENGTH].map((length) => Buffer.from(block.subarray(at - length, at))).filter(isRevision);
}
