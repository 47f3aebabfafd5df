import { expect, test } from 'vitest';
import { parseYaml } from './settings.ts';

test('only the first document counts, and a repeated key overrides the earlier one', async () => {
  expect(await parseYaml('name: a\nname: b\n---\nname: c\n')).toEqual({ name: 'b' });
});

test('a file beyond the limits for YAML counts as unknown', async () => {
  const nested = (levels: number): string => `name: ${'['.repeat(levels)}${']'.repeat(levels)}`;
  expect(await parseYaml(nested(100))).toBeDefined();
  expect(await parseYaml(nested(300))).toBeUndefined();
});
