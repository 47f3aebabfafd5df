/**
 * Reads the snapshot in a zip archive, as written by RKE, and by RKE2 and k3s with
 * `--etcd-snapshot-compress` (Go's archive/zip: deflate, sizes after the data, zip64 above 4 GiB).
 *
 * Format: PKWARE APPNOTE 6.3, sections 4.3.7 (local header), 4.3.12 (central directory), 4.3.14 and
 * 4.3.15 (zip64), 4.3.16 (end).
 */
import { createReadStream } from 'node:fs';
import { crc32, createInflateRaw } from 'node:zlib';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { asError, WardenError } from '../errors.ts';
import { withFile } from './file-access.ts';

const LOCAL_MAGIC = 0x04034b50;
const CENTRAL_MAGIC = 0x02014b50;
const END_MAGIC = 0x06054b50;
const END64_MAGIC = 0x06064b50;
const LOCATOR64_MAGIC = 0x07064b50;
const END_LENGTH = 22;
const LOCATOR64_LENGTH = 20;
/** A comment of up to 65 535 bytes may follow the end record. */
const END_SEARCH_LENGTH = END_LENGTH + 0xffff;
/** Enough for one entry with a long name and large extra fields. */
const MAX_DIRECTORY_LENGTH = 2 ** 20;
/** etcd supports databases of up to 8 GiB. */
const MAX_PLAIN_BYTES = 64 * 2 ** 30;
/** RKE adds this file with the cluster's certificates and keys. It is never read. */
const RKE_STATE = '.rkestate';
const STORED = 0;
const DEFLATED = 8;
const SENTINEL = 0xffffffff;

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
  return withFile(path, (file) => readSingleEntry(file, path));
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

async function readSingleEntry(file: RandomAccess, path: string): Promise<ZipEntry> {
  const { offset, length, entries } = await locateDirectory(file, path);
  if (length > MAX_DIRECTORY_LENGTH || offset + length > file.size) throw damaged(path, 'its central directory is outside the file');
  const directory = await file.read(offset, length);
  const found: { readonly name: string; readonly central: Buffer }[] = [];
  let at = 0;
  for (let index = 0; index < entries; index += 1) {
    if (at + 46 > directory.length || directory.readUInt32LE(at) !== CENTRAL_MAGIC) throw damaged(path, 'its central directory is damaged');
    const nameLength = directory.readUInt16LE(at + 28);
    const end = at + 46 + nameLength + directory.readUInt16LE(at + 30) + directory.readUInt16LE(at + 32);
    if (end > directory.length) throw damaged(path, 'its central directory is damaged');
    const name = directory.toString('utf8', at + 46, at + 46 + nameLength);
    if (!name.endsWith('/') && !name.endsWith(RKE_STATE)) found.push({ name, central: directory.subarray(at, end) });
    at = end;
  }
  const [only, ...others] = found;
  if (only === undefined || others.length > 0) {
    const names = found.slice(0, 3).map(({ name }) => `, ${name}`);
    throw new WardenError('usage', `${path} must contain exactly one snapshot, but contains ${found.length} files${names.join('')}`, {
      hint: 'unzip the archive and pass the snapshot file',
    });
  }
  return readEntry(file, path, only.central, only.name);
}

async function locateDirectory(file: RandomAccess, path: string): Promise<{ offset: number; length: number; entries: number }> {
  const from = Math.max(0, file.size - END_SEARCH_LENGTH);
  const tail = await file.read(from, file.size - from);
  let at = tail.length - END_LENGTH;
  while (at >= 0 && !(tail.readUInt32LE(at) === END_MAGIC && at + END_LENGTH + tail.readUInt16LE(at + 20) === tail.length)) at -= 1;
  if (at < 0) throw damaged(path, 'its end record is missing, so it was probably truncated');
  const small = { entries: tail.readUInt16LE(at + 10), length: tail.readUInt32LE(at + 12), offset: tail.readUInt32LE(at + 16) };
  if (small.entries !== 0xffff && small.length !== SENTINEL && small.offset !== SENTINEL) return small;
  const locator = at - LOCATOR64_LENGTH;
  if (locator < 0 || tail.readUInt32LE(locator) !== LOCATOR64_MAGIC) throw damaged(path, 'its zip64 record is missing');
  const recordOffset = Number(tail.readBigUInt64LE(locator + 8));
  if (recordOffset + 56 > file.size) throw damaged(path, 'its zip64 record is outside the file');
  const record = await file.read(recordOffset, 56);
  if (record.readUInt32LE(0) !== END64_MAGIC) throw damaged(path, 'its zip64 record is damaged');
  return {
    entries: Number(record.readBigUInt64LE(32)),
    length: Number(record.readBigUInt64LE(40)),
    offset: Number(record.readBigUInt64LE(48)),
  };
}

async function readEntry(file: RandomAccess, path: string, central: Buffer, name: string): Promise<ZipEntry> {
  const method = central.readUInt16LE(10);
  if (central.readUInt16LE(8) & 1)
    throw new WardenError('usage', `${name} in ${path} is encrypted`, { hint: 'unzip it with its password first' });
  if (method !== STORED && method !== DEFLATED)
    throw new WardenError('usage', `${name} in ${path} uses compression method ${method}, but only deflate is supported`, {
      hint: 'unzip it first',
    });
  const { plainBytes, storedBytes, localOffset } = sizesOf(central, path);
  if (plainBytes > MAX_PLAIN_BYTES) throw damaged(path, `${name} declares ${plainBytes} bytes, which is too large for a snapshot`);
  if (localOffset + 30 > file.size) throw damaged(path, `${name} is outside the file`);
  const local = await file.read(localOffset, 30);
  if (!isZip(local)) throw damaged(path, `${name} is not at the offset listed in the central directory`);
  const dataOffset = localOffset + 30 + local.readUInt16LE(26) + local.readUInt16LE(28);
  if (dataOffset + storedBytes > file.size) throw damaged(path, `${name} ends outside the file`);
  return { name, method, crc32: central.readUInt32LE(16), storedBytes, plainBytes, dataOffset };
}

/** Sizes that do not fit into 32 bits are in the zip64 extra field (ID 1), in this order. */
function sizesOf(central: Buffer, path: string): { plainBytes: number; storedBytes: number; localOffset: number } {
  const small = [central.readUInt32LE(24), central.readUInt32LE(20), central.readUInt32LE(42)];
  const large: bigint[] = [];
  const nameLength = central.readUInt16LE(28);
  const extra = central.subarray(46 + nameLength, 46 + nameLength + central.readUInt16LE(30));
  for (let at = 0; at + 4 <= extra.length; at += 4 + extra.readUInt16LE(at + 2)) {
    if (extra.readUInt16LE(at) !== 1) continue;
    const end = Math.min(extra.length, at + 4 + extra.readUInt16LE(at + 2));
    for (let field = at + 4; field + 8 <= end; field += 8) large.push(extra.readBigUInt64LE(field));
  }
  const [plainBytes, storedBytes, localOffset] = small.map((value) => {
    if (value !== SENTINEL) return value;
    const wide = Number(large.shift() ?? -1n);
    if (!Number.isSafeInteger(wide) || wide < 0) throw damaged(path, 'a size is missing from its central directory');
    return wide;
  }) as [number, number, number];
  return { plainBytes, storedBytes, localOffset };
}

function damaged(path: string, reason: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `the zip archive ${path} is damaged: ${reason}`, {
    hint: 'use another copy',
    cause,
  });
}
