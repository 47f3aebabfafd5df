import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { yamlComment, yamlOf } from './yaml.ts';

describe('YAML for kubectl', () => {
  test.each([
    'no',
    'Y',
    'off',
    'null',
    '~',
    '',
    '1e3',
    '0o7',
    '0644',
    '0x1F',
    '0b11',
    '1_000',
    '190:20:30',
    '2001-12-14',
    '.5',
    '.inf',
    '-1',
  ])('quotes %j so that it stays a string', (text) => expect(yamlOf({ a: text, [text]: 1 })).toContain(`a: ${JSON.stringify(text)}\n`));

  test.each(['10.0.0.1', '1.25-alpine', '100m', '128Mi', 'nginx:1.25', '::1', 'a'])('writes %j without quotes', (text) =>
    expect(yamlOf({ a: text })).toBe(`a: ${text}\n`),
  );

  test('keeps all digits of large numbers', () => expect(yamlOf({ a: 9223372036854775807n, b: 1 })).toBe('a: 9223372036854775807\nb: 1\n'));

  test('sorts keys as kubectl does', () =>
    expect(yamlOf({ b: 1, a10: 1, a2: 1, 'a-b': 1, ab: 1, A: 1 })).toBe('A: 1\na-b: 1\na2: 1\na10: 1\nab: 1\nb: 1\n'));

  test('escapes characters that could control a terminal, and keeps line endings', () => {
    const text = 'a\u001b[2J\u202e\u{e0041}';
    const yaml = yamlOf({ a: text, b: 'x\r\ny\n' });
    expect(yaml).toBe('a: "a\\e[2J\\u202e\\U000e0041"\nb: "x\\r\\ny\\n"\n');
    expect(parse(yaml)).toEqual({ a: text, b: 'x\r\ny\n' });
  });

  test('reads back as the same value', () => {
    const text = fc.string({ unit: fc.constantFrom(...Array.from('0123456789 eExo:._-+#\'"\\\n\t,[]{}&*!|>%@`~yn=?Z')) });
    fc.assert(
      fc.property(fc.dictionary(text, fc.oneof(text, fc.array(text), fc.dictionary(text, text))), (value) => {
        for (const version of ['1.1', '1.2'] as const) expect(parse(yamlOf(value), { version, merge: false })).toEqual({ ...value });
      }),
      { seed: 5, numRuns: 300 },
    );
  });

  test('a comment stays one line', () => expect(yamlComment('a\nkind: Secret')).toBe('# a\\nkind: Secret'));
});
