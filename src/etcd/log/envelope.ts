/**
 * Extracts an etcd log line from its envelope: the journal, a container runtime, Docker, kubectl or syslog. An envelope
 * adds a timestamp, and often the host or pod name.
 */
import { monthOfName } from '../../util/month-names.ts';
import { jsonField, timeOf, utf8 } from './values.ts';

export interface UnwrappedLine {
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
