/**
 * Reads sample records from a backup, spread over its entire history. The same backup always yields the same samples.
 *
 * The samples are taken at 1/2, 1/4, 3/4, 1/8, ... of the revision range, so any number of samples is spread evenly.
 * Old records that survived compactions have large gaps between their revisions, so they are sampled more often.
 */
import { openBolt } from '../boltdb/bolt.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { notEtcd } from '../mvcc/errors.ts';
import { type KeyValue, parseKeyValue } from '../mvcc/key-value.ts';
import { encodeRevision, isRevision, isTombstone, mainOf } from '../mvcc/revision.ts';

/** Several revisions can resolve to the same record, especially if there are few records. */
const ATTEMPTS_PER_SAMPLE = 4;
/** etcd's default limit on the operations in one transaction (--max-txn-ops). */
const MAX_TXN_CHANGES = 128;
const NO_REVISION = 'the key of a record is not a revision';

/** Yields at most `count` distinct records, and skips tombstones. */
export async function* sampleRecords(file: RandomAccess, count: number, signal: AbortSignal): AsyncGenerator<KeyValue, void, undefined> {
  const bucket = await (await openBolt(file, signal)).bucket('key', signal);
  if (bucket === undefined) throw notEtcd('it has no bucket named key');
  const last = await bucket.last(signal);
  if (last === undefined || count === 0) return;
  if (!isRevision(last.key)) throw notEtcd(NO_REVISION);
  const end = mainOf(last.key); // the buffer is valid only until the next read
  const seen = new Set<string>();
  /** Returns the next unused record in the leaf page at this revision. */
  async function readUnusedAt(main: bigint, sub: bigint): Promise<{ readonly main: bigint; readonly record: KeyValue } | undefined> {
    for await (const batch of bucket!.batches({ from: encodeRevision({ main, sub, tombstone: false }), signal })) {
      for (const { key, value } of batch) {
        if (!isRevision(key)) throw notEtcd(NO_REVISION);
        // `etcdutl --bump-revision` leaves an empty record with an empty key, which etcd cannot return.
        if (isTombstone(key) || value.length === 0) continue;
        const name = key.toString('latin1');
        if (seen.has(name)) continue;
        seen.add(name);
        return { main: mainOf(key), record: copyRecord(parseKeyValue(value)) };
      }
      // Continue with the next leaf only if this leaf holds nothing but tombstones.
      if (batch.some(({ key }) => !isTombstone(key))) return undefined;
    }
    return undefined;
  }
  const first = await readUnusedAt(0n, 0n);
  if (first === undefined) return;
  yield first.record;
  const span = Number(end - first.main);
  for (let step = 1; seen.size < count && step < count * ATTEMPTS_PER_SAMPLE; step += 1) {
    const main = first.main + BigInt(Math.ceil(span * fraction(step, 2)));
    // If the transaction has fewer changes, or all of them are already sampled, start at its first change.
    const found = (await readUnusedAt(main, BigInt(Math.floor(MAX_TXN_CHANGES * fraction(step, 3))))) ?? (await readUnusedAt(main, 0n));
    if (found !== undefined) yield found.record;
  }
}

/** Computes the Halton sequence. For base 2 it is 1/2, 1/4, 3/4, 1/8, 5/8, ... */
function fraction(step: number, base: number): number {
  let [sum, weight] = [0, 1 / base];
  for (let left = step; left > 0; left = Math.floor(left / base), weight /= base) sum += (left % base) * weight;
  return sum;
}

function copyRecord(record: KeyValue): KeyValue {
  return { ...record, key: Buffer.from(record.key), value: Buffer.from(record.value), unknown: [] };
}
