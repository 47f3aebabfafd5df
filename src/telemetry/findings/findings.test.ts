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

test('the /readyz reasons in docs/api.md are the findings that make the daemon unready', () => {
  const api = readFileSync(new URL('../../../docs/api.md', import.meta.url), 'utf8');
  const [line = ''] = /^Reasons: .*$/m.exec(api) ?? [];
  const unready = Object.entries(FINDINGS).flatMap(([code, text]) => (text.unready === true ? [code] : []));
  const listed = new Set([...line.matchAll(/`([^`]+)`/g)].map(([, code]) => code));
  expect(listed).toEqual(new Set(unready));
});
