import { describe, expect, test } from 'vitest';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import { WardenError } from '../../errors.ts';
import { jsonText, printJsonList } from './json.ts';
import { type Column, printTable } from './table.ts';

async function* numbers(count: number): AsyncGenerator<number, void, undefined> {
  for (let number = 0; number < count; number += 1) yield number;
}

describe('a JSON document with a long list', () => {
  test.each([0, 1, 3])('is one document with %i elements', async (count) => {
    const output = recordedOutput();
    const code = await printJsonList(output, { a: { b: 1 } }, 'list', numbers(count), () => ({ count }));
    expect(code).toBe(0);
    expect(JSON.parse(output.printed.join(''))).toEqual({ a: { b: 1 }, list: Array.from({ length: count }, (_, i) => i), count });
  });

  test('remains valid after a failure, and contains the error', async () => {
    const output = recordedOutput();
    async function* broken(): AsyncGenerator<number, void, undefined> {
      yield 1;
      throw new WardenError('bolt-damaged', 'page 3');
    }
    const code = await printJsonList(output, { a: 1 }, 'list', broken(), () => ({}));
    expect(code).toBe(13);
    expect(JSON.parse(output.printed.join(''))).toEqual({ a: 1, list: [1], error: { code: 'bolt-damaged', message: 'page 3' } });
  });

  test('escapes terminal control characters', () => {
    const value = { a: '\u001b\u007f\u009b\u202e\u2028é' };
    expect(jsonText(value)).not.toMatch(/[\u007f-\u009f\u2028\u202e]/u);
    expect(JSON.parse(jsonText(value))).toEqual(value);
  });
});

describe('a long table', () => {
  const columns: readonly Column<number>[] = [
    { title: 'N', type: 'number', width: 4, value: (row: number) => row },
    { title: 'KEY', wrap: true, value: (row: number) => `key ${row}` },
  ];

  test('prints its header once, and aligns the columns', async () => {
    const output = recordedOutput();
    await printTable(columns, numbers(450), output);
    const lines = output.printed.join('').trimEnd().split('\n');
    expect(output.printed).toHaveLength(3);
    expect(lines).toHaveLength(451);
    expect(lines.filter((line) => line.includes('KEY'))).toHaveLength(1);
    expect(new Set(lines.slice(1).map((line) => line.indexOf('key')))).toEqual(new Set([6]));
  });

  test('prints nothing without rows, and lists in a narrow terminal', async () => {
    const empty = recordedOutput();
    await printTable(columns, numbers(0), empty);
    expect(empty.printed).toEqual([]);
    const narrow = recordedOutput({ width: 10 });
    await printTable(columns, numbers(201), narrow);
    expect(narrow.printed.join('').split('\n\n')).toHaveLength(201);
  });
});
