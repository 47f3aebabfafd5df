/** Compares the changes of segments that hold the same revisions. */
import { mainOf } from '../../mvcc/revision.ts';
import type { SegmentEntry } from '../segments/frames.ts';
import type { RevisionRange } from '../segments/segments.ts';

type RecordEntry = Extract<SegmentEntry, { readonly kind: 'record' }>;

/**
 * @param common the revisions that both sides should contain
 * @returns the first revision whose changes differ
 */
export async function findFirstDifference(
  some: AsyncIterable<SegmentEntry>,
  others: AsyncIterable<SegmentEntry>,
  common: RevisionRange,
): Promise<bigint | undefined> {
  const [a, b] = [recordsIn(some, common), recordsIn(others, common)];
  try {
    for (;;) {
      const [one, other] = [await a.next(), await b.next()];
      if (one.done === true && other.done === true) return undefined;
      if (one.done === true) return mainOf((other.value as RecordEntry).key);
      if (other.done === true) return mainOf(one.value.key);
      const [main, otherMain] = [mainOf(one.value.key), mainOf(other.value.key)];
      if (!one.value.key.equals(other.value.key) || !one.value.value.equals(other.value.value)) return main < otherMain ? main : otherMain;
    }
  } finally {
    await a.return(undefined);
    await b.return(undefined);
  }
}

/** Yields each record once: segments can overlap, and a fallback copy is read from its start. */
async function* recordsIn(entries: AsyncIterable<SegmentEntry>, { first, last }: RevisionRange): AsyncGenerator<RecordEntry, void, void> {
  let before: Buffer = Buffer.alloc(0);
  for await (const entry of entries) {
    if (entry.kind !== 'record' || Buffer.compare(entry.key, before) <= 0) continue;
    const main = mainOf(entry.key);
    if (main > last) return;
    before = Buffer.from(entry.key);
    if (main >= first) yield entry;
  }
}
