import { createHash } from 'node:crypto';
import type { SnapshotMessage } from '../../../src/etcd/types.ts';

export interface Drained {
  /** The size of the database and its trailer. */
  readonly bytes: number;
  /** The size announced in the first message: the database without its trailer. */
  readonly announced: number;
  readonly version: string | undefined;
  /** True if the last 32 bytes are the SHA-256 of all preceding bytes. */
  readonly intact: boolean;
}

/** Reads a snapshot to the end and verifies it against its trailer. */
export async function drain(batches: AsyncIterable<readonly SnapshotMessage[]>, onBytes?: (bytes: number) => void): Promise<Drained> {
  const hash = createHash('sha256');
  let last = Buffer.alloc(0);
  let bytes = 0;
  let announced: number | undefined;
  let version: string | undefined;
  for await (const batch of batches) {
    for (const message of batch) {
      announced ??= message.blob.length + message.remaining;
      version = message.version ?? version;
      bytes += message.blob.length;
      const both = Buffer.concat([last, message.blob]);
      hash.update(both.subarray(0, -32));
      last = Buffer.from(both.subarray(-32));
    }
    onBytes?.(bytes);
  }
  return { bytes, announced: announced ?? 0, version, intact: last.length === 32 && hash.digest().equals(last) };
}
