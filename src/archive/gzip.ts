/** Reads a snapshot that a script has compressed with gzip or pigz. */
import { Readable } from 'node:stream';
import { createUnzip } from 'node:zlib';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { asError, WardenError } from '../errors.ts';
import { readBlocks } from './file-access.ts';

/** The header of gzip, and those of `pigz --zlib` at its levels (RFC 1950). */
const HEADERS = new Set([0x1f8b, 0x7801, 0x785e, 0x789c, 0x78da]);

export function isGzip(start: Buffer): boolean {
  return start.length >= 2 && HEADERS.has(start.readUInt16BE(0));
}

/**
 * Yields the plain bytes. zlib verifies the checksum at the end.
 * @throws WardenError `verification-failed`, and the errors of the file
 */
export async function* gunzip(file: RandomAccess, name: string, signal: AbortSignal): AsyncGenerator<Buffer> {
  const source = Readable.from(readBlocks(file, signal, false), { objectMode: false });
  const plain = source.pipe(createUnzip({ chunkSize: 2 ** 18 }));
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
