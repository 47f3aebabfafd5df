/**
 * Detects whether a file is encrypted, compressed, or must be unpacked with another tool. The name is authoritative: otherwise
 * a damaged first byte would make a compressed file look like a plain one.
 */
import { WardenError } from '../errors.ts';
import { isAge } from './age/age.ts';
import { skippableLength, ZSTD_MAGIC } from './zstd/frame-header.ts';

/** The number of leading bytes that these functions need. */
export const MAGIC_LENGTH = 22;

/**
 * @throws WardenError `verification-failed` when the name ends in .age and the bytes are not an age
 * file
 */
export function isEncrypted(name: string, start: Buffer): boolean {
  if (isAge(start)) return true;
  if (name.endsWith('.age'))
    throw new WardenError('verification-failed', `${name} does not start with an age header: it is damaged, or its name is wrong`);
  return false;
}

/**
 * @param start the first decrypted bytes.
 * @throws WardenError `verification-failed` when the name has the suffix .zst and the bytes are not a zstd file
 */
export function isCompressed(name: string, start: Buffer): boolean {
  if (skippableLength(start) !== undefined || (start.length >= 4 && start.readUInt32LE(0) === ZSTD_MAGIC)) return true;
  if (/\.zst(\.age)?$/u.test(name))
    throw new WardenError('verification-failed', `${name} does not start with a zstd header: it is damaged, or its name is wrong`);
  return false;
}

/** Formats that must be unpacked with another tool. zstd and age are not listed, because etcd-warden reads them. */
export interface PackedFormat {
  readonly name: string;
  /** The command that prints the content of FILE. */
  readonly unpack: string;
}

/** Each format is recognized by its magic bytes (as latin1) at an offset. */
const FORMATS: readonly (readonly [at: number, bytes: string, name: string, unpack: string])[] = [
  [0, '\x1f\x8b', 'a gzip file', 'gzip -dc FILE'],
  [0, '\xfd7zXZ\0', 'an xz file', 'xz -dc FILE'],
  [0, 'BZh', 'a bzip2 file', 'bzip2 -dc FILE'],
  [0, '\x04\x22\x4d\x18', 'an lz4 file', 'lz4 -dc FILE'],
  [0, 'PK\x03\x04', 'a zip file', 'unzip -p FILE'],
  [257, 'ustar', 'a tar archive', 'tar -xOf FILE NAME'],
];

export function packedFormat(start: Buffer): PackedFormat | undefined {
  const found = FORMATS.find(([at, bytes]) => start.toString('latin1', at, at + bytes.length) === bytes);
  return found && { name: found[2], unpack: found[3] };
}
