/**
 * Checks and summarizes one leaf of bucket `key`. This allocates nothing, because it processes every record of a
 * database, twice per backup.
 */
import { BUCKET_FLAG, ELEMENT_LENGTH, HEADER_LENGTH, LEAF } from '../../boltdb/page.ts';
import { digestBytes } from '../key-table.ts';
import { isKubernetesKey, isEncryptedAtRest } from '../kubernetes.ts';
import { endsWithName, INITIALIZE } from '../patroni.ts';

/** The fields stored for each record, as 32-bit words. */
export const RECORD = {
  high: 0,
  low: 1,
  /** The CRC32C of the leaf's records up to and including this one. */
  crc: 2,
  length: 3,
  /** The main revision. The highest bit of `mainHigh` marks a tombstone. */
  mainHigh: 4,
  mainLow: 5,
  /** Only the low 32 bits of `version` and `created` are stored. */
  version: 6,
  created: 7,
} as const;
export const RECORD_WORDS = 8;
export const TOMBSTONE_BIT = 0x80000000;

/**
 * Numbers hold revisions up to 2^53 exactly. At a million changes a second, a store gets there in
 * 285 years.
 */
export const MAIN_HIGH_LIMIT = 0x200000;

/** The location of a page: in the CRC32C WebAssembly memory, or in a buffer. */
export interface LeafLocation {
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly start: number;
  /** The end of its run. */
  readonly end: number;
  readonly littleEndian: boolean;
  /** Returns the CRC32C after more bytes, which start at `at`. */
  readonly crc: (at: number, length: number, before: number) => number;
}

export class LeafReader {
  count = 0;
  tombstones = 0;
  /** The number of records with version 1. */
  creations = 0;
  firstMain = 0;
  firstSub = 0;
  firstTombstone = false;
  lastMain = 0;
  lastSub = 0;
  lastTombstone = false;
  /** Whether each record is the next change after the one before it. */
  gapless = true;
  /** Whether there is an empty record, which `--bump-revision` leaves. */
  hasBumpMarker = false;
  kubernetes = false;
  /** Whether an API server has encrypted some value. */
  encryptedAtRest = false;
  /** Whether a key is named like the one that starts a scope of Patroni. */
  mayHavePatroni = false;
  crc = 0;
  length = 0;
  /** {@link RECORD_WORDS} per record. */
  records = new Uint32Array(64 * RECORD_WORDS);
  /** The problem, if `read` returned false. */
  problem = '';
  readonly #seed: number;
  readonly #digest = new Uint32Array(2);
  #at = 0;
  #keyAt = 0;
  #keyEnd = 0;
  #created = 0;
  #modified = 0;
  #version = 0;
  #fields = 0;

  constructor(seed: number) {
    this.#seed = seed;
  }

  /**
   * @param cleared the unused slots after the element table (boltdb/strict.ts)
   * @returns whether all records are as etcd writes them; otherwise sets `problem`
   */
  read(location: LeafLocation, cleared = 0): boolean {
    const { bytes, view, start, end, littleEndian } = location;
    const count = view.getUint16(start + 10, littleEndian);
    this.count = count;
    this.tombstones = 0;
    this.creations = 0;
    this.crc = 0;
    this.length = 0;
    this.lastMain = -1;
    this.gapless = true;
    this.hasBumpMarker = false;
    this.kubernetes = false;
    this.encryptedAtRest = false;
    this.mayHavePatroni = false;
    if (view.getUint16(start + 8, littleEndian) !== LEAF) return this.#fail(0, 'it is not a leaf');
    let expected = start + HEADER_LENGTH + (count + cleared) * ELEMENT_LENGTH;
    if (count === 0 || expected > end) return this.#fail(0, 'its element table does not fit');
    if (this.records.length < count * RECORD_WORDS) this.records = new Uint32Array(count * RECORD_WORDS * 2);
    for (let i = 0; i < count; i += 1) {
      const at = start + HEADER_LENGTH + i * ELEMENT_LENGTH;
      const flags = view.getUint32(at, littleEndian);
      const keyAt = at + view.getUint32(at + 4, littleEndian);
      const keyLength = view.getUint32(at + 8, littleEndian);
      const valueAt = keyAt + keyLength;
      const valueEnd = valueAt + view.getUint32(at + 12, littleEndian);
      // bbolt leaves no gaps (boltdb/strict.ts).
      if (flags !== 0 || keyAt !== expected || valueEnd > end)
        return this.#fail(i, (flags & BUCKET_FLAG) === 0 ? 'it is outside its page, or there is a gap before it' : 'it is a bucket');
      expected = valueEnd;
      if (!this.#readRecord(i, bytes, keyAt, keyLength, valueEnd)) return false;
      this.crc = location.crc(keyAt, valueEnd - keyAt, this.crc);
      this.length += valueEnd - keyAt;
      this.records[i * RECORD_WORDS + RECORD.crc] = this.crc;
      this.records[i * RECORD_WORDS + RECORD.length] = valueEnd - keyAt;
    }
    return true;
  }

  #readRecord(i: number, bytes: Buffer, at: number, keyLength: number, end: number): boolean {
    const tombstone = keyLength === 18 && bytes[at + 17] === 0x74;
    if ((keyLength !== 17 && !tombstone) || bytes[at + 8] !== 0x5f) return this.#fail(i, 'its key is not a revision');
    const mainHigh = readWord(bytes, at);
    const mainLow = readWord(bytes, at + 4);
    const sub = readWord(bytes, at + 13);
    if (mainHigh >= MAIN_HIGH_LIMIT || readWord(bytes, at + 9) !== 0) return this.#fail(i, 'its revision is beyond 2^53');
    const main = mainHigh * 2 ** 32 + mainLow;
    // A revision never has both a record and a tombstone, so the final `t` need not be compared.
    if (main < this.lastMain || (main === this.lastMain && sub <= this.lastSub))
      return this.#fail(i, 'its revision is not greater than the one before it');
    if (i === 0) {
      this.firstMain = main;
      this.firstSub = sub;
      this.firstTombstone = tombstone;
    } else if (sub === 0 ? main !== this.lastMain + 1 : main !== this.lastMain || sub !== this.lastSub + 1) this.gapless = false;
    this.lastMain = main;
    this.lastSub = sub;
    this.lastTombstone = tombstone;
    if (!this.#readKeyValue(i, bytes, at + keyLength, end)) return false;
    if (tombstone) this.tombstones += 1;
    else if (this.#fields === 0) this.hasBumpMarker = true;
    else if (this.#version === 1) this.creations += 1;
    if ((tombstone || this.#fields !== 0) && !this.#checkRecord(i, main, tombstone)) return false;
    if (!this.kubernetes && isKubernetesKey(bytes, this.#keyAt, this.#keyEnd)) this.kubernetes = true;
    if (endsWithName(INITIALIZE, bytes, this.#keyAt, this.#keyEnd)) this.mayHavePatroni = true;
    const { records } = this;
    const to = i * RECORD_WORDS;
    digestBytes(bytes, this.#keyAt, this.#keyEnd, this.#seed, this.#digest);
    records[to + RECORD.high] = this.#digest[0]!;
    records[to + RECORD.low] = this.#digest[1]!;
    records[to + RECORD.mainHigh] = mainHigh | (tombstone ? TOMBSTONE_BIT : 0);
    records[to + RECORD.mainLow] = mainLow;
    records[to + RECORD.version] = this.#version;
    records[to + RECORD.created] = this.#created;
    return true;
  }

  /** The same checks as `recordProblem` in continuity.ts. */
  #checkRecord(i: number, main: number, tombstone: boolean): boolean {
    if (this.#keyEnd === this.#keyAt) return this.#fail(i, 'it has no key');
    if (tombstone) return (this.#fields & ~2) === 0 || this.#fail(i, 'it is a deletion, but has more than a key');
    if (this.#modified !== main) return this.#fail(i, `its value has mod revision ${this.#modified}, but its key has revision ${main}`);
    const fits = this.#created >= 1 && this.#created <= main && this.#version >= 1 && (this.#version === 1) === (this.#created === main);
    return (
      fits ||
      this.#fail(i, `it is version ${this.#version} of a key that was created at revision ${this.#created}, but has revision ${main}`)
    );
  }

  /** Reads the numbers and finds the key of a KeyValue (key-value.ts). */
  #readKeyValue(i: number, bytes: Uint8Array, from: number, end: number): boolean {
    this.#at = from;
    this.#keyAt = from;
    this.#keyEnd = from;
    this.#created = 0;
    this.#modified = 0;
    this.#version = 0;
    let fields = 0;
    while (this.#at < end) {
      const tag = this.#varint(bytes, end);
      const field = tag < 0x80 ? tag >> 3 : Math.floor(tag / 8);
      const wire = tag < 0x80 ? tag & 7 : tag % 8;
      if (field < 1) return this.#fail(i, 'its value is not a KeyValue');
      if (field <= 6) {
        if ((fields & (1 << field)) !== 0) return this.#fail(i, `its value contains field ${field} twice`);
        fields |= 1 << field;
        if (wire !== (field === 1 || field === 5 ? 2 : 0)) return this.#fail(i, `field ${field} of its value has wire type ${wire}`);
      }
      if (wire === 0) {
        const number = this.#varint(bytes, end);
        if (number < 0) return this.#fail(i, 'its value ends inside a varint');
        if (field === 2) this.#created = number;
        else if (field === 3) this.#modified = number;
        else if (field === 4) this.#version = number;
      } else {
        const length = wire === 2 ? this.#varint(bytes, end) : wire === 1 ? 8 : wire === 5 ? 4 : -1;
        if (length < 0 || length > end - this.#at) return this.#fail(i, 'a field of its value is too long');
        if (field === 1) {
          this.#keyAt = this.#at;
          this.#keyEnd = this.#at + length;
        } else if (field === 5 && !this.encryptedAtRest) this.encryptedAtRest = isEncryptedAtRest(bytes, this.#at, this.#at + length);
        this.#at += length;
      }
    }
    this.#fields = fields;
    return true;
  }

  /**
   * Reads a varint: exact up to 2^53, and approximate above. Returns -1 when it is truncated or has
   * more than 64 bits.
   */
  #varint(bytes: Uint8Array, end: number): number {
    let at = this.#at;
    const first = bytes[at]!;
    if (first < 0x80 && at < end) {
      this.#at = at + 1;
      return first;
    }
    let number = 0;
    let unit = 1;
    for (const limit = Math.min(end, at + 10); at < limit; unit *= 128) {
      const byte = bytes[at]!;
      at += 1;
      number += (byte & 0x7f) * unit;
      if (byte < 0x80) {
        this.#at = at;
        return number;
      }
    }
    this.#at = end;
    return -1;
  }

  #fail(element: number, reason: string): boolean {
    this.problem = `element ${element}: ${reason}`;
    return false;
  }
}

export function readWord(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}
