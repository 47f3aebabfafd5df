/**
 * Detects a rollback, after which etcd has reused the revisions of a backup for other writes. It reads single keys at
 * those revisions, because a watch would make etcd load everything that was written since.
 */
import { openBolt } from '../../boltdb/bolt.ts';
import { TAIL_REVISIONS } from '../../changes/segments/tail.ts';
import type { Range } from '../../etcd/kv/pages.ts';
import type { OpenedSnapshot } from '../../inspect/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision, isRevision, isTombstone, mainOf } from '../../mvcc/revision.ts';

interface Write {
  readonly revision: bigint;
  readonly record: Buffer;
  readonly isDeletion: boolean;
}

/** A revision that is compacted or cannot be read shows no difference. */
export async function haveLastWritesChanged({ file }: OpenedSnapshot, last: bigint, range: Range, signal: AbortSignal): Promise<boolean> {
  const bucket = await (await openBolt(file, signal)).bucket('key', signal);
  if (bucket === undefined) return false;
  const writes: Write[] = [];
  for (let main = last; main > 1n && main > last - BigInt(TAIL_REVISIONS); main--) {
    const from = encodeRevision({ main, sub: 0n, tombstone: false });
    for await (const [first] of bucket.batches({ from, signal })) {
      if (first === undefined) continue;
      // A compaction may have removed the record.
      const isWrite = isRevision(first.key) && mainOf(first.key) === main;
      if (isWrite) writes.push({ revision: main, record: Buffer.from(first.value), isDeletion: isTombstone(first.key) });
      break;
    }
  }
  // One difference proves a rollback, even if another read fails.
  const results = await Promise.allSettled(writes.map((write) => differs(range, write)));
  signal.throwIfAborted();
  return results.some((result) => result.status === 'fulfilled' && result.value);
}

async function differs(range: Range, { revision, record, isDeletion }: Write): Promise<boolean> {
  const { key, value } = parseKeyValue(record);
  // A revision bump writes a record without a key.
  if (key.length === 0) return false;
  const [found] = (await range({ key, revision })).records.map(parseKeyValue);
  if (isDeletion) return found !== undefined;
  return found?.modRevision !== revision || !found.value.equals(value);
}
