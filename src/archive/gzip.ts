/** Reads a snapshot that a script has compressed with gzip. */
import { Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { asError, WardenError } from '../errors.ts';
import { readBlocks } from './file-access.ts';

export function isGzip(start: Buffer): boolean {
  return start[0] === 0x1f && start[1] === 0x8b;
}

/**
 * Yields the plain bytes. zlib checks the CRC32 and the length at the end.
 * @throws WardenError `verification-failed`, and the errors of the file
 */
export async function* gunzip(file: RandomAccess, name: string, signal: AbortSignal): AsyncGenerator<Buffer> {
  const source = Readable.from(readBlocks(file, signal, false), { objectMode: false });
  const plain = source.pipe(createGunzip({ chunkSize: 2 ** 18 }));
  // pipe() does not forward errors.
  source.on('error', (error) => plain.destroy(error));
  try {
    yield* plain as AsyncIterable<Buffer>;
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof WardenError) throw error;
    const message = `${name} is a gzip file that is damaged or incomplete: ${asError(error).message}`;
    throw new WardenError('verification-failed', message, { hint: 'use another copy', cause: error });
  } finally {
    source.destroy();
    plain.destroy();
  }
}
