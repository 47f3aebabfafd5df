/**
 * Writes and reads tar archives in the POSIX.1-2001 pax format, which GNU tar and bsdtar can unpack. Owners are stored
 * as numeric IDs, because names may map to different IDs on a rebuilt host.
 */
import { WardenError } from '../errors.ts';
import { ByteQueue } from './byte-queue.ts';

export interface TarEntry {
  /** The name has no leading or trailing slash. */
  readonly name: string;
  readonly type: 'file' | 'folder' | 'link';
  /** The permission bits, including setuid, setgid and sticky. */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly modifiedNs: bigint;
  /** The target of a symbolic link. */
  readonly target?: string;
}

const BLOCK_LENGTH = 512;
const TYPES = { file: '0', link: '2', folder: '5' } as const satisfies Record<TarEntry['type'], string>;
/** The header field for a user or group ID has seven octal digits. */
const MAX_ID = 0o7777777;
const NAME_LENGTH = 100;
/** The longest set of extended records that a reader accepts. Linux limits paths to 4 KiB. */
const MAX_EXTENDED_HEADER_LENGTH = 64 * 1024;

/** Two empty blocks end an archive. */
export const TAR_END: Buffer = Buffer.alloc(2 * BLOCK_LENGTH);

/** The headers of an entry, to be followed by `size` bytes and {@link tarPadding}. */
export function tarHeader(entry: TarEntry, size = 0): Buffer {
  const { type, uid, gid, modifiedNs, target = '' } = entry;
  const name = type === 'folder' ? `${entry.name}/` : entry.name;
  const seconds = modifiedNs / 1_000_000_000n;
  const fraction = modifiedNs % 1_000_000_000n;
  const records = [
    isPlain(name) ? '' : record('path', name),
    isPlain(target) ? '' : record('linkpath', target),
    uid > MAX_ID ? record('uid', String(uid)) : '',
    gid > MAX_ID ? record('gid', String(gid)) : '',
    fraction > 0n && seconds >= 0n ? record('mtime', `${seconds}.${String(fraction).padStart(9, '0')}`) : '',
  ].join('');
  const main = headerBlock({ ...entry, name, size, type: TYPES[type], modified: seconds });
  if (records === '') return main;
  const body = Buffer.from(records);
  const extended = { name: 'PaxHeaders', size: body.length, type: 'x', mode: 0o644, uid: 0, gid: 0, modified: seconds };
  return Buffer.concat([headerBlock(extended), body, tarPadding(body.length), main]);
}

export function tarPadding(size: number): Buffer {
  return Buffer.alloc((BLOCK_LENGTH - (size % BLOCK_LENGTH)) % BLOCK_LENGTH);
}

/**
 * @param maxSize the size limit for one file, because each file is read into memory
 * @throws WardenError `verification-failed` for anything that {@link tarHeader} does not write
 */
export async function* readTar(source: AsyncIterable<Buffer>, maxSize: number): AsyncGenerator<TarEntry & { readonly content: Buffer }> {
  const queue = new ByteQueue(source);
  let records = new Map<string, string>();
  try {
    for (;;) {
      const block = await readExactly(queue, BLOCK_LENGTH);
      if (block.every((byte) => byte === 0)) return await queue.drain();
      const size = octal(block, 124, 12);
      if (octal(block, 148, 8) !== checksumOf(block)) throw damaged('a header does not match its checksum');
      const letter = block.toString('latin1', 156, 157);
      if (size > (letter === 'x' ? MAX_EXTENDED_HEADER_LENGTH : maxSize)) throw damaged(`an entry has ${size} bytes`);
      const content = await readExactly(queue, size);
      await readExactly(queue, tarPadding(size).length);
      if (letter === 'x') {
        records = parseRecords(content);
        continue;
      }
      const type = (['file', 'folder', 'link'] as const).find((each) => TYPES[each] === letter);
      if (type === undefined) throw damaged(`an entry has the unknown type ${JSON.stringify(letter)}`);
      const target = records.get('linkpath') ?? textOf(block, 157, NAME_LENGTH);
      yield {
        name: (records.get('path') ?? textOf(block, 0, NAME_LENGTH)).replace(/\/$/, ''),
        type,
        mode: octal(block, 100, 8),
        uid: Number(records.get('uid') ?? octal(block, 108, 8)),
        gid: Number(records.get('gid') ?? octal(block, 116, 8)),
        modifiedNs: nanoseconds(records.get('mtime')) ?? BigInt(octal(block, 136, 12)) * 1_000_000_000n,
        ...(type === 'link' ? { target } : {}),
        content,
      };
      records = new Map();
    }
  } finally {
    await queue.close();
  }
}

interface HeaderFields extends Pick<TarEntry, 'name' | 'mode' | 'uid' | 'gid'> {
  readonly size: number;
  readonly type: string;
  readonly modified: bigint;
  readonly target?: string;
}

function headerBlock({ name, mode, uid, gid, size, modified, type, target = '' }: HeaderFields): Buffer {
  const block = Buffer.alloc(BLOCK_LENGTH);
  const number = (value: number, at: number, length: number): void =>
    void block.write(`${value.toString(8).padStart(length - 1, '0')}\0`, at, 'latin1');
  // Readers that do not support extended records get a truncated name.
  Buffer.from(name).copy(block, 0, 0, NAME_LENGTH);
  number(mode & 0o7777, 100, 8);
  number(Math.min(uid, MAX_ID), 108, 8);
  number(Math.min(gid, MAX_ID), 116, 8);
  number(size, 124, 12);
  number(Math.max(0, Number(modified)), 136, 12);
  block.write(type, 156, 'latin1');
  Buffer.from(target).copy(block, 157, 0, NAME_LENGTH);
  block.write('ustar\x0000', 257, 'latin1');
  block.write(`${checksumOf(block).toString(8).padStart(6, '0')}\0 `, 148, 'latin1');
  return block;
}

/** The sum of all bytes, with spaces in place of the checksum itself. */
function checksumOf(block: Buffer): number {
  return block.reduce((sum, byte, at) => sum + (at >= 148 && at < 156 ? 0x20 : byte), 0);
}

/** `LENGTH KEY=VALUE`, where the length counts its own digits. */
function record(key: string, value: string): string {
  const rest = ` ${key}=${value}\n`;
  const restLength = Buffer.byteLength(rest);
  let length = restLength + 1;
  while (length !== restLength + String(length).length) length = restLength + String(length).length;
  return `${length}${rest}`;
}

function parseRecords(content: Buffer): Map<string, string> {
  const records = new Map<string, string>();
  for (let at = 0; at < content.length;) {
    const space = content.indexOf(0x20, at);
    const length = Number(content.toString('latin1', at, space));
    const [, key, value] = /^([^=]+)=(.*)\n$/s.exec(content.toString('utf8', space + 1, at + length)) ?? [];
    if (space === -1 || !(length > 0) || key === undefined || value === undefined) throw damaged('an extended record is malformed');
    records.set(key, value);
    at += length;
  }
  return records;
}

function isPlain(name: string): boolean {
  return name.length <= NAME_LENGTH && /^[\x20-\x7e]*$/.test(name);
}

async function readExactly(queue: ByteQueue, length: number): Promise<Buffer> {
  if (!(await queue.fill(length))) throw damaged('it is truncated');
  return queue.take(length);
}

function octal(block: Buffer, at: number, length: number): number {
  const digits = textOf(block, at, length).trim();
  if (!/^[0-7]{1,11}$/.test(digits)) throw damaged('a header contains no number where one is expected');
  return Number.parseInt(digits, 8);
}

function textOf(block: Buffer, at: number, length: number): string {
  return block.toString('utf8', at, at + length).replace(/\0.*/s, '');
}

function nanoseconds(time: string | undefined): bigint | undefined {
  const [, seconds, fraction = ''] = /^(\d{1,12})(?:\.(\d{1,9}))?$/.exec(time ?? '') ?? [];
  return seconds === undefined ? undefined : BigInt(seconds + fraction.padEnd(9, '0'));
}

function damaged(reason: string): WardenError {
  return new WardenError('verification-failed', `the stored files are not a valid etcd-warden archive: ${reason}`);
}
