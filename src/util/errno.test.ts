import { globSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type ErrnoName, systemError } from '../../test/support/system-error.ts';
import { errnoMessageOf, errnoOf, isErrno, isSystemError } from './errno.ts';

const NAMES = Object.keys(constants.errno) as ErrnoName[];

test('each errno that the source names is recognized in the form in which Node reports it', () => {
  const cwd = join(import.meta.dirname, '..');
  const source = globSync('**/*.ts', { cwd })
    .filter((path) => !path.endsWith('.test.ts'))
    .map((path) => readFileSync(join(cwd, path), 'utf8'))
    .join('\n');
  const words = new Set(source.match(/\bE[A-Z]+(?=[':])/g));
  const named = NAMES.filter((name) => words.has(name));
  expect(named).toContain('EDQUOT');
  expect(named.filter((name) => !isErrno(systemError(name), name))).toEqual([]);
});

test.each(['EDQUOT', 'ESTALE', 'ENOLCK'] as const)('%s gets its name, which libuv lacks', (name) => {
  expect(errnoOf(systemError(name))).toBe(name);
  expect(errnoMessageOf(systemError(name, 'fsync'))).toMatch(new RegExp(`^${name}\\b.*, fsync$`));
});

test('the code UNKNOWN gives way to the name of the errno', () => {
  const error = Object.assign(new Error('UNKNOWN: unknown error, write'), { code: 'UNKNOWN', errno: -constants.errno.EDQUOT });
  expect(errnoMessageOf(error)).toBe('EDQUOT, write');
});

test('an errno without any name is still a system error, and shows its number', () => {
  const error = Object.assign(new Error('EUCLEAN'), { code: 'Unknown system error -117', errno: -117 });
  expect([errnoOf(error), isSystemError(error)]).toEqual(['errno 117', true]);
});

test.each([undefined, null, 'text', new Error('plain'), { code: 14 }, { code: 'ERR_INVALID_ARG_TYPE' }])(
  '%o is no system error',
  (thrown) => {
    expect(isSystemError(thrown)).toBe(false);
  },
);
