/** File access for loading the configuration. Tests replace it. */
import { X509Certificate } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { decodeText } from '../../util/decode-text.ts';
import { errnoMessageOf, errnoOf, isErrno } from '../../util/errno.ts';
import { formatBytes } from '../../util/units.ts';

export interface FileAccess {
  /** @throws the node:fs error */
  read(path: string): string;
  /** Undefined if the path certainly does not exist. */
  stat(path: string): FileInfo | undefined;
}

export type FileInfo = FoundFile | UnknownFile;

/** The path could not be checked, for example because its directory is closed to this user. */
interface UnknownFile {
  readonly kind: 'unknown';
  readonly error: unknown;
}

interface FoundFile {
  /** `stream`: a pipe or device, which can be read only once, such as `<(pass show etcd)` in a shell. */
  readonly kind: 'file' | 'directory' | 'stream';
  readonly mode: number;
  readonly uid?: number;
}

/** A larger file is certainly the wrong one. */
const MAX_FILE_BYTES = 1024 * 1024;

/** The size of a pipe or a device is unknown in advance, so reading stops at the limit. */
export function readSmallFile(path: string, what: string, maxBytes = MAX_FILE_BYTES): Buffer {
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.allocUnsafe(maxBytes + 1);
    for (let length = 0; length <= maxBytes;) {
      const read = readSync(file, bytes, length, bytes.length - length, null);
      if (read === 0) return Buffer.from(bytes.subarray(0, length));
      length += read;
    }
    const { size } = fstatSync(file);
    // A pipe or a device has no size.
    const found = size > maxBytes ? `has ${size} bytes, which is` : 'is';
    throw new Error(`the file ${found} too large for ${what}: the limit is ${formatBytes(maxBytes)}`);
  } finally {
    closeSync(file);
  }
}

export const realFiles: FileAccess = {
  read(path) {
    return decodeText(readSmallFile(path, 'a configuration or a secret'));
  },
  stat(path) {
    try {
      const stat = statSync(path);
      return { kind: stat.isDirectory() ? 'directory' : stat.isFile() ? 'file' : 'stream', mode: stat.mode & 0o7777, uid: stat.uid };
    } catch (error) {
      return isErrno(error, 'ENOENT', 'ENOTDIR', 'ENAMETOOLONG') ? undefined : { kind: 'unknown', error };
    }
  },
};

/** Remembers what a pipe has delivered, for a caller that loads a configuration several times. */
export function rereadable(files: FileAccess): FileAccess {
  const piped = new Map<string, string>();
  const read = (path: string): string => {
    const text = piped.get(path) ?? files.read(path);
    if (files.stat(path)?.kind === 'stream') piped.set(path, text);
    return text;
  };
  return { ...files, read };
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file',
  ENOTDIR: 'there is no such file',
  ENAMETOOLONG: 'there is no such file',
  EACCES: 'this user has no permission to read the file',
  EPERM: 'this user has no permission to read the file',
  EISDIR: 'it is a directory',
};

/**
 * Reads a PEM or DER certificate file and returns it as PEM.
 * @throws the file system error, or an error if the file contains no certificate: OpenSSL would ignore that and trust
 *   no server
 */
export function readCertificates(path: string): string {
  const bytes = readSmallFile(path, 'certificates', 4 * MAX_FILE_BYTES);
  const text = decodeText(bytes);
  if (/-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----/.test(text)) return text;
  try {
    return new X509Certificate(bytes).toString();
  } catch {
    throw new Error('it contains no certificate');
  }
}

export function readFailure(error: unknown): string {
  return REASONS[errnoOf(error) ?? ''] ?? errnoMessageOf(error as Error);
}
