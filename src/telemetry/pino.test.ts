import { fstatSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { fieldsForLog } from './fields.ts';
import { createLogger } from './pino.ts';

function collect(isTTY = false): { lines: string[]; stream: { write(line: string): void; isTTY: boolean } } {
  const lines: string[] = [];
  return { lines, stream: { isTTY, write: (line) => void lines.push(line) } };
}

describe('logger', () => {
  test('a daemon writes one JSON object per line, with time, level and message', () => {
    const { lines, stream } = collect();
    const logger = createLogger({ level: 'info', format: 'auto', stream, environment: {} }).child({ cluster: 'prod' });
    logger.info({ bytes: 12, revision: 12345678901234567890n }, 'backup done');
    logger.debug({}, 'not shown');
    expect(lines).toHaveLength(1);
    expect(JSON.parse(lines[0]!)).toEqual({
      level: 'info',
      time: expect.stringMatching(/^\d{4}-.*Z$/) as string,
      cluster: 'prod',
      bytes: 12,
      revision: '12345678901234567890',
      message: 'backup done',
    });
  });

  test('a field with a reserved name is renamed, and a field that is also bound is written once', () => {
    const { lines, stream } = collect();
    const logger = createLogger({ level: 'info', format: 'json', stream, environment: {} }).child({ cluster: 'a' });
    logger.info({ level: 'proved', time: 3, cluster: 'b' }, 'verified');
    expect(JSON.parse(lines[0]!)).toMatchObject({ level: 'info', level_: 'proved', time_: 3, cluster: 'b', message: 'verified' });
    for (const name of ['level', 'time', 'cluster']) expect(lines[0]!.split(`"${name}":`)).toHaveLength(2);
  });

  test('a field bound twice is written once, with its last value', () => {
    const { lines, stream } = collect();
    createLogger({ level: 'info', format: 'json', stream, environment: {} })
      .child({ cluster: 'a', job: 'backup' })
      .child({ cluster: 'b' })
      .info({}, 'x');
    expect(lines[0]!.match(/"cluster"/g)).toHaveLength(1);
    expect(JSON.parse(lines[0]!)).toMatchObject({ cluster: 'b', job: 'backup' });
  });

  test('an error has its code, message, hint and causes, but not its stack or other properties', () => {
    const { lines, stream } = collect();
    const cause = Object.assign(new Error('socket closed'), { code: 'ECONNRESET', config: { headers: { authorization: 'Bearer x' } } });
    const error = new WardenError('timeout', 'the stream stood still', { hint: 'look at the member', cause });
    createLogger({ level: 'info', format: 'json', stream, environment: {} }).error({ error }, 'backup failed');
    expect(JSON.parse(lines[0]!)).toMatchObject({
      error: {
        code: 'timeout',
        message: 'the stream stood still',
        hint: 'look at the member',
        cause: { code: 'ECONNRESET', message: 'socket closed' },
      },
    });
    expect(lines[0]).not.toMatch(/Bearer|stack/);
  });

  test('a field with the name of a secret is redacted at any depth', () => {
    const { lines, stream } = collect();
    const logger = createLogger({ level: 'info', format: 'json', stream, environment: {} });
    logger.info({ password: 'hunter2', auth: { etcdPassword: 'hunter2', list: [{ sessionToken: 'hunter2' }] }, user: 'root' }, 'x');
    expect(lines[0]).not.toContain('hunter2');
    expect(lines[0]).toContain('"user":"root"');
  });

  test('a terminal gets one line of text, in color unless NO_COLOR is set', () => {
    const plain = collect(true);
    createLogger({ level: 'info', format: 'auto', stream: plain.stream, environment: { NO_COLOR: '1' } }).warn(
      { cluster: 'prod', why: 'two\u202ewords' },
      'x\n\u001b[2Jy',
    );
    expect(plain.lines[0]).toMatch(/^\d\d:\d\d:\d\d warn {2}x \[2Jy {2}cluster=prod why="two words"\n$/);
    const colored = collect(true);
    createLogger({ level: 'info', format: 'auto', stream: colored.stream, environment: {} }).info({}, 'x');
    expect(colored.lines[0]).toContain('\u001b[36m');
  });

  test('only lines for the journal start with a priority', () => {
    const directory = mkdtempSync(join(tmpdir(), 'journal-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const file = join(directory, 'log');
    const fd = openSync(file, 'w');
    const { dev, ino } = fstatSync(fd);
    const stream = { fd, write: (line: string) => writeSync(fd, line) };
    const logger = createLogger({ level: 'debug', format: 'json', stream, environment: { JOURNAL_STREAM: `${dev}:${ino}` } });
    logger.debug({}, 'd');
    logger.info({}, 'i');
    logger.warn({}, 'w');
    logger.error({}, 'e');
    createLogger({ level: 'info', format: 'json', stream, environment: { JOURNAL_STREAM: '1:1' } }).info({}, 'elsewhere');
    const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
    expect(lines.map((line) => line.slice(0, 3))).toEqual(['<7>', '<6>', '<4>', '<3>', '{"l']);
  });

  test('a stream error does not reach the caller', () => {
    const stream = {
      write: () => {
        throw new Error('EPIPE');
      },
    };
    expect(() => createLogger({ level: 'info', format: 'json', stream, environment: {} }).info({}, 'x')).not.toThrow();
  });
});

describe('errors in the log', () => {
  const cause = Object.assign(new Error('socket closed', { cause: new Error('reset') }), { code: 'ECONNRESET', body: 'hunter2' });
  const error = new WardenError('timeout', 'upload stalled', { hint: 'check the store', cause });
  const serialized = {
    code: 'timeout',
    message: 'upload stalled',
    hint: 'check the store',
    cause: { code: 'ECONNRESET', message: 'socket closed', cause: { code: 'failed', message: 'reset' } },
  };

  function logLine(fields: Record<string, unknown>, format: 'json' | 'text', bound: Record<string, unknown> = {}): string {
    const { lines, stream } = collect();
    createLogger({ level: 'info', format, stream, environment: {} }).child(bound).warn(fields, 'x');
    return lines[0]!;
  }

  function logFields(fields: Record<string, unknown>, bound?: Record<string, unknown>): Record<string, unknown> {
    const {
      level: _level,
      time: _time,
      message: _message,
      ...rest
    } = JSON.parse(logLine(fields, 'json', bound)) as Record<string, unknown>;
    return rest;
  }

  test('an error is logged once, with its causes and without its stack', () => {
    expect(logFields({ error })).toEqual({ error: serialized });
  });

  test('a line without an error has no such field', () => {
    expect(logFields({ error: undefined, reason: 'schedule' })).toEqual({ reason: 'schedule' });
  });

  test('an error is logged the same way from a child process and from a child logger', () => {
    const forwarded = JSON.parse(JSON.stringify(fieldsForLog({ error }))) as Record<string, unknown>;
    expect(logFields(forwarded)).toEqual(logFields({ error }));
    expect(logFields({}, { error })).toEqual(logFields({ error }));
  });

  test.each([
    ['a string', 'gone', { code: 'failed', message: 'gone' }],
    ['null', null, { code: 'failed', message: 'null' }],
    ['an object', { code: 'locked', message: 'held', holder: 'a' }, { code: 'locked', message: 'held', holder: 'a' }],
    ['an object without a code', { code: undefined, message: 'gone' }, { code: 'failed', message: 'gone' }],
    ['an object without a message', { code: 14 }, { code: '14', message: '{"code":14}' }],
  ])('%s becomes an error with code and message', (_, value, expected) => {
    expect(logFields({ error: value })).toEqual({ error: expected });
  });

  test.each(['json', 'text'] as const)('secrets in errors are redacted in the %s format', (format) => {
    for (const value of [error, { message: 'denied', token: 'hunter2' }, { request: { password: 'hunter2' } }])
      expect(logLine({ error: value }, format)).not.toContain('hunter2');
  });

  test.each([
    [{ error: new Error('cannot read: gone', { cause: new Error('gone') }) }, 'error="cannot read: gone (failed)"'],
    [{ error }, 'error="upload stalled: socket closed: reset (timeout); check the store"'],
    [{ reason: 'gone', error: new Error('gone') }, 'reason=gone'],
    [{ reason: 'schedule', error: new Error('gone') }, 'reason=schedule error="gone (failed)"'],
  ])('a text line shows the error once (%#)', (fields, expected) => {
    expect(logLine(fields, 'text').split('x  ')[1]).toBe(`${expected}\n`);
  });
});
