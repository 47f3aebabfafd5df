/**
 * Checks a snapshot stream while it arrives, and writes what `etcdctl snapshot save` writes: the
 * database and its 32-byte trailer.
 *
 * etcd sends messages of up to 32 KiB with the number of remaining bytes, then the SHA-256 with
 * remaining 0 (api/v3rpc/maintenance.go). If the length is a multiple of 32 KiB, the last data
 * message already reports 0, so only the end of the stream marks the end.
 */
import { asError, WardenError } from '../errors.ts';
import type { ArchiveWriter } from './archive-writer.ts';

/** The SHA-256 of the database, which `etcdctl snapshot save` appends. */
export const TRAILER_LENGTH = 32;

/** The smallest bbolt page size. etcdctl and etcdutl use size % 512 to detect whether a file has a trailer. */
const MIN_PAGE_SIZE = 512;

export interface SnapshotChunk {
  readonly blob: Buffer;
  /** The number of database bytes that have not been sent yet. */
  readonly remaining: number;
  readonly version?: string | undefined;
}

type SnapshotWriter = Pick<ArchiveWriter, 'write' | 'digest'>;

export interface ReceiveOptions {
  readonly signal: AbortSignal;
  /** Receives the database size before the first write, and may throw if there is not enough disk space. */
  readonly onTotal?: ((databaseBytes: number) => void | Promise<void>) | undefined;
  readonly onProgress?: ((databaseBytes: number, totalBytes: number) => void) | undefined;
}

export interface ReceivedSnapshot {
  readonly databaseBytes: number;
  /** The digest is hex-encoded. */
  readonly databaseSha256: string;
  /** Only etcd 3.6 and later send a storage version. */
  readonly storageVersion: string | undefined;
}

/**
 * Writes the stream to the archive writer. The caller then finishes the writer, or aborts it if this throws.
 * @throws WardenError `snapshot-incomplete`, `snapshot-missing-hash`, `snapshot-hash-mismatch`,
 *   `snapshot-wrong-length`, and errors from the writer
 */
export async function writeSnapshotStream(
  batches: AsyncIterable<readonly SnapshotChunk[]>,
  writer: SnapshotWriter,
  options: ReceiveOptions,
): Promise<ReceivedSnapshot> {
  const trailer = Buffer.alloc(TRAILER_LENGTH);
  let total: number | undefined;
  let received = 0; // includes the trailer
  let storageVersion: string | undefined;
  for await (const batch of batches) {
    if (options.signal.aborted) throw asError(options.signal.reason);
    for (const { blob, remaining, version } of batch) {
      if (total === undefined) {
        total = blob.length + remaining;
        if (total === 0 || total % MIN_PAGE_SIZE !== 0)
          throw wrongLength(`the member announced ${total} bytes, which is not a multiple of ${MIN_PAGE_SIZE}`);
        await options.onTotal?.(total);
      }
      if (version !== '') storageVersion = version ?? storageVersion;
      const databaseLength = Math.min(blob.length, Math.max(0, total - received));
      if (databaseLength > 0) {
        const announced = received + blob.length + remaining;
        // The stream did not end early: this message is short, or an earlier one was lost.
        if (announced !== total)
          throw wrongLength(`the member announced ${total} bytes, then ${announced} (size % 512 is ${announced % MIN_PAGE_SIZE})`);
        const backpressure = writer.write(databaseLength === blob.length ? blob : blob.subarray(0, databaseLength));
        if (backpressure !== undefined) await backpressure;
      }
      if (databaseLength < blob.length) {
        const at = received + databaseLength - total;
        if (at + blob.length - databaseLength > TRAILER_LENGTH)
          throw wrongLength(`the member sent more than the announced ${total} bytes and their hash`);
        blob.copy(trailer, at, databaseLength);
      }
      received += blob.length;
    }
    options.onProgress?.(Math.min(received, total ?? 0), total ?? 0);
  }
  if (options.signal.aborted) throw asError(options.signal.reason);
  return { ...(await verifyAndWriteTrailer(writer, total, received, trailer)), storageVersion };
}

async function verifyAndWriteTrailer(
  writer: SnapshotWriter,
  total: number | undefined,
  received: number,
  trailer: Buffer,
): Promise<{ databaseBytes: number; databaseSha256: string }> {
  if (total === undefined || received < total) {
    const when = total === undefined ? 'before its first byte' : `after ${received} of ${total} bytes`;
    throw new WardenError('snapshot-incomplete', `the snapshot stream ended ${when}`, {
      hint: 'the member was probably stopped; another member is tried next, if there is one',
    });
  }
  if (received === total) {
    throw new WardenError(
      'snapshot-missing-hash',
      `snapshot missing hash: the stream ended after all ${total} bytes, but before the member sent its SHA-256`,
      { hint: 'the snapshot cannot be verified; the member was probably stopped just before the end of the stream' },
    );
  }
  if (received !== total + TRAILER_LENGTH) {
    throw wrongLength(
      `the member announced ${total} bytes and a hash of ${TRAILER_LENGTH}, but sent ${received} (size % 512 is ${received % MIN_PAGE_SIZE}, not 32)`,
    );
  }
  const computed = writer.digest();
  if (!computed.equals(trailer)) {
    throw new WardenError(
      'snapshot-hash-mismatch',
      `the SHA-256 of the snapshot is ${computed.toString('hex')}, but the member sent ${trailer.toString('hex')}`,
      { hint: 'the data was corrupted on the network or in the memory of one of the hosts' },
    );
  }
  const backpressure = writer.write(trailer);
  if (backpressure !== undefined) await backpressure;
  return { databaseBytes: total, databaseSha256: trailer.toString('hex') };
}

function wrongLength(detail: string): WardenError {
  return new WardenError('snapshot-wrong-length', `the snapshot has the wrong length: ${detail}`);
}
