/**
 * Detects whether an archive is encrypted or compressed. The name is authoritative: otherwise a damaged first byte
 * would make a compressed file look like a plain one.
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
