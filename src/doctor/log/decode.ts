/** Opens a log that may be compressed, and identifies the type of a file that is no log. */
import { Readable } from 'node:stream';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { packedFormat } from '../../archive/format-detection.ts';
import { type FrameHeader, skippableLength } from '../../archive/zstd/frame-header.ts';
import { ANY_WINDOW, requireWindow, splitAtFrames } from '../../archive/zstd/long-frame.ts';
import { usageError } from '../../errors.ts';

// Opens a log that may be compressed with gzip or zstd, and may start with a byte order mark. The text is returned as
// latin1, one character per byte, because that is several times faster than UTF-8. Relevant lines are decoded later.

export interface LogBytes {
  readonly text: AsyncIterable<string>;
  /** Returns why the text ended early, such as a truncated gzip file. It is known only after the last chunk. */
  damage(): string | undefined;
}

/** Enough to recognize a format, even if a pipe delivers the file in small chunks. */
const HEAD_BYTES = 1024;
const CHUNK_BYTES = 1024 * 1024;

/** @throws WardenError `usage` if the file is not text; `refused` if this host lacks the memory to decompress it */
export async function openLog(input: Readable, signal: AbortSignal): Promise<LogBytes> {
  const file = await peek(input.iterator() as AsyncIterator<Buffer>);
  const compression = compressionOf(file.head);
  let damage: string | undefined;
  const bytes = compression === undefined ? file : await peek(decompress(file.all, compression, signal, (reason) => (damage = reason)));
  if (bytes.head.length === 0 && damage !== undefined) throw usageError(`no line of the log can be read: ${damage}`, 'copy the file again');
  const format = formatOf(bytes.head);
  if (format !== undefined) throw usageError(`this is not an etcd log, but ${format.name}`, format.hint);
  const encoding = getBOMEncoding(bytes.head);
  return { text: encoding === null ? plain(bytes.all) : recode(bytes.all, encoding), damage: () => damage };
}

interface Peeked {
  readonly head: Buffer;
  /** All bytes, including the head. */
  readonly all: AsyncGenerator<Buffer, void, undefined>;
}

async function peek(chunks: AsyncIterator<Buffer>): Promise<Peeked> {
  const first: Buffer[] = [];
  let length = 0;
  let ended = false;
  while (!ended && length < HEAD_BYTES) {
    const next = await chunks.next();
    ended = next.done === true;
    if (next.done === true) break;
    first.push(next.value);
    length += next.value.length;
  }
  const head = Buffer.concat(first);
  async function* all(): AsyncGenerator<Buffer, void, undefined> {
    if (head.length > 0) yield head;
    if (ended) return;
    for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) yield next.value;
  }
  return { head, all: all() };
}

type Compression = 'gzip' | 'zstd';

function compressionOf(head: Buffer): Compression | undefined {
  if (head[0] === 0x1f && head[1] === 0x8b) return 'gzip';
  // A file from pzstd starts with a skippable frame.
  if (skippableLength(head) !== undefined) return 'zstd';
  return head.length >= 4 && head.readUInt32LE(0) === 0xfd2fb528 ? 'zstd' : undefined;
}

/** Yields whatever can be read from a damaged or truncated file, because that may be all that is left of the log. */
async function* decompress(
  bytes: AsyncIterable<Buffer>,
  compression: Compression,
  signal: AbortSignal,
  fail: (reason: string) => void,
): AsyncGenerator<Buffer, void, undefined> {
  const decompressor =
    compression === 'gzip'
      ? createGunzip({ chunkSize: CHUNK_BYTES })
      : createZstdDecompress({ chunkSize: CHUNK_BYTES, params: ANY_WINDOW });
  const failTruncated = (): void => fail(`the ${compression} file is truncated`);
  const checkFrame = (header: FrameHeader): void => requireWindow(header, 'the zstd file', process.availableMemory());
  // In object mode, the stream never joins chunks.
  const source = Readable.from(compression === 'gzip' ? bytes : splitAtFrames(bytes, failTruncated, checkFrame), { objectMode: true });
  source.on('error', (error) => decompressor.destroy(error));
  source.pipe(decompressor);
  try {
    for await (const chunk of decompressor) yield chunk as Buffer;
  } catch (error) {
    signal.throwIfAborted();
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined || !/^(?:Z_|ZSTD_)/.test(code)) throw error;
    if (code === 'Z_BUF_ERROR') failTruncated();
    else fail(`the ${compression} file is damaged (${message})`);
  } finally {
    source.destroy();
  }
}

async function* plain(bytes: AsyncIterable<Buffer>): AsyncGenerator<string, void, undefined> {
  for await (const chunk of bytes) yield chunk.toString('latin1');
}

async function* recode(bytes: AsyncIterable<Buffer>, encoding: string): AsyncGenerator<string, void, undefined> {
  const decoder = new TextDecoder(encoding);
  for await (const chunk of bytes) yield Buffer.from(decoder.decode(chunk, { stream: true })).toString('latin1');
}

// Identifies the type of a file that contains no etcd log lines.

export interface Format {
  /** Completes the sentence `this is not an etcd log, but`. */
  readonly name: string;
  readonly hint?: string;
}

const USAGE_HINT = 'for example: journalctl -u etcd | etcd-warden doctor --log -';
const UTF_16_HINT = 'for UTF-16: iconv -f UTF-16LE -t UTF-8 FILE | etcd-warden doctor --log -';

const MAGIC: readonly (readonly [offset: number, bytes: string, format: Format])[] = [
  [16, '\xed\xda\x0c\xed', { name: 'an etcd database', hint: 'to check a snapshot or a copy of member/snap/db: etcd-warden verify FILE' }],
  [0, 'LPKSHHRH', { name: 'a binary systemd journal', hint: 'journalctl --file FILE -u etcd | etcd-warden doctor --log -' }],
  [0, '\x7fELF', { name: 'an executable' }],
  [0, 'age-encryption.org/', { name: 'a file encrypted with age' }],
  // A WAL starts with a checksum record: the length with padding, and the type 4.
  [0, '\x04\0\0\0\0\0\0\x84\x08\x04\x10', { name: 'an etcd WAL file', hint: 'the log is what etcd prints, not its WAL' }],
];

/** Such a log would count as a single line. */
const LINES_END_WITH_CR = /^[^\r\n\0]+\r[^\r\n\0]+\r[^\n]*$/;
const CR_TEXT: Format = { name: 'text whose lines end with CR alone', hint: "tr '\\r' '\\n' <FILE | etcd-warden doctor --log -" };

/** Identifies files that cannot be read as lines of text. */
function formatOf(head: Buffer): Format | undefined {
  if (head.length === 0) return { name: 'an empty file', hint: USAGE_HINT };
  const known = MAGIC.find(([offset, bytes]) => head.toString('latin1', offset, offset + bytes.length) === bytes);
  if (known !== undefined) return known[2];
  if (LINES_END_WITH_CR.test(head.toString('latin1'))) return CR_TEXT;
  const packed = packedFormat(head);
  return packed && { name: packed.name, hint: `${packed.unpack} | etcd-warden doctor --log -` };
}

/** Formats that are identified by the start of any line. */
const TEXTS: readonly (readonly [pattern: RegExp, format: Format])[] = [
  [
    /^[IWEF]\d{4} \d\d:\d\d:\d\d\.\d+ +\d+ [\w.-]+\.go:\d+\]/m,
    { name: 'the log of a Kubernetes component, such as kube-apiserver or kubelet' },
  ],
  [/^-- No entries --/, { name: 'empty journalctl output', hint: 'specify the etcd unit with -u, and run journalctl as root' }],
  [/^__CURSOR=/m, { name: 'a journal export', hint: 'use the default output format: journalctl -u etcd | etcd-warden doctor --log -' }],
  [/"apiVersion":"audit\.k8s\.io/, { name: 'a Kubernetes audit log' }],
  [/^\s*<(?:!doctype|html)/i, { name: 'an HTML page' }],
  [/^# (?:HELP|TYPE) /m, { name: 'a metrics page' }],
  [/^(?:apiVersion|kind): /m, { name: 'a Kubernetes manifest' }],
  [/^\S+ \S+ \S+ \[[^\]]+\] "[A-Z]+ /m, { name: 'a web server log' }],
  [/^\{"level":\d+,/m, { name: 'the log of a different application, perhaps etcd-warden itself' }],
  [/^(?:\S+ )*\{.*"(?:msg|message|log|MESSAGE)"/m, { name: 'the JSON log of a different application' }],
  [/^\w{3} [ \d]\d \d\d:\d\d:\d\d \S+ [^:[]+(?:\[\d+\])?: /m, { name: 'a system log without etcd lines' }],
  [/^\s*[[{]/, { name: 'a JSON document' }],
];

/**
 * Identifies a text file.
 * @param sample the start of the file
 */
export function textFormat(sample: string): Format {
  const zeros = sample.split('\0').length - 1;
  if (zeros > sample.length / 20) return { name: 'binary data, or UTF-16 without a byte order mark', hint: UTF_16_HINT };
  const known = TEXTS.find(([pattern]) => pattern.test(sample))?.[1] ?? { name: 'text without etcd log lines' };
  return { hint: USAGE_HINT, ...known };
}
