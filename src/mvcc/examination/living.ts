/**
 * Finds the records that are the last change of a live key, like changes.ts, but without the continuity check. Only
 * keys that were changed or deleted after their creation are tracked.
 */
import { createKeyFold } from '../key-fold.ts';
import { type ChangesInput, FOLD_BYTES, type Living, LivingSet } from './changes.ts';
import { RECORD, TOMBSTONE_BIT } from './leaf.ts';
import { passRecords } from './record-pass.ts';

const NOTE = 0;
const ASK = 1;

/** Use this only for a database that was never compacted. */
export async function findLiving(input: Omit<ChangesInput, 'floor' | 'compactRevision' | 'keys'>): Promise<Living> {
  const { leaves, records, order } = input;
  const survivors = new LivingSet(records.count);

  // Per key: the position in the history of its last record that is not a creation.
  const fold = createKeyFold(
    {
      columns: 1,
      words: true,
      apply(table, high, low, what, place, record) {
        if (what === NOTE) {
          // Two steps, because `claim` may replace `values`.
          const slot = table.claim(high, low);
          table.values[slot] = place;
          return;
        }
        const slot = table.find(high, low);
        if (slot === -1 || table.values[slot]! <= place) survivors.add(record);
      },
    },
    { scratch: input.scratch, limitBytes: input.foldBytes ?? FOLD_BYTES },
  );

  async function pass(
    isWanted: (leaf: number) => boolean,
    visit: (words: Uint32Array, at: number, record: number, place: number) => void,
  ): Promise<void> {
    let place = 0;
    function count(leaf: number): boolean {
      if (isWanted(leaf)) return true;
      place += leaves.size(leaf);
      return false;
    }
    await passRecords(
      input,
      order,
      count,
      (words, at, record) => visit(words, at, record, (place += 1)),
      () => fold.settle(),
    );
  }

  let noted = 0;
  try {
    await pass(
      (leaf) => leaves.creations(leaf) < leaves.size(leaf),
      (words, at, _, place) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0 && words[at + RECORD.version] === 1) return;
        noted += 1;
        fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, NOTE, place);
      },
    );
    await pass(
      (leaf) => {
        if (noted > 0) return true;
        for (let i = 0; i < leaves.size(leaf); i += 1) survivors.add(leaves.record(leaf) + i);
        return false;
      },
      (words, at, record, place) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0)
          fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, ASK, place, record);
      },
    );
    await fold.finish();
  } finally {
    await fold.close();
  }
  return survivors;
}
