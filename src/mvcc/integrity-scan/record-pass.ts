/** Iterates over the stored record fields (`RECORD`) of selected leaves. */
import { RECORD_WORDS } from './leaf-reader.ts';
import type { LeafTable } from './leaf-table.ts';
import type { RecordTable } from './record-table.ts';

/** After this many records, `settle` is called. */
const SETTLE_INTERVAL_RECORDS = 8192;

export interface PassInput {
  readonly leaves: LeafTable;
  readonly records: RecordTable;
  readonly signal: AbortSignal;
}

/**
 * @param visit receives an array of words, the record's offset in that array, and the record's number
 * @param settle may spill what `visit` has collected to scratch files
 */
export async function visitRecords(
  { leaves, records, signal }: PassInput,
  leafNumbers: Uint32Array,
  isWanted: (leaf: number) => boolean,
  visit: (words: Uint32Array, at: number, record: number) => void,
  settle: () => Promise<void>,
): Promise<void> {
  let unsettled = 0;
  let chunk: { readonly words: Uint32Array; readonly first: number } = { words: new Uint32Array(0), first: 0 };
  for (const leaf of leafNumbers) {
    if (!isWanted(leaf)) continue;
    const first = leaves.record(leaf);
    const end = first + leaves.size(leaf);
    for (let record = first; record < end;) {
      // Looking up the chunk for each leaf would take longer than processing its records.
      if (record < chunk.first || record >= chunk.first + chunk.words.length / RECORD_WORDS)
        chunk = records.held(record) ?? (await records.chunkAt(record));
      const last = Math.min(end, chunk.first + chunk.words.length / RECORD_WORDS);
      for (; record < last; record += 1) visit(chunk.words, (record - chunk.first) * RECORD_WORDS, record);
    }
    unsettled += end - first;
    if (unsettled < SETTLE_INTERVAL_RECORDS) continue;
    unsettled = 0;
    signal.throwIfAborted();
    await settle();
  }
  await settle();
}
