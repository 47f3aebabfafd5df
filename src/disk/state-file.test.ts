import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { integer, record } from '../format/json-readers.ts';
import { type StateFile, stateFile } from './state-file.ts';

const readContent = record<{ schema: number; count: number }>({ schema: integer, count: integer });

let directory: string;
let path: string;
let file: StateFile<number>;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'state-file-'));
  path = join(directory, 'counts', 'prod.json');
  file = stateFile(path, {
    empty: -1,
    synced: false,
    maxLength: 100,
    encode: (count) => ({ schema: 1, count }),
    decode(value) {
      const { schema, count } = readContent(value, '');
      return schema === 1 ? count : undefined;
    },
    mismatchOf: (value) => (value === 'foreign' ? 'belongs to another host' : undefined),
  });
});
afterEach(() => rmSync(directory, { recursive: true }));

test('a state is one line of JSON that only its owner can read', async () => {
  await file.write(0);
  expect(readFileSync(path, 'utf8')).toBe('{"schema":1,"count":0}\n');
  expect([dirname(path), path].map((each) => statSync(each).mode & 0o777)).toEqual([0o700, 0o600]);
  expect(await file.read()).toEqual({ state: 0, problem: undefined });
});

test('a removed file is empty without a problem, and can be removed again', async () => {
  await file.write(3);
  await file.remove();
  await file.remove();
  expect(existsSync(path)).toBe(false);
  expect(await file.read()).toEqual({ state: -1, problem: undefined });
});

test.each([
  ['is truncated', '{"schema":1,', 'is damaged or from a different version'],
  ['lacks a field', '{"schema":1}', 'is damaged or from a different version'],
  ['has another schema', '{"schema":2,"count":3}', 'is damaged or from a different version'],
  ['is too long', '{"schema":1,"count":3}'.padEnd(101), 'is damaged or from a different version'],
  ['does not apply here', '"foreign"', 'belongs to another host'],
])('a file that %s is empty, with the reason', async (_, text, reason) => {
  mkdirSync(dirname(path));
  writeFileSync(path, text);
  expect(await file.read()).toEqual({ state: -1, problem: `${path} ${reason}` });
});

test('an error of the file system is a problem for a reader, and fails a writer', async () => {
  mkdirSync(path, { recursive: true });
  expect(await file.read()).toEqual({ state: -1, problem: expect.stringContaining(`${path} cannot be read: EISDIR`) });
  await expect(file.write(3)).rejects.toMatchObject({ code: 'EISDIR' });
});
