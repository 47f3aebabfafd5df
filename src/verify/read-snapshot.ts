/** Reads a plain snapshot once, sequentially, and checks its length and trailer. */
import { createHasher, unshared } from '../archive/decode.ts';
import { readBlocks } from '../archive/file-access.ts';
import { TRAILER_LENGTH } from '../archive/snapshot-receiver.ts';
import { createSweeper } from '../archive/free-memory.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { unfinishedNote } from '../boltdb/errors.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { WardenError } from '../errors.ts';
import type { JobContext } from '../context.ts';

/** The size of a database is a multiple of this. etcd's tools detect a trailer the same way. */
const MIN_PAGE_BYTES = 512;

export interface PlainFile extends RandomAccess {
  /** Compressed files return views of their cache, which must not be released. */
  readonly compressed: boolean;
  readonly encrypted: boolean;
}

export interface PlainSnapshot {
  readonly databaseBytes: number;
  readonly databaseSha256: Buffer;
  /** Whether the file ends with this hash. False for a copy of member/snap/db, and for a file whose wrong hash was skipped. */
  readonly trailer: boolean;
}

/** The database without the trailer. */
export function databaseOf(file: RandomAccess, { databaseBytes }: Pick<PlainSnapshot, 'databaseBytes'>): RandomAccess {
  return { size: databaseBytes, read: (offset, length, signal) => file.read(offset, length, signal) };
}

/**
 * @param take receives the bytes of the database in order. A block is valid only until `take` resolves.
 * @param options.skipHashCheck as in etcdutl: ignore whatever follows the database
 * @throws WardenError `not-bolt`, `bolt-damaged`, `snapshot-wrong-length`,
 *   `snapshot-hash-mismatch`, or the error of `take`
 */
export async function readSnapshot(
  file: PlainFile,
  name: string,
  take: (block: Buffer) => void | Promise<void>,
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
  { skipHashCheck = false }: { readonly skipHashCheck?: boolean } = {},
): Promise<PlainSnapshot> {
  const { length } = await openBolt(file, signal);
  const trailer = skipHashCheck ? file.size === length + TRAILER_LENGTH : hasTrailer(file.size, length, name);
  const report = (bytes: number): void => progress({ step: 'read', message: `reading ${name}`, bytes, totalBytes: length });
  const databaseSha256 = await readAndHash(file, length, { take, report, signal });
  const written = trailer ? await file.read(length, TRAILER_LENGTH, signal) : databaseSha256;
  if (!written.equals(databaseSha256)) {
    if (skipHashCheck) return { databaseBytes: length, databaseSha256, trailer: false };
    throw new WardenError(
      'snapshot-hash-mismatch',
      `the database in ${name} has the SHA-256 ${databaseSha256.toString('hex')}, but its trailer records ${written.toString('hex')}`,
      { hint: 'the file was damaged after it was written; use another copy. `restore --skip-hash-check` ignores this hash' },
    );
  }
  return { databaseBytes: length, databaseSha256, trailer };
}

interface BlockConsumer {
  readonly take: (block: Buffer) => void | Promise<void>;
  readonly report: (bytes: number) => void;
  readonly signal: AbortSignal;
}

/** The disk, the hash and `take` work on different blocks at the same time. */
async function readAndHash(file: PlainFile, databaseBytes: number, { take, report, signal }: BlockConsumer): Promise<Buffer> {
  const returnsNewBuffers = !file.compressed && !file.encrypted;
  const sha256 = createHasher(databaseBytes);
  const sweep = createSweeper();
  let bytes = 0;
  try {
    for await (const block of readBlocks(databaseOf(file, { databaseBytes }), signal, returnsNewBuffers)) {
      await take(block);
      bytes += block.length;
      sweep(block.length);
      // The hasher frees the buffer.
      await sha256.update(unshared(file.compressed ? Buffer.from(block) : block));
      report(bytes);
    }
    return Buffer.from(await sha256.digest(), 'hex');
  } finally {
    await sha256.close();
  }
}

/**
 * @param length the length of the database
 * @throws WardenError `snapshot-wrong-length` for a length that no etcd tool writes: the file was truncated, or data
 *   was appended
 */
export function hasTrailer(size: number, length: number, name: string): boolean {
  if (size === length + TRAILER_LENGTH) return true;
  if (size % MIN_PAGE_BYTES === 0) return false;
  throw new WardenError(
    'snapshot-wrong-length',
    `${name} has ${size} bytes; a snapshot of its database has ${length + TRAILER_LENGTH}, and a copy of member/snap/db is a multiple of ${MIN_PAGE_BYTES}${unfinishedNote(name)}`,
    { hint: 'the file was truncated, or data was appended to it; use another copy. `restore --skip-hash-check` ignores appended data' },
  );
}
