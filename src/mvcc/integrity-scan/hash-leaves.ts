/**
 * Computes HashKV (hash-kv.ts) from the checksums of leaves, and from those of single records where
 * only some records of a leaf count.
 */
import { updateCrc32c } from '../crc32c/crc32c.ts';
import { combineCrc32c } from '../crc32c/tables.ts';
import type { LiveRecords } from './changes.ts';
import { RECORD, RECORD_WORDS, TOMBSTONE_BIT } from './leaf-reader.ts';
import type { LeafTable, OrderedLeaves } from './leaf-table.ts';
import type { RecordTable } from './record-table.ts';

export interface SumInput extends OrderedLeaves {
  readonly records: RecordTable;
  readonly compacted: number;
  /** Undefined when all records are above `compacted`, or nothing was compacted. */
  readonly survivors: LiveRecords | undefined;
  readonly signal: AbortSignal;
}

export async function sumLeaves({ leaves, records, order, compacted, survivors, signal }: SumInput): Promise<number> {
  let sum = updateCrc32c(0, Buffer.from('key'));
  for (const leaf of order) {
    const filtered = survivors !== undefined && leaves.firstMain(leaf) <= compacted && !allSurvive(leaves, leaf, compacted, survivors);
    if (!filtered) {
      sum = combineCrc32c(sum, leaves.crc(leaf), leaves.length(leaf));
      continue;
    }
    signal.throwIfAborted();
    const first = leaves.record(leaf);
    const size = leaves.size(leaf);
    const held = records.held(first);
    const inMemory = held !== undefined && first + size <= held.first + held.words.length / RECORD_WORDS;
    const words = inMemory ? held.words : await records.read(first, size);
    const from = inMemory ? first - held.first : 0;
    let before = 0;
    for (let i = 0; i < size; i += 1) {
      const at = (from + i) * RECORD_WORDS;
      const crc = words[at + RECORD.crc]!;
      const length = words[at + RECORD.length]!;
      // `crc` is cumulative from the start of the leaf. Combining it with the previous value yields the CRC of this record alone.
      if (isHashed(words, at, first + i, compacted, survivors)) sum = combineCrc32c(sum, combineCrc32c(before, crc, length), length);
      before = crc;
    }
  }
  return sum;
}

function allSurvive(leaves: LeafTable, leaf: number, compacted: number, survivors: LiveRecords): boolean {
  if (leaves.lastMain(leaf) > compacted || leaves.tombstones(leaf) > 0) return false;
  const first = leaves.record(leaf);
  for (let i = leaves.size(leaf) - 1; i >= 0; i -= 1) if (!survivors.survives(first + i)) return false;
  return true;
}

function isHashed(words: Uint32Array, at: number, record: number, compacted: number, survivors: LiveRecords): boolean {
  const mainHigh = words[at + RECORD.mainHigh]!;
  const main = (mainHigh & ~TOMBSTONE_BIT) * 2 ** 32 + words[at + RECORD.mainLow]!;
  if (main > compacted) return true;
  const tombstone = (mainHigh & TOMBSTONE_BIT) !== 0;
  // When no key exists, etcd only leaves out tombstones at the compact revision.
  if (survivors.liveCount === 0) return main < compacted || !tombstone;
  return survivors.survives(record);
}
