/**
 * Reads one file of etcd's write-ahead log, and never writes to it. Frames, CRCs and the rule for a torn record follow
 * etcd's server/storage/wal (decoder.go), which is unchanged from 3.4 to 3.7.
 */
import type { RandomAccess } from '../boltdb/random-access.ts';
import { updateCrc32c } from '../mvcc/crc32c/crc32c.ts';
import { BYTES, expectWire, readBytes, readFields, readUint64, readUnsigned, skipValue, VARINT } from '../mvcc/protobuf.ts';

/** etcd's SegmentSizeBytes: the length of every WAL file. Zeros follow the last record. */
export const WAL_FILE_BYTES = 64_000_000;

/** Record types (walpb). */
export const METADATA = 1;
export const ENTRY = 2;
export const HARD_STATE = 3;
export const CRC = 4;
export const SNAPSHOT = 5;

export interface LogRecord {
  readonly type: number;
  /** Valid only until the next record. */
  readonly data: Buffer;
  /** Offset of `data` in the file. */
  readonly at: number;
}

export interface Flaw {
  /** `torn` means that the last record was not written completely, which is normal after a crash. */
  readonly kind: 'torn' | 'damaged';
  readonly message: string;
}

export interface ReadFile {
  /** The final CRC, with which the next file starts. */
  readonly crc: number;
  /** The offset after the last record, even if that is incomplete. */
  readonly end: number;
  /** Why the rest of the file cannot be read. */
  readonly flaw: Flaw | undefined;
}

const LENGTH_BYTES = 8;
const WINDOW_BYTES = 2 ** 20;
const SECTOR_BYTES = 512;

/**
 * @param options.before the final CRC of the previous file, or undefined for the first file that is read
 * @param options.isLast only the last file can end with a torn record
 */
export async function readLogFile(
  file: RandomAccess,
  { before, isLast, signal }: { readonly before: number | undefined; readonly isLast: boolean; readonly signal?: AbortSignal },
  onRecord: (record: LogRecord) => void,
): Promise<ReadFile> {
  const { size } = file;
  let window: Buffer = Buffer.alloc(0);
  let windowAt = 0;
  let at = 0;
  let end = 0;
  let crc = before ?? 0;
  const flawed = (kind: Flaw['kind'], reason: string): ReadFile => ({ crc, end, flaw: { kind, message: `${reason} at byte ${at}` } });
  const buffered = (from: number, length: number): Buffer | undefined =>
    from + length > windowAt + window.length ? undefined : window.subarray(from - windowAt, from - windowAt + length);
  const load = async (from: number, length: number): Promise<Buffer> => {
    window = await file.read(from, Math.min(size - from, Math.max(length, WINDOW_BYTES)), signal);
    windowAt = from;
    return window.subarray(0, length);
  };

  while (at < size) {
    if (at + LENGTH_BYTES > size) return flawed('torn', 'the file ends inside a record');
    const { bytes, padding } = frameLength(buffered(at, LENGTH_BYTES) ?? (await load(at, LENGTH_BYTES)));
    // The space after the last record is filled with zeros.
    if (bytes === 0) break;
    const from = at + LENGTH_BYTES;
    const length = bytes + padding;
    end = from + length;
    if (end > size) return flawed(isLast ? 'torn' : 'damaged', 'the file ends inside a record');
    const frame = buffered(from, length) ?? (await load(from, length));
    const isTorn = (): boolean => isLast && hasEmptySector(frame, from);
    const record = parseRecord(frame.subarray(0, bytes));
    if (record === undefined) return flawed(isTorn() ? 'torn' : 'damaged', 'a record cannot be parsed');
    if (record.type === CRC) {
      if (crc !== 0 && record.crc !== crc) return flawed('damaged', 'the file does not continue the previous file');
      crc = record.crc;
    } else {
      const sum = updateCrc32c(crc, record.data);
      if (sum !== record.crc) return flawed(isTorn() ? 'torn' : 'damaged', 'a record has a wrong CRC');
      crc = sum;
      onRecord({ type: record.type, data: record.data, at: from + record.data.byteOffset - frame.byteOffset });
    }
    at = end;
  }
  return { crc, end, flaw: undefined };
}

/** With padding, the upper byte is 0x80 plus the number of padding bytes. */
function frameLength(field: Buffer): { readonly bytes: number; readonly padding: number } {
  const value = field.readBigUInt64LE();
  const upper = Number(value >> 56n);
  return { bytes: Number(value & 0x00ff_ffff_ffff_ffffn), padding: (upper & 0x80) === 0 ? 0 : upper & 0x7 };
}

const EMPTY = Buffer.alloc(0);

function parseRecord(bytes: Buffer): { readonly type: number; readonly crc: number; readonly data: Buffer } | undefined {
  let type = 0;
  let crc = 0;
  let data: Buffer = EMPTY;
  try {
    readFields({ bytes, at: 0, what: 'a record' }, (field, tag, cursor) => {
      if (field === 1 || field === 2) expectWire(cursor, tag, VARINT);
      if (field === 1) type = readUnsigned(cursor);
      else if (field === 2) crc = readUnsigned(cursor);
      else if (field === 3) {
        expectWire(cursor, tag, BYTES);
        data = readBytes(cursor);
      } else skipValue(cursor, tag);
    });
    return { type, crc, data };
  } catch {
    return undefined;
  }
}

/** A disk writes whole sectors, so a sector that is all zeros was never written. */
function hasEmptySector(frame: Buffer, offset: number): boolean {
  for (let at = 0; at < frame.length;) {
    const end = Math.min(frame.length, at + SECTOR_BYTES - ((offset + at) % SECTOR_BYTES));
    if (frame.subarray(at, end).every((byte) => byte === 0)) return true;
    at = end;
  }
  return false;
}

/** Returns the numeric fields of a small protobuf message. */
export function numbersIn(bytes: Buffer): ReadonlyMap<number, bigint> | undefined {
  const found = new Map<number, bigint>();
  try {
    readFields({ bytes, at: 0, what: 'a record' }, (field, tag, cursor) => {
      if ((tag & 7) === VARINT) found.set(field, readUint64(cursor));
      else skipValue(cursor, tag);
    });
    return found;
  } catch {
    return undefined;
  }
}

/** The member that wrote a WAL. */
export type Identity =
  | { readonly kind: 'known'; readonly memberId: bigint; readonly clusterId: bigint }
  | { readonly kind: 'unknown'; readonly reason: string };

/** Covers the first records of a file, one of which holds the member ID and the cluster ID. */
export const WAL_HEAD_BYTES = 4096;

/**
 * Never throws.
 * @param head the start of a `*.wal` file
 */
export async function identityIn(head: Buffer): Promise<Identity> {
  let ids: ReadonlyMap<number, bigint> | undefined;
  const { flaw } = await readLogHead(head, ({ type, data }) => {
    if (type === METADATA) ids ??= numbersIn(data);
  });
  const [memberId, clusterId] = [ids?.get(1), ids?.get(2)];
  if (memberId !== undefined && clusterId !== undefined) return { kind: 'known', memberId, clusterId };
  return { kind: 'unknown', reason: `its first records do not identify the member${flaw === undefined ? '' : `: ${flaw.message}`}` };
}

/**
 * A restore ends the log with a snapshot record of term 1. etcd appends to it at the first election, before any write.
 * @param head the start of the only `*.wal` file
 */
export async function endsAsRestored(head: Buffer): Promise<boolean> {
  let lastSnapshotTerm: bigint | undefined;
  const { flaw, end } = await readLogHead(head, ({ type, data }) => {
    lastSnapshotTerm = type === SNAPSHOT ? numbersIn(data)?.get(2) : undefined;
  });
  const isWholeLog = flaw === undefined && end < head.length;
  return isWholeLog && lastSnapshotTerm === 1n;
}

function readLogHead(head: Buffer, onRecord: (record: LogRecord) => void): Promise<ReadFile> {
  const file = { size: head.length, read: (at: number, length: number) => Promise.resolve(head.subarray(at, at + length)) };
  return readLogFile(file, { before: undefined, isLast: true }, onRecord);
}
