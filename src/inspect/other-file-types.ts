/** Identifies files that are not snapshots by their first bytes, so that the error can name the mistake. */
import { packedFormat } from '../archive/format-detection.ts';

export interface ForeignKind {
  readonly what: string;
  readonly hint: string;
}

/** File signatures, decoded as latin1. */
const MAGICS: readonly (readonly [magic: string, what: string, hint: string])[] = [
  ['-----BEGIN AGE', 'an ASCII-armored age file', 'convert it to a binary file first: age -d, then age -e without -a'],
  ['SQLite format 3\0', 'an SQLite database', 'k3s with kine uses SQLite instead of etcd'],
];

/**
 * @param name the file name, used to recognize etcd WAL files and raft snapshots
 * @returns undefined if the file may be a snapshot
 */
export function foreignKind(name: string, start: Buffer): ForeignKind | undefined {
  if (start.length === 0) return { what: 'empty', hint: 'the process that wrote the file probably failed: check its error output' };
  if (isBolt(start)) return undefined;
  const text = start.toString('latin1');
  const known = MAGICS.find(([magic]) => text.startsWith(magic));
  if (known !== undefined) return { what: known[1], hint: known[2] };
  const packed = packedFormat(start);
  if (packed !== undefined) return { what: packed.name, hint: `unpack it first: ${packed.unpack} > SNAPSHOT` };
  if (isWriteAheadLog(name, start)) return { what: 'an etcd write-ahead log', hint: DATABASE_HINT };
  if (isRaftSnapshot(name, start)) return { what: 'a raft snapshot, in which etcd 2 stored its keys', hint: ETCD2_HINT };
  return savedResponse(start);
}

/** Checks the magic number of the first meta page, in either byte order. */
function isBolt(start: Buffer): boolean {
  return start.length >= 20 && (start.readUInt32LE(16) === 0xed0cdaed || start.readUInt32BE(16) === 0xed0cdaed);
}

const DATABASE_HINT = 'use the file member/snap/db in the data directory, or a file from `etcdctl snapshot save`';
const ETCD2_HINT = 'etcd-warden cannot read etcd 2 backups (`etcdctl backup`, v2 API)';

/** The first record of a WAL file is `crcType`: 8 bytes of length, then walpb.Record { 1 type = 4, 2 crc } (server/storage/wal). */
function isWriteAheadLog(name: string, start: Buffer): boolean {
  return (
    name.endsWith('.wal') ||
    (start.length > 11 && start[8] === 0x08 && start[9] === 0x04 && start[10] === 0x10 && start.readUInt32LE(4) % 2 ** 24 === 0)
  );
}

/** snappb.Snapshot { 1 crc u32, 2 data }, whose data is a raftpb.Snapshot { 1 data } with the JSON of the v2 store (etcdserver/api/snap). */
function isRaftSnapshot(name: string, start: Buffer): boolean {
  return name.endsWith('.snap') || (start[0] === 0x08 && start.includes('{"Root":{"Path":"/"', 0, 'latin1'));
}

/** The maximum number of characters of an error page that a one-line message quotes. */
const MAX_QUOTED_LENGTH = 160;

const SAVE_AGAIN_HINT =
  'the tool that saved the file received this response instead of the snapshot: fix the cause, then save the snapshot again';

/** Recognizes a response from a store, a proxy or a login page that a tool saved as if it were the snapshot. */
function savedResponse(start: Buffer): ForeignKind | undefined {
  const text = printableText(start);
  if (text === undefined) return undefined;
  const inside = (pattern: RegExp): string | undefined => pattern.exec(text)?.[1]?.trim();
  const quoted = (content: string): string => `: ${content.replaceAll(/\s+/g, ' ').slice(0, MAX_QUOTED_LENGTH)}`;
  const code = inside(/<Code>([^<]+)/i);
  if (code !== undefined)
    return {
      what: `an error response from an object store${quoted(`${code}. ${inside(/<Message>([^<]+)/i) ?? ''}`)}`,
      hint: SAVE_AGAIN_HINT,
    };
  if (/^<(?:!doctype html|html|head)\b/i.test(text)) {
    const title = inside(/<title[^>]*>([^<]+)/i) ?? inside(/<h1[^>]*>([^<]+)/i);
    return { what: `an HTML page${title === undefined ? '' : quoted(title)}`, hint: SAVE_AGAIN_HINT };
  }
  if (text.startsWith('<')) return { what: `an XML document${quoted(text)}`, hint: SAVE_AGAIN_HINT };
  if (/^[{[]/.test(text))
    return /"(?:errors?|message|detail|status)"\s*:/i.test(text)
      ? { what: `a JSON error response${quoted(text)}`, hint: SAVE_AGAIN_HINT }
      : { what: 'a JSON document', hint: `${DATABASE_HINT}; ${ETCD2_HINT}` };
  return { what: `plain text${quoted(text)}`, hint: SAVE_AGAIN_HINT };
}

/** Returns undefined for binary data, and for text that is too short to be meaningful. */
function printableText(start: Buffer): string | undefined {
  // The last character may be truncated.
  const text = start
    .toString('utf8')
    .replace(/^\uFEFF/, '')
    .replace(/\uFFFD$/, '')
    .trim();
  return text.length < 8 || /[^\P{Cc}\s]|\uFFFD/u.test(text) ? undefined : text;
}
