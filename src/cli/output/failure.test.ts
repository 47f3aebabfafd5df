import { describe, expect, test } from 'vitest';
import { Block } from '../../step.ts';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import { ConfigError } from '../../config/load/problems.ts';
import { WardenError } from '../../errors.ts';
import { describeFailure, printFailure } from './failure.ts';

describe('failures', () => {
  test('prints the message and the hint to stderr', () => {
    const output = recordedOutput();
    printFailure(describeFailure(new WardenError('locked', 'the lock is taken', { hint: 'wait' })), output, false);
    expect(output).toMatchObject({ printed: [], errLines: ['error: the lock is taken\nhint: wait'] });
  });

  test('with --json, prints one document to stdout', () => {
    const output = recordedOutput();
    printFailure(describeFailure(new WardenError('locked', 'the lock is taken', { hint: 'wait' })), output, true);
    expect(output.errLines).toEqual([]);
    expect(JSON.parse(output.printed.join(''))).toEqual({ error: { code: 'locked', message: 'the lock is taken', hint: 'wait' } });
  });

  test('appends the cause if it adds information', () => {
    const cause = new Error('connect ECONNREFUSED');
    expect(describeFailure(new WardenError('unreachable', 'm1 does not respond', { cause })).text).toBe(
      'm1 does not respond (connect ECONNREFUSED)',
    );
    expect(describeFailure(new WardenError('unreachable', 'm1: connect ECONNREFUSED', { cause })).text).toBe('m1: connect ECONNREFUSED');
    const system = Object.assign(new Error("ENOENT: no such file or directory, statfs '/x'"), { code: 'ENOENT' });
    expect(describeFailure(new WardenError('disk-failed', 'cannot use /x: no such directory (ENOENT)', { cause: system })).text).toBe(
      'cannot use /x: no such directory (ENOENT)',
    );
    expect(describeFailure(new TypeError('fetch failed', { cause })).text).toBe('fetch failed (connect ECONNREFUSED)');
  });

  test('an error without a message shows its code', () => {
    const error = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' });
    expect(describeFailure(error)).toMatchObject({ exitCode: 1, text: 'ECONNREFUSED' });
  });

  test('an aborted signal means an interruption', () => {
    expect(describeFailure(new DOMException('stop', 'AbortError')).exitCode).toBe(130);
  });

  test('lists all problems of a configuration', () => {
    const problems = [
      { path: 'a', origin: { kind: 'flag', name: 'a' }, expected: 'b', value: '"c"', suggestion: 'd' },
      { path: 'e', origin: { kind: 'environment', name: 'E' }, expected: 'f' },
    ] as const;
    const failure = describeFailure(new ConfigError(problems));
    expect(failure).toMatchObject({ exitCode: 2, json: { error: { code: 'config-invalid', problems } } });
    expect(failure.text.split('\n')).toHaveLength(4);
  });

  test('replaces control characters', () => {
    expect(describeFailure(new Error('a\u001b[2Jb')).text).toBe('a\\x1b[2Jb');
    expect(describeFailure(new Error('denied: \u202eko')).text).toBe('denied: \\u{202e}ko');
    const named = new WardenError('disk-failed', 'cannot read /srv/a\nerror: b', { hint: 'rename a\nb' });
    expect(describeFailure(named).text).toBe('cannot read /srv/a\\x0aerror: b\nhint: rename a\\x0ab');
  });

  test('handles values that are not errors', () => {
    expect(describeFailure('text')).toMatchObject({ exitCode: 1, text: 'text' });
  });
});

test('a hint with a long command shows a block, and keeps one line in JSON', () => {
  const hint = new Block('run `a; b`', ['run this:', '  a', '  b']);
  const { text, json } = describeFailure(new WardenError('refused', 'no', { hint }));
  expect(text).toBe('no\nhint: run this:\n  a\n  b');
  expect(json).toMatchObject({ error: { hint: 'run `a; b`' } });
});

describe('in a terminal', () => {
  function linesOf(message: string, hint: string | Block): string[] {
    const output = { ...recordedOutput({ errWidth: 30 }), errTerminal: true };
    printFailure(describeFailure(new WardenError('refused', message, { hint })), output, false);
    return output.errLines.join('\n').split('\n');
  }

  test('a failure is wrapped between words, and a flag stays with its value', () => {
    expect(linesOf('the store does not respond in time', 'wait, or add the flag --store second')).toEqual([
      'error: the store does not',
      'respond in time',
      'hint: wait, or add the flag',
      '--store second',
    ]);
  });

  const command = 'etcd-warden copy --missing --to /srv/backups';
  test.each([
    [`first run \`${command}\`, then retry`, `\`${command}\`,`],
    [`to copy them: ${command}`, command],
    [command, `hint: ${command}`],
    [new Block('run it', ['run this:', '  for a in one two three; do echo $a; done']), '  for a in one two three; do echo $a; done'],
  ])('a command stays on one line: %s', (hint, line) => {
    expect(linesOf('no', hint)).toContain(line);
  });
});
