/** A valid object key means the same in a directory and in a bucket, and never escapes either. */
import { WardenError } from '../errors.ts';

/** The directory for temporary files in local stores. */
export const TEMPORARY_DIRECTORY = '.tmp';

/** The S3 limit. */
const MAX_KEY_BYTES = 1024;
/** The Linux limit for each path component. */
const MAX_NAME_BYTES = 255;

/** Returns the key if it is valid. @throws WardenError `refused` */
export function validKey(key: string): string {
  const fault = faultOf(key);
  if (fault !== undefined) throw new WardenError('refused', `${JSON.stringify(key)} is not a valid object key: ${fault}`);
  return key;
}

/**
 * Returns the prefix if it is the start of a valid key.
 * @throws WardenError `refused`
 */
export function validPrefix(prefix: string): string {
  if (prefix !== '') validKey(`${prefix}x`);
  return prefix;
}

/**
 * Normalizes the prefix of a bucket.
 * @throws WardenError `config-invalid`
 */
export function normalizePrefix(prefix: string): string {
  const normal = prefix.replace(/^\/+/, '').replace(/\/+$/, '').replaceAll(/\/+/g, '/');
  const fault = normal === '' ? undefined : faultOf(normal);
  if (fault !== undefined) throw new WardenError('config-invalid', `${JSON.stringify(prefix)} is not a valid store prefix: ${fault}`);
  return normal;
}

/** S3 sorts by UTF-8 bytes. JavaScript's own order differs above U+FFFF. */
export function compareKeys(left: string, right: string): number {
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) {
    let a = left.charCodeAt(i);
    let b = right.charCodeAt(i);
    if (a !== b) {
      // Surrogates encode the highest code points, but other UTF-16 units have higher values.
      if (a >= 0xd800 && b >= 0xd800) {
        a = a >= 0xe000 ? a - 0x800 : a + 0x2000;
        b = b >= 0xe000 ? b - 0x800 : b + 0x2000;
      }
      return a - b;
    }
  }
  return left.length - right.length;
}

function faultOf(key: string): string | undefined {
  if (key === '') return 'it is empty';
  if (!key.isWellFormed()) return 'it is not valid Unicode';
  // eslint-disable-next-line no-control-regex -- the pattern must match control characters
  if (/[\u0000-\u001f\u007f\\]/.test(key)) return 'it contains a control character or a backslash';
  if (Buffer.byteLength(key) > MAX_KEY_BYTES) return `it is longer than ${MAX_KEY_BYTES} bytes`;
  const names = key.split('/');
  if (names[0] === TEMPORARY_DIRECTORY) return `${TEMPORARY_DIRECTORY} is reserved for temporary files`;
  for (const name of names) {
    if (name === '') return 'it has consecutive slashes, or a leading or trailing slash';
    if (name === '.' || name === '..') return `it contains the path component ${name}`;
    if (Buffer.byteLength(name) > MAX_NAME_BYTES) return `one of its path components is longer than ${MAX_NAME_BYTES} bytes`;
  }
  return undefined;
}
