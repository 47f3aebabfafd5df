import { describe, expect, test } from 'vitest';
import { type Column, renderTable } from './table.ts';
import { printable } from './text.ts';

interface Row {
  readonly name: string;
  readonly size: string;
  readonly why?: string;
}
const columns: readonly Column<Row>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'SIZE', type: 'number', value: (row) => row.size },
];
const spareColumns: readonly Column<Row>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'SIZE', type: 'number', spare: 2, value: (row) => row.size },
  { title: 'AGAIN', spare: 1, value: (row) => row.size },
  { title: 'WHY', wrap: true, value: (row) => row.why ?? '' },
];

describe('tables', () => {
  test('a table may have more rows than a call has arguments', () => {
    const rows = Array.from({ length: 140_000 }, () => ({ name: 'a', size: '1' }));
    expect(renderTable(columns.slice(0, 1), rows, 80).split('\n')).toHaveLength(140_001);
  });

  test('columns are as wide as their widest cell, and numbers are right-aligned', () => {
    const rows = [
      { name: 'a', size: '1 KiB' },
      { name: 'longer', size: '20 MiB' },
    ];
    expect(renderTable(columns, rows, Infinity)).toBe(['NAME      SIZE', 'a        1 KiB', 'longer  20 MiB'].join('\n'));
  });

  test('a Chinese character takes two columns, and a combining mark none', () => {
    const rows = [
      { name: '升级', size: '1 B' },
      { name: 'cafe\u0301', size: '20 B' },
    ];
    expect(renderTable(columns, rows, Infinity)).toBe(['NAME  SIZE', '升级   1 B', 'cafe\u0301  20 B'].join('\n'));
    const wrapped = renderTable(spareColumns, [{ name: 'a', size: '', why: '升'.repeat(20) }], 30);
    expect(wrapped).toBe(['NAME  WHY', `a     ${'升'.repeat(12)}`, `      ${'升'.repeat(8)}`].join('\n'));
  });

  test('a column without values is omitted', () => {
    expect(renderTable(spareColumns, [{ name: 'a', size: '' }], 80)).toBe('NAME\na');
  });

  test('unknown values are dashes, and numbers get units', () => {
    const typed: readonly Column<number | undefined>[] = [
      { title: 'BYTES', type: 'bytes', value: (row) => row },
      { title: 'TIME', type: 'duration', value: (row) => row },
      { title: 'COUNT', type: 'number', value: (row) => row },
    ];
    expect(renderTable(typed, [2048, undefined], 80)).toBe(
      ['   BYTES  TIME  COUNT', '2.00 KiB  2.0s   2048', '       -     -      -'].join('\n'),
    );
  });

  test('the last column is wrapped if the table is too wide', () => {
    const why = 'one two three four five six seven eight';
    expect(renderTable(spareColumns, [{ name: 'abc', size: '1 B', why }], 46)).toBe(
      ['NAME  SIZE  AGAIN  WHY', 'abc    1 B  1 B    one two three four five six', '                   seven eight'].join('\n'),
    );
  });

  test('spare columns are dropped with a note if wrapping is not enough', () => {
    const text = renderTable(spareColumns, [{ name: 'a name of twenty-four ch', size: '1 B', why: 'x'.repeat(30) }], 60);
    expect(text.split('\n')).toEqual([
      'NAME                      AGAIN  WHY',
      `a name of twenty-four ch  1 B    ${'x'.repeat(27)}`,
      `                                 xxx`,
      '(hidden columns: SIZE; use --json or a wider terminal)',
    ]);
  });

  test('in 40 columns, each row becomes a list', () => {
    const text = renderTable(columns, [{ name: 'a very long name that certainly does not fit into forty columns', size: '1' }], 40);
    expect(text.split('\n').every((line) => line.length <= 40)).toBe(true);
    expect(text.replaceAll(/\s+/g, ' ')).toContain('a very long name that certainly does not fit into forty columns');
    expect(text).toMatch(/^NAME {2}a very/);
  });

  test('lists include the spare columns', () => {
    const text = renderTable(spareColumns, [{ name: 'n'.repeat(50), size: '7 B', why: 'because' }], 40);
    expect(text).toMatch(/SIZE {3}7 B/);
    expect(text).toMatch(/AGAIN {2}7 B/);
  });

  test('long words are broken', () => {
    const text = renderTable(columns, [{ name: 'x'.repeat(70), size: '1' }], 40);
    expect(text.match(/x/g)).toHaveLength(70);
  });

  test('surrogate pairs are not split', () => {
    const text = renderTable(columns, [{ name: '😀'.repeat(50), size: '1' }], 40);
    expect([...text.replaceAll(/[^😀]/gu, '')]).toHaveLength(50);
  });

  test('control characters are replaced', () => {
    expect(printable('a\u001b[31mb\nc')).toBe('a\\x1b[31mb\\x0ac');
    expect(renderTable(columns, [{ name: 'a\u001b[2J', size: '' }], Infinity)).not.toContain('\u001b');
  });
});
