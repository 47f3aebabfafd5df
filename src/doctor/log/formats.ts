/** Identifies the type of a file that contains no etcd log lines. */
import { packedFormat } from '../../archive/packed-formats.ts';

export interface Format {
  /** Completes the sentence `this is not an etcd log, but`. */
  readonly name: string;
  readonly hint?: string;
}

const USAGE_HINT = 'for example: journalctl -u etcd | etcd-warden doctor --log -';
const UTF_16_HINT = 'for UTF-16: iconv -f UTF-16LE -t UTF-8 FILE | etcd-warden doctor --log -';

/** Formats that are identified by magic bytes at an offset. */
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
export function formatOf(head: Buffer): Format | undefined {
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
