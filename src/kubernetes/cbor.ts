import { isUtf8 } from 'node:buffer';
import { MAX_DEPTH, objectOf } from './json.ts';
import type { Json } from './types.ts';

/** Tag 55799, which starts all CBOR that an API server writes. */
const SELF_DESCRIBED = Buffer.from('d9d9f7', 'hex');

/** The text encoding of byte strings within these tags (RFC 8949, section 3.4.5.2). */
const ENCODINGS: ReadonlyMap<Json, BufferEncoding> = new Map([
  [21, 'base64url'],
  [22, 'base64'],
  [23, 'hex'],
]);

export function isSelfDescribed(bytes: Buffer): boolean {
  return bytes.subarray(0, SELF_DESCRIBED.length).equals(SELF_DESCRIBED);
}

/**
 * Parses the CBOR that an API server writes: strings are stored as bytes, and no length is indefinite. Returns
 * undefined for any other or damaged input.
 */
export function parseCbor(bytes: Buffer): Json | undefined {
  const reader = new CborReader(bytes);
  try {
    const value = reader.read(0);
    return reader.at === bytes.length ? value : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/** Throws a RangeError for unreadable input, as a Buffer does for an out-of-bounds read. */
class CborReader {
  at = 0;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  read(depth: number, encoding: BufferEncoding = 'utf8'): Json {
    if (depth > MAX_DEPTH) throw new RangeError('nested too deeply');
    const first = this.#take(1).readUInt8();
    const kind = first >> 5;
    if (kind === 7) return this.#simple(first & 31);
    const count = this.#count(first & 31);
    if (kind === 0) return count;
    if (kind === 1) return typeof count === 'number' ? -1 - count : -1n - count;
    if (kind === 2) return this.#text(count, encoding);
    if (kind === 3) return this.#text(count, 'utf8');
    if (kind === 4) return Array.from(this.#items(count), () => this.read(depth + 1));
    if (kind === 5) return objectOf(Array.from(this.#items(count), () => [this.#key(depth + 1), this.read(depth + 1)]));
    return this.read(depth + 1, ENCODINGS.get(count));
  }

  #take(length: number): Buffer {
    const end = this.at + length;
    if (end > this.#bytes.length) throw new RangeError('unexpected end of input');
    const taken = this.#bytes.subarray(this.at, end);
    this.at = end;
    return taken;
  }

  /** Reads the argument of an item: a number, a length or a tag. */
  #count(size: number): number | bigint {
    if (size < 24) return size;
    if (size === 24) return this.#take(1).readUInt8();
    if (size === 25) return this.#take(2).readUInt16BE();
    if (size === 26) return this.#take(4).readUInt32BE();
    if (size !== 27) throw new RangeError('indefinite length');
    const count = this.#take(8).readBigUInt64BE();
    return count > Number.MAX_SAFE_INTEGER ? count : Number(count);
  }

  #text(length: number | bigint, encoding: BufferEncoding): string {
    const bytes = this.#take(Number(length));
    if (encoding === 'utf8' && !isUtf8(bytes)) throw new RangeError('invalid UTF-8');
    return bytes.toString(encoding);
  }

  #key(depth: number): string {
    const key = this.read(depth);
    if (typeof key !== 'string') throw new RangeError('map key is not a string');
    return key;
  }

  /** Each item takes at least one byte, so a larger count is invalid and would only exhaust memory. */
  #items(count: number | bigint): { length: number } {
    if (count > this.#bytes.length - this.at) throw new RangeError('unexpected end of input');
    return { length: Number(count) };
  }

  #simple(value: number): Json {
    if (value === 20 || value === 21) return value === 21;
    if (value === 22) return null;
    const number =
      value === 25
        ? halfFloat(this.#take(2).readUInt16BE())
        : value === 26
          ? this.#take(4).readFloatBE()
          : value === 27
            ? this.#take(8).readDoubleBE()
            : Number.NaN;
    if (!Number.isFinite(number)) throw new RangeError('not a JSON value');
    return number;
  }
}

/** Decodes a 16-bit float: 1 sign bit, 5 exponent bits and 10 fraction bits. Node 22 has no built-in function for it. */
function halfFloat(bits: number): number {
  const exponent = (bits >> 10) & 31;
  const fraction = bits & 1023;
  const size = exponent === 0 ? fraction * 2 ** -24 : exponent === 31 ? Number.NaN : (1024 + fraction) * 2 ** (exponent - 25);
  return bits >> 15 === 0 ? size : -size;
}
