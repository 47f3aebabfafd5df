/**
 * Parses one line of the etcd log: zap in JSON or console format, or the text of etcd 3.4 (capnslog, and raft's own
 * format). A truncated line still yields the fields that it has. Fields are parsed lazily, because most lines are
 * dropped based on their message alone.
 */
import { stripVTControlCharacters } from 'node:util';
import { type UnwrappedLine, unwrap } from './envelope.ts';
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
