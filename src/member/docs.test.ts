import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MEMBER_RULES } from './rules.ts';

test('docs/guides/members.md and docs/guides/replace.md explain every rule', () => {
  const pages = ['members', 'replace'].map((name) => readFileSync(new URL(`../../docs/guides/${name}.md`, import.meta.url), 'utf8'));
  const text = pages.join('\n');
  const explained = [...text.matchAll(/^\| (`[^|]+) \|/gm)].flatMap(([, cell]) =>
    [...cell!.matchAll(/`([a-z-]+)`/g)].map(([, rule]) => rule!),
  );
  expect(MEMBER_RULES.filter((rule) => !explained.includes(rule))).toEqual([]);
});
