import type { Bolt } from '../boltdb/bolt.ts';
import type { BoltWriter } from '../boltdb/write/writer.ts';
import { notEtcd } from './errors.ts';

/** Copies a bucket into a new database unchanged. @throws WardenError `not-etcd`, `bolt-damaged` */
export async function copyBucket(writer: BoltWriter, from: Bolt, name: Buffer, signal: AbortSignal): Promise<void> {
  const source = await from.bucket(name, signal);
  if (source === undefined) return;
  const target = writer.bucket(name);
  for await (const batch of source.batches({ signal })) {
    for (const { key, value, isBucket } of batch) {
      if (isBucket) throw notEtcd(`bucket ${name.toString()} contains a nested bucket`);
      await target.add(Buffer.concat([key, value]), 0, key.length, value.length);
    }
  }
  await target.end();
}
