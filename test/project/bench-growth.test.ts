import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Cost, formatResults, isWithinLimits, type Result } from '../../bench/growth/report.ts';
import { isRequest, nameOf, ROWS, WITHOUT_ROW } from '../../bench/growth/rows.ts';
import { COMMANDS } from '../../src/cli/commands.ts';

const API_PAGE = readFileSync(join(import.meta.dirname, '../../docs/reference/api.md'), 'utf8');
const ENDPOINTS = [...API_PAGE.matchAll(/`((?:GET|POST) \/[^`?]*)`/g)].map(([, endpoint]) => endpoint!);
const SUBJECTS = new Set([...COMMANDS.map(({ name }) => name), ...ENDPOINTS]);
const MEASURED = new Set(ROWS.map((row) => (isRequest(row) ? row.call : row.call.split(' ')[0]!)));
const EXCUSED = new Set(Object.keys(WITHOUT_ROW));

test('every command and HTTP endpoint has a row in bench/growth/rows.ts, or a reason to lack one', () => {
  expect([...SUBJECTS].filter((each) => !MEASURED.has(each) && !EXCUSED.has(each))).toEqual([]);
});

test('rows and reasons name only commands and documented endpoints that exist', () => {
  expect([...MEASURED, ...EXCUSED].filter((each) => !SUBJECTS.has(each))).toEqual([]);
});

test('nothing has both a row and a reason to lack one', () => {
  expect([...MEASURED].filter((each) => EXCUSED.has(each))).toEqual([]);
});

test('each row has its own name', () => {
  expect(new Set(ROWS.map(nameOf)).size).toBe(ROWS.length);
});

function resultWith(name: string, tenfold: Partial<Cost>): Result {
  const usual = { cpuSeconds: 0.5, peakRssMiB: 100, requests: 10 };
  return { name, usual, tenfold: { ...usual, ...tenfold } };
}

test('ten times the input may take twelve times the CPU time and the requests, and no more', () => {
  const costs = [{ cpuSeconds: 6, requests: 120 }, { cpuSeconds: 6.1 }, { requests: 121 }];
  expect(costs.map((cost) => isWithinLimits(resultWith('list', cost)))).toEqual([true, false, false]);
});

test('a command that fails misses the goal', () => {
  expect(isWithinLimits({ name: 'list', failure: 'exited with SIGKILL' })).toBe(false);
});

test('the table starts with the failed rows, followed by the worst ratio', () => {
  const results = [resultWith('flat', {}), resultWith('quadratic', { cpuSeconds: 50 }), { name: 'crash', failure: 'exited with 1' }];
  const lines = formatResults(results).replaceAll(/ +/g, ' ').split('\n');
  expect(lines.slice(2)).toEqual([
    '| crash | FAILED | | | |',
    '| quadratic | 100.0 > 12 | 0.50 → 50.00 | 100 → 100 | 10 → 10 |',
    '| flat | 1.0 | 0.50 → 0.50 | 100 → 100 | 10 → 10 |',
  ]);
});
