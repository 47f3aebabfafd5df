/** Reads the records of a database: its bucket `key`. */
import type { Bolt } from '../boltdb/bolt.ts';
import { notEtcd } from './errors.ts';
import { encodeRevision, isRevision } from './revision.ts';
import type { RecordSource } from './record-source.ts';

/**
 * @throws WardenError `not-etcd` without a bucket `key`. The source throws `bolt-damaged`, and
 * `not-etcd` for a key that is not a revision.
 */
export async function openRecords(db: Bolt, signal?: AbortSignal): Promise<RecordSource> {
  const bucket = await db.bucket('key', signal);
  if (bucket === undefined) throw notEtcd('bucket "key" is missing');
  return {
    async *records(options = {}) {
      const { from, signal } = options;
      const start = from === undefined || from <= 0n ? undefined : encodeRevision({ main: from, sub: 0n, tombstone: false });
      for await (const batch of bucket.batches({ from: start, signal })) {
        // Files in memory ignore the signal, but a pass over 8 GiB must still be abortable.
        signal?.throwIfAborted();
        for (const { key, isBucket } of batch)
          if (isBucket || !isRevision(key)) throw notEtcd(`a record key (${key.length} bytes) is not a revision`);
        yield batch;
      }
    },
  };
}
