/** Reads the snapshots that other tools have packed with gzip or zip. */
import { createReadStream } from 'node:fs';
import { Readable } from 'node:stream';
import { callbackify } from 'node:util';
import { crc32, createInflateRaw, createUnzip } from 'node:zlib';
import type { Entry, ZipFile } from 'yauzl';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { asError, usageError, WardenError } from '../errors.ts';
import { readBlocks, withFile } from './file-access.ts';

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

// Reads the snapshot in a zip archive, as written by RKE, and by RKE2 and k3s with
// `--etcd-snapshot-compress` (Go's archive/zip: deflate, sizes after the data, zip64 above 4 GiB).
//
// yauzl reads the headers. The data is streamed here, because yauzl does not check the CRC32.

const LOCAL_MAGIC = 0x04034b50;
/** Bounds the time and memory for an archive of something else. */
const MAX_ENTRIES = 1000;
/** etcd supports databases of up to 8 GiB. */
const MAX_PLAIN_BYTES = 64 * 2 ** 30;
/** RKE adds this file with the cluster's certificates and keys. It is never read. */
const RKE_STATE = '.rkestate';
const STORED = 0;
const DEFLATED = 8;

export interface ZipEntry {
  readonly name: string;
  readonly method: number;
  readonly crc32: number;
  readonly storedBytes: number;
  readonly plainBytes: number;
  readonly dataOffset: number;
}

export function isZip(start: Buffer): boolean {
  return start.length >= 4 && start.readUInt32LE(0) === LOCAL_MAGIC;
}

/**
 * Finds the only snapshot in the archive.
 * @throws WardenError `verification-failed` when the archive is damaged, `usage` when it does not
 * contain exactly one snapshot
 */
export function readZip(path: string): Promise<ZipEntry> {
  return withFile(path, async (file) => {
    try {
      const archive = await openArchive(file, path);
      const entry = await findSnapshot(archive, path);
      requireSupported(entry, path);
      const { fileDataStart } = await archive.readLocalFileHeaderPromise(entry, { minimal: true });
      return {
        name: nameOf(entry),
        method: entry.compressionMethod,
        crc32: entry.crc32,
        storedBytes: entry.compressedSize,
        plainBytes: entry.uncompressedSize,
        dataOffset: fileDataStart,
      };
    } catch (error) {
      if (error instanceof WardenError) throw error;
      throw damaged(path, asError(error).message, error);
    }
  });
}

/** Yields the plain bytes of the entry. @throws WardenError `verification-failed` */
export async function* unzip(path: string, entry: ZipEntry, signal: AbortSignal): AsyncGenerator<Buffer> {
  if (entry.storedBytes === 0) throw damaged(path, `${entry.name} is empty`);
  const source = createReadStream(path, {
    start: entry.dataOffset,
    end: entry.dataOffset + entry.storedBytes - 1,
    highWaterMark: 2 ** 18,
    signal,
  });
  const plain = entry.method === STORED ? source : source.pipe(createInflateRaw({ chunkSize: 2 ** 18 }));
  // pipe() does not forward errors.
  source.on('error', (error) => plain.destroy(error));
  let sum = 0;
  let length = 0;
  try {
    for await (const chunk of plain as AsyncIterable<Buffer>) {
      length += chunk.length;
      if (length > entry.plainBytes) throw damaged(path, `${entry.name} has more than the declared ${entry.plainBytes} bytes`);
      sum = crc32(chunk, sum);
      yield chunk;
    }
  } catch (thrown) {
    signal.throwIfAborted();
    if (thrown instanceof WardenError) throw thrown;
    throw damaged(path, asError(thrown).message, thrown);
  } finally {
    source.destroy();
    plain.destroy();
  }
  if (length !== entry.plainBytes) throw damaged(path, `${entry.name} has ${length} bytes instead of the declared ${entry.plainBytes}`);
  if (sum !== entry.crc32) throw damaged(path, `${entry.name} does not match its CRC32`);
}

/** Lets yauzl read through our file access, which has a timeout and tells a failing disk from a damaged archive. */
async function openArchive(file: RandomAccess, path: string): Promise<ZipFile> {
  const { default: yauzl } = await import('yauzl');
  class Reader extends yauzl.RandomAccessReader {
    override read = callbackify(async (buffer: Buffer, offset: number, length: number, position: number): Promise<number> => {
      if (position + length > file.size) throw damaged(path, 'one of its headers is outside the file');
      const bytes = await file.read(position, length);
      return bytes.copy(buffer, offset);
    });
  }
  // With `decodeStrings`, yauzl would refuse the absolute names that RKE writes. No name is used as a path here.
  const options = { autoClose: false, decodeStrings: false, validateEntrySizes: false };
  return yauzl.fromRandomAccessReaderPromise(new Reader(), file.size, options);
}

async function findSnapshot(archive: ZipFile, path: string): Promise<Entry> {
  if (archive.entryCount > MAX_ENTRIES) throw notOneSnapshot(path, `${archive.entryCount} entries`);
  const entries = await Array.fromAsync(archive.eachEntry());
  const files = entries.filter((entry) => !nameOf(entry).endsWith('/') && !nameOf(entry).endsWith(RKE_STATE));
  const [snapshot, another] = files;
  if (snapshot !== undefined && another === undefined) return snapshot;
  const examples = files.slice(0, 3).map(nameOf);
  throw notOneSnapshot(path, [`${files.length} files`, ...examples].join(', '));
}

function requireSupported(entry: Entry, path: string): void {
  const name = nameOf(entry);
  const { compressionMethod: method, uncompressedSize: size } = entry;
  if (entry.isEncrypted()) throw usageError(`${name} in ${path} is encrypted`, 'unzip it with its password first');
  if (method !== STORED && method !== DEFLATED)
    throw usageError(`${name} in ${path} uses compression method ${method}, but only deflate is supported`, 'unzip it first');
  if (size > MAX_PLAIN_BYTES) throw damaged(path, `${name} declares ${size} bytes, which is too large for a snapshot`);
}

function nameOf(entry: Entry): string {
  return entry.fileNameRaw.toString();
}

function notOneSnapshot(path: string, contents: string): WardenError {
  return usageError(`${path} must contain exactly one snapshot, but contains ${contents}`, 'unzip the archive and pass the snapshot file');
}

function damaged(path: string, reason: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `the zip archive ${path} is damaged: ${reason}`, {
    hint: 'use another copy',
    cause,
  });
}
