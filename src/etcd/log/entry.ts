/**
 * Parses one line of the etcd log: zap in JSON or console format, or the text of etcd 3.4 (capnslog, and raft's own
 * format). A truncated line still yields the fields that it has. Fields are parsed lazily, because most lines are
 * dropped based on their message alone.
 */
import { stripVTControlCharacters } from 'node:util';
import { monthOfName } from '../../util/month-names.ts';
import { jsonField, timeOf, utf8 } from './values.ts';

export interface Entry {
  /** The message without level and package. */
  readonly message: string;
  /** Returns a structured field of the entry, or an empty string if there is none. */
  field(name: string): string;
  /** The JSON text that contains the fields. */
  readonly fields: string;
  readonly envelope: UnwrappedLine;
  /** Epoch milliseconds. Undefined if neither etcd nor the envelope has a timestamp. */
  readonly timeMs: number | undefined;
  /** Whether the entry comes from zap, whose messages are constant and whose values are in fields. */
  readonly structured: boolean;
  /** The process exits after a `fatal` entry. A `bare` line is in no log format, and can be from any process. */
  readonly level: 'info' | 'error' | 'fatal' | 'bare';
  /** Whether the line is certainly from etcd, and not from another process that uses the same logging library. */
  readonly etcd: boolean;
}

const ZAP = '{"level":"';
/** The directories in etcd's source tree that log. */
const CALLER =
  /^(?:adapters|api|apply|auth|backend|bbolt@v[\d.]+|cindex|config|embed|etcdhttp|etcdmain|etcdserver|fileutil|flags|hashkv|interceptor|lease|lessor|logutil|membership|mvcc|netutil|osutil|raft|rafthttp|schema|snap|storage|traceutil|transport|txn|v2discovery|v2store|v3@v[\d.]+|v3compactor|v3discovery|v3rpc|verify|version|wal|zapgrpc)\/[\w.-]+\.go:\d+$/;
/** The text formats may follow any prefix. A terminal turns the tabs of the console format into spaces. */
const CONSOLE =
  /(\d{4}-\d\d-\d\dT\S{8,30})\s+(debug|info|warn|error|dpanic|panic|fatal)\s+(?:[\w.-]+\s+)?([\w@./-]+\.go:\d+)\s+([^\t]*?)(?:(?:\t| +(?=\{"))(\{.*)|\t|$)/i;
const CAPNSLOG = /(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) ([TDINWEC]) \| ([a-z][\w/-]*): (.*)$/;
const RAFT = /raft(\d{4})\/(\d\d)\/(\d\d) (\d\d:\d\d:\d\d) (?:(DEBUG|INFO|WARN|ERROR|FATAL): )?(.*)$/;
/** What precedes the content of a request in the messages of etcd 3.4. */
const REQUEST_START = 'request "';

/**
 * Returns nothing for a truncated entry whose message is incomplete.
 * @param line latin1, one character per byte
 */
export function parseEntry(line: string, nowMs: number): Entry | undefined {
  if (line.startsWith(ZAP)) return zapEntry(line, NO_ENVELOPE);
  const plain = line.includes('\u001b') ? stripVTControlCharacters(line) : line;
  const envelope = unwrap(plain.trimEnd(), nowMs);
  const start = startOfZap(envelope.text);
  if (start === -1) return textEntry(utf8(envelope.text), envelope);
  const named = start === 0 ? envelope : { ...envelope, origin: envelope.origin || nameBefore(envelope.text, start) };
  return zapEntry(envelope.text.slice(start), named);
}

/** Log collectors and `json.dumps` re-serialize the object, with spaces or in a different order. */
function startOfZap(text: string): number {
  const usual = text.indexOf(ZAP);
  if (usual !== -1 || !text.includes('"msg"')) return usual;
  return text.includes('"caller"') ? text.indexOf('{') : -1;
}

/** A longer message was cut by a size limit, and has its relevant part. */
const CUT_MESSAGE_LENGTH = 200;

const NO_ENVELOPE: UnwrappedLine = { text: '', timeMs: undefined, origin: '', executable: '' };

/** This is a class because creating an object with its own getters takes ten times as long. */
class ZapEntry implements Entry {
  readonly structured = true;
  readonly message: string;
  readonly fields: string;
  readonly envelope: UnwrappedLine;
  #timeMs: number | undefined;

  constructor(message: string, text: string, envelope: UnwrappedLine) {
    this.message = message;
    this.fields = text;
    this.envelope = envelope;
  }

  field(name: string): string {
    return jsonField(this.fields, name) ?? '';
  }

  get timeMs(): number | undefined {
    return (this.#timeMs ??= timeOf(this.field('ts') || this.field('@timestamp')) ?? this.envelope.timeMs);
  }

  get level(): Entry['level'] {
    return levelOf(this.field('level'));
  }

  get etcd(): boolean {
    return CALLER.test(this.field('caller'));
  }
}

function zapEntry(text: string, envelope: UnwrappedLine): Entry | undefined {
  const message = jsonField(text, 'msg');
  // A pager cuts lines at the edge of the screen, and the start of a message tells nothing.
  const isCut = !text.endsWith('}') && /"msg": ?"[^"]*$/.test(text) && message !== undefined && message.length < CUT_MESSAGE_LENGTH;
  return message === undefined || isCut ? undefined : new ZapEntry(message, text, envelope);
}

function textEntry(text: string, envelope: UnwrappedLine): Entry {
  const after = ({ index }: RegExpExecArray): UnwrappedLine => ({ ...envelope, origin: envelope.origin || nameBefore(text, index) });
  // A logged request can contain text in any of the formats, so the format must show before it.
  const head = text.slice(0, text.includes(REQUEST_START) ? text.indexOf(REQUEST_START) + REQUEST_START.length : undefined);
  const tabs = CONSOLE.test(head) ? CONSOLE.exec(text) : null;
  if (tabs !== null) {
    const [, time = '', level = '', caller = '', message = '', fields = ''] = tabs;
    return entry(after(tabs), { time, level: levelOf(level), message, fields, etcd: CALLER.test(caller) });
  }
  const capnslog = CAPNSLOG.test(head) ? CAPNSLOG.exec(text) : null;
  if (capnslog !== null) {
    const [, time = '', level = '', packageName, message = ''] = capnslog;
    // The final message of a process that cannot start.
    const isStartFailure = level === 'C' && packageName === 'etcdmain';
    const content = isStartFailure ? { message: 'failed to start etcd', fields: JSON.stringify({ error: message }) } : { message };
    return entry(after(capnslog), { time, level: levelOf(level), etcd: true, ...content });
  }
  const raft = RAFT.test(head) ? RAFT.exec(text) : null;
  if (raft !== null) {
    const [, year, month, day, clock, level, message = ''] = raft;
    // A panic has no level.
    return entry(after(raft), {
      time: `${year}-${month}-${day}T${clock}`,
      level: levelOf(level ?? 'panic'),
      message,
      etcd: true,
    });
  }
  return entry(envelope, { time: '', level: 'bare', message: text, etcd: false });
}

function levelOf(name: string): Entry['level'] {
  if (/^(?:panic|fatal|C$)/i.test(name)) return 'fatal';
  return /^(?:error|dpanic|E$)/i.test(name) ? 'error' : 'info';
}

/** `docker compose logs` and stern prefix each line with the container or pod name. A number or a time is no name. */
function nameBefore(text: string, end: number): string {
  return /^(?![\d./-]+(?: +[^ |]| *$))([\w./-]{1,80})(?: [\w.-]+)? *\|? *$/.exec(text.slice(0, end))?.[1] ?? '';
}

interface Parts extends Pick<Entry, 'level' | 'message' | 'etcd'> {
  readonly time: string;
  readonly fields?: string;
}

function entry(envelope: UnwrappedLine, { time, fields = '', ...rest }: Parts): Entry {
  return {
    ...rest,
    structured: fields !== '',
    fields,
    envelope,
    timeMs: timeOf(time) ?? envelope.timeMs,
    field: (name) => jsonField(fields, name) ?? '',
  };
}

// Extracts an etcd log line from its envelope: the journal, a container runtime, Docker, kubectl or syslog. An envelope
// adds a timestamp, and often the host or pod name.

interface UnwrappedLine {
  readonly text: string;
  readonly timeMs: number | undefined;
  /** The host or pod. Empty if unknown. */
  readonly origin: string;
  /** The executable name that the journal or syslog reports, without its path. */
  readonly executable: string;
}

const ISO = String.raw`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?`;
/** Files in /var/log/pods: a time, the stream, and F or P for a full or partial line. */
const CRI = new RegExp(`^(${ISO}) std(?:out|err) [FP] `);
/** `kubectl logs --prefix`. */
const POD = /^\[(?:pod\/)?([^/\]]+)\/[^\]]*\] /;
/** `kubectl logs --timestamps`. */
const STAMP = new RegExp(`^(${ISO}) (?=[{\\d]|raft\\d|\\S+\\t)`);
/** `journalctl` in its short formats and in any locale, and syslog. */
const JOURNAL = new RegExp(
  String.raw`^(?:<\d+>\d? ?)?(?: ?([^ ]{2,16}) +(\d+) (\d\d:\d\d:\d\d(?:\.\d+)?)|(?:[^ \d]{1,12} )?(${ISO})(?: [A-Z]{3,5}| [+-]\d\d)?|(\d{9,11}\.\d+)|\[ *\d+\.\d+\]) (\S+) ([^\s:[]+)(?:\[\d+\])?: `,
);
/** What grep and `cat -n` put before a line: a file name, a line number, or both. */
const POSITION = /^(?:(?!\d{4}-\d\d-\d\dT)[\w./@-]{1,300}:(?:\d+:(?!\d\d[: ]))?(?=[^\s/])| *\d{1,9}\t)/i;
/** A line in the console format. Escaped JSON in it is a client's key. */
const CONSOLE_CALLER = /^[^"]*\.go:\d+\s/;

/** The fields that contain the etcd line in `journalctl -o json` and in the output of log collectors. */
const MESSAGE_FIELDS = ['log', 'MESSAGE', 'message', 'line', 'textPayload', 'body', '_raw', '_msg'];

export function unwrap(line: string, nowMs: number): UnwrappedLine {
  if (line.trimStart().startsWith('{') && !line.startsWith('{"level":"')) {
    for (const name of MESSAGE_FIELDS) {
      const text = jsonField(line, name);
      if (text !== undefined) return fromJson(line, text.replace(/\r?\n$/, ''), nowMs);
    }
  }
  // Exports put the line into a CSV field, or into a string with escaped quotes.
  if (line.includes('""msg""')) return { text: line.replaceAll('""', '"'), timeMs: undefined, origin: '', executable: '' };
  const isEscaped = !line.includes('"msg"') && line.includes('\\"msg\\"') && !CONSOLE_CALLER.test(line);
  const quoted = !isEscaped ? -1 : line.lastIndexOf('"', line.indexOf('{\\"'));
  const position = POSITION.exec(line);
  let text = quoted === -1 ? line.slice(position?.[0].length ?? 0) : jsonField(`"line":${line.slice(quoted)}`, 'line')!;
  let timeMs: number | undefined;
  let origin = '';
  // kubectl can add both a prefix and a timestamp.
  const pod = POD.exec(text);
  if (pod !== null) {
    origin = pod[1]!;
    text = text.slice(pod[0].length);
  }
  const stamp = CRI.exec(text) ?? STAMP.exec(text);
  if (stamp !== null) return { text: text.slice(stamp[0].length), timeMs: timeOf(stamp[1]!), origin, executable: '' };
  const journal = JOURNAL.exec(text);
  if (journal === null) return { text, timeMs, origin, executable: '' };
  const [prefix, month, day, clock, iso, seconds, host = '', executable = ''] = journal;
  if (month !== undefined) timeMs = timeWithoutYear(month, day!, clock!, nowMs);
  else if (iso !== undefined) timeMs = timeOf(iso);
  else if (seconds !== undefined) timeMs = Number(seconds) * 1000;
  return {
    text: text.slice(prefix.length),
    timeMs,
    origin: host,
    executable: executable
      .split('/')
      .at(-1)!
      .replace(/\.service$/, ''),
  };
}

function fromJson(line: string, text: string, nowMs: number): UnwrappedLine {
  const first = (...names: readonly string[]): string =>
    names.map((name) => jsonField(line, name) ?? '').find((value) => value !== '') ?? '';
  const inner = unwrap(text, nowMs);
  const micros = first('__REALTIME_TIMESTAMP');
  const time = first('time', '@timestamp', 'timestamp');
  return {
    text: inner.text,
    timeMs: inner.timeMs ?? (micros === '' ? timeOf(time) : Math.floor(Number(micros) / 1000)),
    origin: first('pod_name', '_HOSTNAME', 'hostname') || inner.origin,
    executable: first('SYSLOG_IDENTIFIER', '_COMM') || inner.executable,
  };
}

/** Assumes the latest year in which that day is not in the future. */
function timeWithoutYear(month: string, day: string, clock: string, nowMs: number): number | undefined {
  const index = (monthOfName(utf8(month)) ?? 0) - 1;
  const [hours = 0, minutes = 0, seconds = 0] = clock.split(':').map(Number);
  const year = new Date(nowMs).getUTCFullYear();
  const inYear = (which: number): number => Date.UTC(which, index, Number(day), hours, minutes, 0, Math.floor(seconds * 1000));
  // The host may be in a time zone that is ahead of UTC.
  const time = [year + 1, year, year - 1].map(inYear).find((each) => each <= nowMs + 86_400_000);
  return index >= 0 ? time : undefined;
}
