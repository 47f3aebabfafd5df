import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { quote } from '../../util/quote.ts';
import { withBlocks, withLines } from '../../../test/support/command-forms.ts';
import { command, ssh } from './step.ts';

const sh = (script: string): string => execFileSync('sh', ['-c', script], { encoding: 'utf8' });

describe('shell quoting', () => {
  const args = [
    'plain',
    'with blank',
    "it's",
    '$HOME',
    '~root',
    '`id`',
    'a=b',
    '=x',
    '*',
    '#',
    '!',
    '{m}',
    '-n',
    '"',
    '\\',
    'ü',
    'line\nbreak',
  ];

  test('passes any argument to the command unchanged', () => {
    expect(sh(command('printf', '%s|', ...args))).toBe(args.map((arg) => `${arg}|`).join(''));
  });

  test('keeps a command on one line, whatever its arguments contain', () => {
    const text = command('printf', '%s|', 'm3\nrm -r /srv', '\u001b[2J', 'a\\n\tb');
    expect(text).toMatch(/^[\x20-\x7e]+$/);
    expect(sh(text)).toBe('m3\nrm -r /srv|\u001b[2J|a\\n\tb|');
  });

  test('keeps the line breaks at the end of an argument, without which a prefix would match more keys', () => {
    expect(execFileSync('bash', ['-c', command('printf', '%s|', '/a\n\n', '\n')], { encoding: 'utf8' })).toBe('/a\n\n|\n|');
  });

  test('quotes a script for another host for both the local and the remote shell', () => {
    const fakeSsh = 'ssh() { shift; sh -c "$*"; }; ';
    const remote = ssh('host', command('printf', '%s|', ...args));
    for (const form of [withLines(remote), withBlocks(remote)]) expect(sh(fakeSsh + form)).toBe(args.map((arg) => `${arg}|`).join(''));
  });

  test('keeps paths, URLs and lists of them readable', () => {
    expect(quote('m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380')).toBe('m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380');
    expect(quote('')).toBe("''");
  });
});
