/** Turns the lines of a log into events. The log can also have the lines of systemd, the kernel and other services. */
import { type Entry, parseEntry } from './entry.ts';
import { eventOf, type LogEvent } from './events.ts';
import { type Fault, faultOfReason, isExitLine } from './faults.ts';

export interface LoggedEvent {
  readonly event: LogEvent;
  /** The host or pod that wrote the log, if the envelope names it. */
  readonly origin: string;
  readonly timeMs: number | undefined;
}

/** The offsets of all time zones are multiples of this. */
const ZONE_STEP_MS = 15 * 60_000;
const MAX_WRITERS = 100;

export class EventReader {
  /** Whether any line was certainly from etcd, or about it. */
  isEtcdLog = false;
  /** The times of the first and the last event. */
  readonly period: { startMs?: number; endMs?: number } = {};
  readonly #nowMs: number;
  readonly #isOwnUnit: boolean;
  /** The executables that have written etcd's lines, such as a wrapper. The crashes of others do not count. */
  readonly #writers = new Set(['', 'etcd', 'k3s']);
  #events: (LoggedEvent & { readonly isLocalTime: boolean })[] = [];
  /** journalctl prints local times without a zone, while etcd's own times have one. */
  #zoneMs = 0;
  /** The previous line, if it had no level. */
  #bareLine = '';
  /** `journalctl -o cat` shows only the messages of etcd 3.4. */
  #hasBareLines = false;

  /** @param isOwnUnit whether every line is known to be from etcd's unit or pod */
  constructor(nowMs: number, isOwnUnit = false) {
    this.#nowMs = nowMs;
    this.#isOwnUnit = isOwnUnit;
  }

  get pending(): number {
    return this.#events.length;
  }

  /** Returns whether the line is in a known format. */
  read(line: string): boolean {
    const entry = parseEntry(line, this.#nowMs);
    if (entry === undefined) return false;
    const event = entry.level === 'bare' ? this.#readBare(entry) : this.#readEntry(entry);
    if (typeof event !== 'object') {
      if (this.period.startMs === undefined && entry.level !== 'bare') this.#extendPeriod(entry.timeMs);
      return event === 'other';
    }
    const { timeMs, envelope } = entry;
    if (timeMs !== undefined && envelope.timeMs !== undefined && entry.level !== 'bare')
      this.#zoneMs = Math.round((timeMs - envelope.timeMs) / ZONE_STEP_MS) * ZONE_STEP_MS;
    // The copy releases the chunk of text that the strings are slices of.
    const copy = JSON.parse(JSON.stringify({ event, origin: envelope.origin, timeMs })) as LoggedEvent;
    this.#events.push({ ...copy, isLocalTime: entry.level === 'bare' });
    return true;
  }

  /** Returns the events since the last call, in the order of their lines. */
  drain(): LoggedEvent[] {
    const events = this.#events.map(({ event, origin, timeMs, isLocalTime }) => ({
      event,
      origin,
      timeMs: timeMs !== undefined && isLocalTime ? timeMs + this.#zoneMs : timeMs,
    }));
    for (const { timeMs } of events) this.#extendPeriod(timeMs);
    this.#events = [];
    return events;
  }

  /** Extends the period to a line that need not be an event. */
  recordTime(line: string): void {
    const entry = parseEntry(line, this.#nowMs);
    if (entry?.timeMs === undefined) return;
    if (entry.level !== 'bare') this.#extendPeriod(entry.timeMs);
    else if (entry.envelope.executable === 'etcd') this.#extendPeriod(entry.timeMs + this.#zoneMs);
  }

  #extendPeriod(timeMs: number | undefined): void {
    if (timeMs === undefined) return;
    this.period.startMs = Math.min(this.period.startMs ?? Infinity, timeMs);
    this.period.endMs = Math.max(this.period.endMs ?? 0, timeMs);
  }

  #readEntry(entry: Entry): LogEvent | 'other' {
    const { executable } = entry.envelope;
    const event = eventOf(entry);
    this.#bareLine = '';
    this.isEtcdLog ||= entry.etcd;
    if (event === undefined) return 'other';
    if (!this.#writers.has(executable) && entry.etcd && this.#writers.size < MAX_WRITERS) this.#writers.add(executable);
    return event.kind !== 'fault' || this.#isOwnUnit || this.#writers.has(executable) ? event : 'other';
  }

  #readBare(entry: Entry): LogEvent | 'other' | undefined {
    const { message, envelope } = entry;
    const reported = supervisorEventOf(message, envelope.executable, this.#isOwnUnit);
    if (reported !== undefined) {
      const lastWords = this.#bareLine;
      this.#bareLine = '';
      if (reported === 'other') return reported;
      this.isEtcdLog = true;
      // In the journal, etcd 3.4 and wrapper scripts log without levels. The last line before a failure is its reason.
      const hasExited = reported.kind === 'fault' && reported.fault.stage === 'exit' && message.includes('code=exited');
      if (!hasExited || lastWords === '') return reported;
      return { kind: 'fault', fault: { ...faultOfReason(lastWords, 'exit'), verdict: reported.fault.text } };
    }
    if (!this.#isOwnUnit && !this.#writers.has(envelope.executable)) return undefined;
    if (message.trim() !== '') this.#bareLine = message;
    this.#hasBareLines ||= message.startsWith('etcd Version: ');
    const isFromEtcd = this.#isOwnUnit || envelope.executable === 'etcd' || this.#hasBareLines;
    this.isEtcdLog ||= isFromEtcd || /^go\.etcd\.io\/|^ *etcd \[flags\]$/.test(message);
    if (!isFromEtcd && !isExitLine(message)) return undefined;
    const event = eventOf(entry);
    this.isEtcdLog ||= event?.kind === 'fault' && event.fault.cause !== undefined;
    return event ?? 'other';
  }
}

// Recognizes what systemd, the kernel, k3s and RKE2 log about etcd.

const UNIT_LINE = /^([\w@.\\:-]+)\.service: (.*)/;
const ETCD_UNIT = /etcd|^k3s$/;
const RELATED_UNIT = /warden|backup|snapshot|restore|defrag|compact|export|proxy|gateway|metric|cert|health|check/;
/** etcd exits on SIGTERM by sending the signal to itself again. A wrapper reports that as 143. */
const CLEAN_EXIT = /code=exited, status=(?:0|143)\b|code=killed, status=(?:2|15)\//;
const UNIT_FAULTS: readonly (readonly [RegExp, Omit<Fault, 'text'>])[] = [
  [/OOM killer|^systemd-oomd killed/, { code: 'out-of-memory', stage: 'kill' }],
  [/^Failed with result 'oom-kill'/, { code: 'out-of-memory', stage: 'result' }],
  [/^start operation timed out/i, { code: 'start-failed', cause: 'start-timeout', stage: 'kill' }],
  [/^Failed (?:at step \w+|to load environment files)/, { code: 'start-failed', cause: 'unit-invalid', stage: 'fatal' }],
  [/^Main process exited/i, { code: 'crashed', stage: 'exit' }],
  [/^Start request repeated too quickly/, { code: 'start-failed', stage: 'result' }],
  [/^Failed with result/, { code: 'crashed', stage: 'result' }],
];
/** dmesg puts its own timestamp first. */
const OOM_KILL = /^(?:\[[^\]]*\] *)?((?:[\w ]*out of memory[^:]*: )?Killed process \d+ \((?:etcd|k3s-server)\)(?:.*anon-rss:\w+)?)/i;

/** The two formats of logrus: for a file, and for a terminal. */
const LOGRUS = /^(?:time="[^"]*" level=(\w+) msg="((?:[^"\\]|\\.)*)|(INFO|WARN|ERRO|FATA)\[[^\]]*\] (.*))/;
const DATASTORE = /etcd|data ?store|managed database|bootstrap data/i;
const DATASTORE_READY = /^(?:etcd data store connection OK|Connection to etcd is ready|ETCD server is now running)/i;
const DATASTORE_TEST_FAILED = /^Failed to test (?:data store|etcd) connection: (.*)/;

/**
 * @param executable who wrote the line, or an empty string
 * @param isOwnUnit whether the log is known to be that of etcd's unit, whatever its name
 * @returns `other` for a line of theirs that tells nothing about etcd
 */
function supervisorEventOf(text: string, executable: string, isOwnUnit: boolean): LogEvent | 'other' | undefined {
  const [, unit, message = ''] = UNIT_LINE.exec(text) ?? [];
  if (unit !== undefined) {
    const isEtcd = isOwnUnit || (ETCD_UNIT.test(unit) && !RELATED_UNIT.test(unit));
    const fault = isEtcd && !CLEAN_EXIT.test(message) ? UNIT_FAULTS.find(([pattern]) => pattern.test(message))?.[1] : undefined;
    return fault === undefined ? 'other' : { kind: 'fault', fault: { ...fault, text: message } };
  }
  const kill = OOM_KILL.exec(text)?.[1];
  if (kill !== undefined) return { kind: 'fault', fault: { code: 'out-of-memory', text: kill, stage: 'kill' } };
  const logrus = LOGRUS.exec(text);
  if (logrus === null) return /^(?:Start|Stopp)(?:ing|ed) |^Failed to start /.test(text) ? 'other' : undefined;
  const said = (logrus[2] ?? logrus[4] ?? '').replaceAll(/\\(["\\])/g, '$1').trim();
  return distributionEventOf(said, /^fata/i.test(logrus[1] ?? logrus[3] ?? ''), executable) ?? 'other';
}

/** etcd runs inside the k3s process, and exits with it. RKE2 runs etcd in a pod. */
function distributionEventOf(message: string, isFatal: boolean, executable: string): LogEvent | undefined {
  if (DATASTORE_READY.test(message)) return { kind: 'serving' };
  if (isFatal && (executable === 'k3s' || DATASTORE.test(message))) return { kind: 'fault', fault: faultOfReason(message, 'fatal') };
  if (!DATASTORE_TEST_FAILED.test(message)) return undefined;
  // The test is repeated every few seconds, and also fails while etcd starts.
  const { cause } = faultOfReason(message, 'error');
  return {
    kind: 'fault',
    fault: { code: 'start-failed', cause: cause === 'not-a-member' ? cause : 'not-ready', text: message, stage: 'error' },
  };
}
