/** Iterates over the live keys at the newest revision of a scanned snapshot. */
import type { Bolt } from '../../boltdb/bolt.ts';
import { ELEMENT_LENGTH, HEADER_LENGTH } from '../../boltdb/page.ts';
import { keyOf, valueOf } from '../key-value.ts';
import { openRecords } from '../records.ts';
import type { Scratch } from '../scratch.ts';
import { liveRecords } from '../state.ts';
import type { IntegrityScanResult, LeafGroup } from './types.ts';

export interface LiveKeysOptions {
  /** Returns exactly these bytes of the file in a new buffer. */
  readonly read: (offset: number, length: number) => Promise<Buffer>;
  /** Called when a buffer from `read` is no longer needed. */
  readonly done: (bytes: Buffer) => void;
  readonly scratch: Scratch;
  readonly signal: AbortSignal;
}

/**
 * @param visit receives each key and value, ordered by last change. Both are views that are valid until it returns.
 * @throws WardenError errors from the file and from scratch files
 */
export async function visitLiveKeys(
  scanResult: Pick<IntegrityScanResult, 'head' | 'readLeaves'>,
  db: Bolt,
  { read, done, scratch, signal }: LiveKeysOptions,
  visit: (key: Buffer, value: Buffer) => void,
): Promise<void> {
  const groups = await scanResult.readLeaves?.(read, { live: true, signal });
  if (groups !== undefined) {
    for await (const group of groups) {
      visitGroup(group, visit);
      done(group.bytes);
    }
    return;
  }
  const { head } = scanResult;
  const source = await openRecords(db, signal);
  for await (const batch of liveRecords(source, head, head.revision, { scratch, signal }))
    for (const { value } of batch) visit(keyOf(value), valueOf(value));
}

/** These leaves are little-endian. */
function visitGroup(group: LeafGroup, visit: (key: Buffer, value: Buffer) => void): void {
  const { bytes } = group;
  for (const leaf of group.leaves) {
    for (let index = 0; index < leaf.size; index += 1) {
      if (!group.survives(leaf.firstRecord + index)) continue;
      const element = leaf.at + HEADER_LENGTH + index * ELEMENT_LENGTH;
      const start = element + bytes.readUInt32LE(element + 4) + bytes.readUInt32LE(element + 8);
      const record = bytes.subarray(start, start + bytes.readUInt32LE(element + 12));
      visit(keyOf(record), valueOf(record));
    }
  }
}
