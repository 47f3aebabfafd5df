/** Estimates the size of a defragmented database from its live keys. Two values of 1.5 KB fill a 4 KiB page, for example. Pure. */
import type { KeyValue } from '../../mvcc/key-value.ts';

const PAGE_BYTES = 4096;
const PAGE_HEADER_BYTES = 16;
/** A defragmentation starts a new page at 90 % (defragdb in etcd), but puts at least two records on each. */
const FILLED_BYTES = 0.9 * PAGE_BYTES;
const MIN_RECORDS_PER_PAGE = 2;
/** bbolt's element header, the revision that is the record's key, and the other fields of the KeyValue. */
const LEAF_OVERHEAD_BYTES = 16 + 17 + 14;
const MAX_BUFFERED_RECORDS = 50_000;
/** A sample stands for a run of records with its size. */
const SAMPLE_RUN = 256;

export class PageTally {
  #buffered: { readonly revision: number; readonly bytes: number }[] = [];
  #bytes = 0;

  /** @param weight the number of keys that the record represents */
  take({ key, value, modRevision }: Pick<KeyValue, 'key' | 'value' | 'modRevision'>, weight: number): void {
    const bytes = LEAF_OVERHEAD_BYTES + key.length + value.length;
    if (weight !== 1) this.#bytes += (weight * packedBytes(Array<number>(SAMPLE_RUN).fill(bytes))) / SAMPLE_RUN;
    else if (this.#buffered.push({ revision: Number(modRevision), bytes }) >= MAX_BUFFERED_RECORDS) this.total();
  }

  total(): number {
    // The database stores the records in the order of their revisions.
    this.#bytes += packedBytes(this.#buffered.sort((a, b) => a.revision - b.revision).map(({ bytes }) => bytes));
    this.#buffered = [];
    return Math.round(this.#bytes);
  }
}

function packedBytes(sizes: readonly number[]): number {
  let [pages, used, records] = [0, PAGE_HEADER_BYTES, 0];
  for (const size of sizes) {
    if (records >= MIN_RECORDS_PER_PAGE && used + size > FILLED_BYTES)
      [pages, used, records] = [pages + Math.ceil(used / PAGE_BYTES), PAGE_HEADER_BYTES, 0];
    used += size;
    records += 1;
  }
  return (pages + (records === 0 ? 0 : Math.ceil(used / PAGE_BYTES))) * PAGE_BYTES;
}
