/** Implements the process log: JSON lines for log collectors, and human-readable lines for a terminal. */
import { fstatSync } from 'node:fs';
import { styleText } from 'node:util';
import { pino } from 'pino';
import { tryParseJson } from '../util/values.ts';
import { fieldsForLog, type SerializedError, withErrorField } from './fields.ts';
import type { Logger } from './logger.ts';

export type Level = 'trace' | 'debug' | 'info' | 'warn' | 'error';

export interface LoggerOptions {
  readonly level: Level;
  /** `auto`: text for a command or a terminal, JSON otherwise. */
  readonly format: 'auto' | 'json' | 'text';
  /** The default is `daemon`. */
  readonly purpose?: 'daemon' | 'command';
  /** The default is standard error. The stream must write synchronously, so that the last line before an exit is not lost. */
  readonly stream?: LogStream;
  /** The default is `process.env`. */
  readonly environment?: NodeJS.ProcessEnv;
}

export interface LogStream {
  write(line: string): unknown;
  readonly isTTY?: boolean | undefined;
  readonly fd?: number;
}

/** Maps pino's levels to syslog priorities. systemd stores a line that starts with `<6>` with priority info (sd-daemon(3)). */
const PRIORITIES: Readonly<Record<number, number>> = { 10: 7, 20: 7, 30: 6, 40: 4, 50: 3, 60: 2 };

/** The logger never throws: a full log disk must not stop a backup. */
export function createLogger(options: LoggerOptions): Logger {
  const stream = options.stream ?? process.stderr;
  const environment = options.environment ?? process.env;
  const text = options.format === 'text' || (options.format === 'auto' && (options.purpose === 'command' || stream.isTTY === true));
  const journal = isJournal(stream, environment);
  const color = stream.isTTY === true && (environment['NO_COLOR'] ?? '') === '';
  const destination = {
    [Symbol.for('pino.metadata')]: true,
    lastLevel: 30,
    write(line: string): void {
      const prefix = journal ? `<${PRIORITIES[destination.lastLevel] ?? 6}>` : '';
      try {
        stream.write(prefix + (text ? textLine(line, { color, time: !journal }) : line));
      } catch {
        // There is nowhere left to report this error.
      }
    },
  };
  const root = pino(
    {
      level: options.level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      messageKey: 'message',
    },
    destination,
  );
  return wrap(root);
}

/** The fields that pino writes itself. */
const RESERVED = ['level', 'time', 'message'];

/** pino would write a field twice if it is also bound, or has the name of one of pino's own fields. Parsers keep only the last value. */
function wrap(root: pino.Logger, bound: Readonly<Record<string, unknown>> = {}): Logger {
  const line = (level: 'debug' | 'info' | 'warn' | 'error') => (fields: Readonly<Record<string, unknown>>, message: string) => {
    if (!root.isLevelEnabled(level)) return;
    const all = withErrorField(fieldsForLog({ ...bound, ...fields }));
    for (const name of RESERVED) {
      if (!(name in all)) continue;
      all[`${name}_`] = all[name];
      delete all[name];
    }
    root[level](all, message);
  };
  return {
    debug: line('debug'),
    info: line('info'),
    warn: line('warn'),
    error: line('error'),
    child: (fields) => wrap(root, { ...bound, ...fields }),
  };
}

/** JOURNAL_STREAM contains the device and inode of the journal's stream (systemd.exec(5)). A redirected stream has different ones. */
function isJournal(stream: LogStream, environment: NodeJS.ProcessEnv): boolean {
  const wanted = environment['JOURNAL_STREAM'];
  if (wanted === undefined || stream.fd === undefined) return false;
  try {
    const { dev, ino } = fstatSync(stream.fd);
    return wanted === `${dev}:${ino}`;
  } catch {
    return false;
  }
}

const COLORS = { trace: 'gray', debug: 'gray', info: 'cyan', warn: 'yellow', error: 'red' } as const;

/** Formats a line as `12:00:01 warn  the message  cluster=prod bytes=12`. */
function textLine(json: string, options: { color: boolean; time: boolean }): string {
  const line = tryParseJson(json) as Record<string, unknown> | undefined;
  if (line === undefined) return json;
  const { level, time, message, ...fields } = line;
  if (isErrorRedundant(fields)) delete fields['error'];
  const name = typeof level === 'string' ? level : 'info';
  const shown = name.padEnd(5);
  const clock = options.time && typeof time === 'string' ? `${time.slice(11, 19)} ` : '';
  const rest = Object.entries(fields).map(([key, value]) => ` ${key}=${valueText(value)}`);
  const label = options.color && name in COLORS ? styleText(COLORS[name as keyof typeof COLORS], shown, { validateStream: false }) : shown;
  return `${clock}${label} ${printable(typeof message === 'string' ? message : '')}${rest.length > 0 ? ' ' : ''}${printable(rest.join(''))}\n`;
}

/** JSON lines duplicate the error from these fields in `error`, for queries. A text line shows it only once. */
function isErrorRedundant({ error, reason, detail }: Readonly<Record<string, unknown>>): boolean {
  if (!isError(error)) return false;
  return error.hint === undefined && [reason, detail].includes(error.message);
}

function valueText(value: unknown): string {
  if (typeof value !== 'string') return isError(value) ? valueText(errorText(value)) : JSON.stringify(value);
  return /^[\w.:/@+-]+$/.test(value) ? value : JSON.stringify(value);
}

function isError(value: unknown): value is SerializedError {
  return typeof value === 'object' && value !== null && 'code' in value && 'message' in value;
}

/** A message may already quote its cause. */
function messageWithCauses(error: SerializedError): string {
  let text = error.message;
  for (let cause = error.cause; isError(cause); cause = cause.cause) {
    if (!text.includes(cause.message)) text += `: ${cause.message}`;
  }
  return text;
}

function errorText(error: SerializedError): string {
  return `${messageWithCauses(error)} (${error.code})${error.hint === undefined ? '' : `; ${error.hint}`}`;
}

/** Keeps a server's message from moving the cursor, reversing text or faking another line. */
function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Bidi_Control}]+/gu, ' ');
}
