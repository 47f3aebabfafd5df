/**
 * Finds the records that are the last change of a live key, like changes.ts, but without the continuity check. Only
 * keys that were changed or deleted after their creation are tracked.
 */
import { createKeyFold } from '../key-fold.ts';
import { type ChangesInput, FOLD_BYTES, type LiveRecords, LiveRecordSet } from './changes.ts';
import { RECORD, TOMBSTONE_BIT } from './leaf-reader.ts';
import { visitRecords } from './record-pass.ts';

const ROW_UPDATE = 0;
const ROW_LOOKUP = 1;

/** Use this only for a database that was never compacted. */
export async function findLiveRecords(input: Omit<ChangesInput, 'floor' | 'compactRevision' | 'keys'>): Promise<LiveRecords> {
  const { leaves, records, order } = input;
  const survivors = new LiveRecordSet(records.count);

  // Per key: the position in the history of its last record that is not a creation.
  const fold = createKeyFold(
    {
      columns: 1,
      words: true,
      apply(table, high, low, rowKind, position, record) {
        if (rowKind === ROW_UPDATE) {
          // Two steps, because `claim` may replace `values`.
          const slot = table.claim(high, low);
          table.values[slot] = position;
          return;
        }
        const slot = table.find(high, low);
        if (slot === -1 || table.values[slot]! <= position) survivors.add(record);
      },
    },
    { scratch: input.scratch, limitBytes: input.foldBytes ?? FOLD_BYTES },
  );

  async function pass(
    isWanted: (leaf: number) => boolean,
    visit: (words: Uint32Array, at: number, record: number, position: number) => void,
  ): Promise<void> {
    let position = 0;
    function count(leaf: number): boolean {
      if (isWanted(leaf)) return true;
      position += leaves.size(leaf);
      return false;
    }
    await visitRecords(
      input,
      order,
      count,
      (words, at, record) => visit(words, at, record, (position += 1)),
      () => fold.settle(),
    );
  }

  let updates = 0;
  try {
    await pass(
      (leaf) => leaves.creations(leaf) < leaves.size(leaf),
      (words, at, _, position) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0 && words[at + RECORD.version] === 1) return;
        updates += 1;
        fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, ROW_UPDATE, position);
      },
    );
    await pass(
      (leaf) => {
        if (updates > 0) return true;
        for (let i = 0; i < leaves.size(leaf); i += 1) survivors.add(leaves.record(leaf) + i);
        return false;
      },
      (words, at, record, position) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0)
          fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, ROW_LOOKUP, position, record);
      },
    );
    await fold.finish();
  } finally {
    await fold.close();
  }
  return survivors;
}
