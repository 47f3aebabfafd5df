import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { FINDING_TOPICS, FINDINGS } from './findings.ts';

test('each finding belongs to one topic', () => {
  const codes = Object.values(FINDING_TOPICS).flatMap((findings) => Object.keys(findings));
  expect(codes.toSorted()).toEqual(Object.keys(FINDINGS).toSorted());
});

test('titles are short and have no final period, and reasons and remedies are sentences', () => {
  for (const [code, { title, why, act }] of Object.entries(FINDINGS)) {
    expect(title.length, code).toBeLessThan(75);
    expect(title, code).not.toMatch(/\.$/);
    for (const text of [why, act]) expect(text, code).toMatch(/^(?:[A-Z]|etcd).*\.$/);
  }
});

test('the /readyz reasons in docs/health.md are the findings that make the daemon unready', () => {
  const page = readFileSync(new URL('../../../docs/health.md', import.meta.url), 'utf8');
  const [table = ''] = /^\| reason \|[^]*?\n\n/m.exec(page) ?? [];
  const firstColumn = table.match(/^\|[^|]+/gm)?.join('') ?? '';
  const unready = Object.entries(FINDINGS).flatMap(([code, text]) => (text.unready === true ? [code] : []));
  const listed = new Set([...firstColumn.matchAll(/`([^`]+)`/g)].map(([, code]) => code));
  expect(listed).toEqual(new Set(unready));
});
