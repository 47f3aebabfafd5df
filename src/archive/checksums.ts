import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';

export interface ChecksumResult {
  readonly length: number;
  readonly sha256: string;
  /** Eight lower-case hex digits. */
  readonly crc32: string;
}

export class Checksums {
  readonly #sha256 = createHash('sha256');
  #crc32 = 0;
  #length = 0;

  add(bytes: Buffer): void {
    this.#sha256.update(bytes);
    this.#crc32 = crc32(bytes, this.#crc32);
    this.#length += bytes.length;
  }

  /** Call this once, after the last byte. */
  end(): ChecksumResult {
    return { length: this.#length, sha256: this.#sha256.digest('hex'), crc32: this.#crc32.toString(16).padStart(8, '0') };
  }
}
