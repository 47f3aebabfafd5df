/**
 * The plaintext of a segment (docs/reference/formats.md) is a sequence of entries. Each entry starts with its length (four bytes,
 * little-endian) and a letter for its kind. Records are identical to those in etcd's `key` bucket, so a database can be
 * built from them without conversion.
 */
import { fingerprintOf } from '../../catalog/history/fingerprints.ts';
import { WardenError } from '../../errors.ts';
import { parseFingerprint } from '../../format/history-comparison.ts';
import { tryParseJson } from '../../util/values.ts';

export interface SegmentHeader {
  readonly schema: number;
  readonly tool: string;
  readonly cluster: string;
  /** In hexadecimal. */
  readonly clusterId: string;
  readonly lineage: string;
  /** The first revision, as a decimal string. */
  readonly first: string;
}

export type SegmentEntry =
  | { readonly kind: 'header'; readonly header: SegmentHeader }
  /** `key` is the revision, and `value` the KeyValue. Both are views. */
  | { readonly kind: 'record'; readonly key: Buffer; readonly value: Buffer }
  /** The recorder had this revision at this time. */
  | { readonly kind: 'time'; readonly timeMs: number; readonly revision: bigint }
  /** The records up to the next time mark arrived late. The recorder was last caught up at `sinceMs`; 0 if that is unknown. */
  | { readonly kind: 'absence'; readonly sinceMs: number }
  /** A lease that a record refers to. `ttl` is the granted TTL in seconds, or 0n if the lease had already expired. */
  | { readonly kind: 'lease'; readonly id: bigint; readonly ttl: bigint }
  /** A member's HashKV response. */
  | { readonly kind: 'hash'; readonly revision: bigint; readonly compactRevision: bigint; readonly hash: number }
  /** Fingerprints of earlier records of the same history, as in manifests. */
  | { readonly kind: 'earlier'; readonly records: readonly string[] }
  /** Covers all bytes before it: src/changes/segments/signature.ts. */
  | { readonly kind: 'signature'; readonly signature: string }
  /** The last entry. A segment without it is truncated. */
  | { readonly kind: 'end'; readonly last: bigint; readonly records: number };

export const SEGMENT_SCHEMA = 1;

const LETTERS = {
  header: 0x48,
  put: 0x50,
  delete: 0x44,
  time: 0x54,
  absence: 0x41,
  lease: 0x4c,
  hash: 0x43,
  earlier: 0x46,
  signature: 0x53,
  end: 0x45,
} as const;
export const PREFIX = 5;
const PUT_KEY_BYTES = 17;
const DELETE_KEY_BYTES = 18;
/** An etcd transaction can have several large values, but a record has only one: at most 2 GiB, and 1.5 MiB by default. */
const MAX_ENTRY_BYTES = 2 ** 31 - 1;

export function encodeHeader(header: SegmentHeader): Buffer {
  return textEntry(LETTERS.header, Buffer.from(JSON.stringify(header)));
}

/** @returns the start of a record's entry; the KeyValue follows */
export function encodeRecordStart(revision: Buffer, valueLength: number): Buffer {
  return beginRecord(Buffer.allocUnsafe(PREFIX + revision.length), revision, valueLength);
}

export function encodeRecord(revision: Buffer, value: Buffer): Buffer {
  const entry = beginRecord(Buffer.allocUnsafe(PREFIX + revision.length + value.length), revision, value.length);
  value.copy(entry, PREFIX + revision.length);
  return entry;
}

function beginRecord(entry: Buffer, revision: Buffer, valueLength: number): Buffer {
  entry.writeUInt32LE(1 + revision.length + valueLength, 0);
  entry[4] = revision.length === DELETE_KEY_BYTES ? LETTERS.delete : LETTERS.put;
  revision.copy(entry, PREFIX);
  return entry;
}

export function encodeTime(timeMs: number, revision: bigint): Buffer {
  return numbers(LETTERS.time, [BigInt(timeMs), revision]);
}

export function encodeAbsence(sinceMs: number): Buffer {
  return numbers(LETTERS.absence, [BigInt(sinceMs)]);
}

export function encodeLease(id: bigint, ttl: bigint): Buffer {
  return numbers(LETTERS.lease, [id, ttl]);
}

export function encodeHash(revision: bigint, compactRevision: bigint, hash: number): Buffer {
  return numbers(LETTERS.hash, [revision, compactRevision, BigInt(hash)]);
}

export function encodeEarlier(records: readonly string[]): Buffer {
  return textEntry(LETTERS.earlier, Buffer.from(records.join(' ')));
}

export function encodeSignature(signature: string): Buffer {
  return textEntry(LETTERS.signature, Buffer.from(signature, 'latin1'));
}

export function encodeEnd(last: bigint, records: number): Buffer {
  return numbers(LETTERS.end, [last, BigInt(records)]);
}

function allocateEntry(letter: number, length: number): Buffer {
  const entry = Buffer.allocUnsafe(PREFIX + length);
  entry.writeUInt32LE(1 + length, 0);
  entry[4] = letter;
  return entry;
}

function textEntry(letter: number, text: Buffer): Buffer {
  const entry = allocateEntry(letter, text.length);
  text.copy(entry, PREFIX);
  return entry;
}

function numbers(letter: number, values: readonly bigint[]): Buffer {
  const entry = allocateEntry(letter, values.length * 8);
  for (const [index, value] of values.entries()) entry.writeBigInt64LE(value, PREFIX + index * 8);
  return entry;
}

/**
 * Splits blocks of any size at entry boundaries, and checks that the end entry is present. An entry that spans two
 * blocks is yielded on its own.
 * @returns views of the blocks, each valid until the next one is requested
 * @throws WardenError `changes-damaged`
 */
export async function* completeEntries(blocks: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  let ended = false;
  let fault: string | undefined;
  /** @returns where the entry ends; undefined if the bytes end before it, or if it is damaged */
  function endOf(bytes: Buffer, at: number): number | undefined {
    if (bytes.length - at < PREFIX) return undefined;
    const length = bytes.readUInt32LE(at);
    if (length === 0 || length > MAX_ENTRY_BYTES) fault = `an entry has the invalid length ${length}`;
    else if (ended) fault = 'an entry follows the end of the segment';
    if (fault !== undefined || bytes.length - at - 4 < length) return undefined;
    ended = bytes[at + 4] === LETTERS.end;
    return at + 4 + length;
  }
  for await (const block of blocks) {
    let from = 0;
    while (rest.length > 0 && from < block.length && fault === undefined) {
      const wanted = rest.length < PREFIX ? PREFIX : 4 + rest.readUInt32LE(0);
      const to = Math.min(block.length, from + wanted - rest.length);
      rest = Buffer.concat([rest, block.subarray(from, to)]);
      from = to;
      if (endOf(rest, 0) === undefined) continue;
      yield rest;
      rest = Buffer.alloc(0);
    }
    let to = from;
    for (let end = rest.length > 0 ? undefined : endOf(block, to); end !== undefined; end = endOf(block, to)) to = end;
    if (to > from) yield block.subarray(from, to);
    if (fault !== undefined) throw damaged(name, fault);
    if (to < block.length) rest = Buffer.from(block.subarray(to));
  }
  if (!ended || rest.length > 0) throw damaged(name, 'the segment is truncated');
}

/**
 * Reads entries from blocks of any size. Records are views that are valid until the next entry is requested.
 * @throws WardenError `changes-damaged`
 */
export async function* readEntries(blocks: AsyncIterable<Buffer>, name: string): AsyncGenerator<SegmentEntry> {
  for await (const bytes of completeEntries(blocks, name))
    for (let at = 0; at < bytes.length; at += 4 + bytes.readUInt32LE(at)) {
      const entry = entryAt(bytes, at, name);
      if (entry !== undefined) yield entry;
    }
}

/** Returns the length of the revision if the entry is a record, otherwise 0. The revision starts {@link PREFIX} bytes into the entry. */
export function revisionLengthAt(bytes: Buffer, at: number): number {
  const letter = bytes[at + 4];
  return letter === LETTERS.put ? PUT_KEY_BYTES : letter === LETTERS.delete ? DELETE_KEY_BYTES : 0;
}

/** Returns undefined for an entry kind from a later version. Such entries only add information. */
export function entryAt(bytes: Buffer, at: number, name: string): SegmentEntry | undefined {
  return decode(bytes.subarray(at + 4, at + 4 + bytes.readUInt32LE(at)), name);
}

export interface IntactPrefix {
  readonly header: SegmentHeader;
  /** The last complete revision, and the number of records up to it. */
  readonly last: bigint;
  readonly records: number;
  /** Bytes up to the end of the last time mark. */
  readonly length: number;
}

/**
 * Finds the part of a local segment that is intact after a crash: everything up to the last time mark. Returns
 * undefined if there is no complete revision.
 */
export function readPrefix(bytes: Buffer, name = 'a local segment'): IntactPrefix | undefined {
  let header: SegmentHeader | undefined;
  let intact: IntactPrefix | undefined;
  let records = 0;
  for (let at = 0; bytes.length - at >= PREFIX;) {
    const length = bytes.readUInt32LE(at);
    if (length === 0 || bytes.length - at - 4 < length) break;
    const entry = entryAt(bytes, at, name);
    at += 4 + length;
    if (entry?.kind === 'header') ({ header } = entry);
    else if (entry?.kind === 'record') records += 1;
    else if (entry?.kind === 'time' && header !== undefined && records > 0) intact = { header, last: entry.revision, records, length: at };
  }
  return intact;
}

/** Returns undefined for an entry kind from a later version. Such entries only add information. */
function decode(entry: Buffer, name: string): SegmentEntry | undefined {
  const letter = entry[0];
  const body = entry.subarray(1);
  const number = (index: number): bigint => {
    if (body.length < (index + 1) * 8) throw damaged(name, 'an entry is too short');
    return body.readBigInt64LE(index * 8);
  };
  switch (letter) {
    case LETTERS.put:
    case LETTERS.delete: {
      const length = letter === LETTERS.delete ? DELETE_KEY_BYTES : PUT_KEY_BYTES;
      if (body.length < length) throw damaged(name, 'a record is too short');
      return { kind: 'record', key: body.subarray(0, length), value: body.subarray(length) };
    }
    case LETTERS.time:
      return { kind: 'time', timeMs: Number(number(0)), revision: number(1) };
    case LETTERS.absence:
      return { kind: 'absence', sinceMs: Number(number(0)) };
    case LETTERS.lease:
      return { kind: 'lease', id: number(0), ttl: number(1) };
    case LETTERS.hash:
      return { kind: 'hash', revision: number(0), compactRevision: number(1), hash: Number(number(2)) };
    case LETTERS.earlier:
      return { kind: 'earlier', records: body.toString('latin1').split(' ') };
    case LETTERS.signature:
      return { kind: 'signature', signature: body.toString('latin1') };
    case LETTERS.end:
      return { kind: 'end', last: number(0), records: Number(number(1)) };
    case LETTERS.header:
      return { kind: 'header', header: parseHeader(body, name) };
    default:
      return undefined;
  }
}

function parseHeader(body: Buffer, name: string): SegmentHeader {
  const value = tryParseJson(body.toString());
  if (value === undefined) throw damaged(name, 'the segment header is not valid JSON');
  const { schema, tool, cluster, clusterId, lineage, first } = value as Partial<SegmentHeader>;
  const texts = [tool, cluster, clusterId, lineage, first];
  if (typeof schema !== 'number' || !texts.every((text) => typeof text === 'string'))
    throw damaged(name, 'the segment header is incomplete');
  if (schema > SEGMENT_SCHEMA)
    throw new WardenError('newer-schema', `${name} was written by a newer etcd-warden (schema ${schema})`, { hint: 'upgrade etcd-warden' });
  return value as SegmentHeader;
}

export function damaged(name: string, reason: string): WardenError {
  return new WardenError('changes-damaged', `the change log in ${name} is damaged: ${reason}`);
}

// Fingerprints of the last changes in the change log. After a rollback, a cluster reuses revision numbers for different
// changes, so recording resumes only if the cluster still has these changes.

/** The first record of a revision, as in etcd's `key` bucket. */
export interface FirstRecord {
  readonly main: bigint;
  readonly key: Buffer;
  readonly value: Buffer;
}

interface TailEntry {
  readonly main: bigint;
  text: string | undefined;
  record: FirstRecord | undefined;
}

/** Number of revisions to compare. A single one could match by chance, such as a heartbeat without a timestamp. */
export const TAIL_REVISIONS = 8;
/** A watch replays at most this many old revisions. */
export const MAX_REPLAYED_REVISIONS = 64n;
/** Larger records are fingerprinted immediately instead of being kept in memory until needed. */
const MAX_RETAINED_RECORD_BYTES = 64 * 1024;

export class Tail {
  readonly #salt: string;
  /** Oldest first. */
  #known: TailEntry[];

  /** @param salt see `saltOf` in src/catalog/history/fingerprints.ts */
  constructor(salt: string, records: readonly string[] = []) {
    this.#salt = salt;
    this.#known = records
      .flatMap((text) => {
        const { main, sub } = parseFingerprint(text) ?? {};
        return main === undefined || sub !== 0n ? [] : [{ main, text, record: undefined }];
      })
      .toSorted((a, b) => Number(a.main - b.main))
      .slice(-TAIL_REVISIONS);
  }

  /** Returns the oldest known revision after the given one. */
  firstAfter(revision: bigint): bigint | undefined {
    return this.#known.find(({ main }) => main > revision)?.main;
  }

  get records(): string[] {
    return this.#known.map((each) => this.#textOf(each));
  }

  add(records: readonly FirstRecord[]): void {
    for (const record of records.slice(-TAIL_REVISIONS)) {
      const known: TailEntry = { main: record.main, text: undefined, record };
      if (record.value.length > MAX_RETAINED_RECORD_BYTES) this.#textOf(known);
      const at = this.#known.findIndex(({ main }) => main >= record.main);
      this.#known.splice(at === -1 ? this.#known.length : at, this.#known[at]?.main === record.main ? 1 : 0, known);
    }
    this.#known = this.#known.slice(-TAIL_REVISIONS);
  }

  has(revision: bigint): boolean {
    return this.#known.some(({ main }) => main === revision);
  }

  contradicts(record: FirstRecord): boolean {
    const known = this.#known.find(({ main }) => main === record.main);
    return known !== undefined && this.#textOf(known) !== fingerprintOf(record, this.#salt);
  }

  /** @param records fingerprints in the same format as in manifests */
  contradictsAny(records: readonly string[]): boolean {
    return records.some((text) => {
      const { main, sub } = parseFingerprint(text) ?? {};
      const known = sub === 0n ? this.#known.find((each) => each.main === main) : undefined;
      return known !== undefined && this.#textOf(known) !== text;
    });
  }

  /** Drops the revisions that etcd has compacted. */
  forget(upTo: bigint): void {
    this.#known = this.#known.filter(({ main }) => main > upTo);
  }

  #textOf(known: TailEntry): string {
    known.text ??= fingerprintOf(known.record!, this.#salt);
    known.record = undefined;
    return known.text;
  }
}
