import { expect, test } from 'vitest';
import { FINDING_TOPICS, FINDINGS, findingTextOf } from './findings.ts';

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

test('a finding about two clusters is notified at once, as its alert fires at once', () => {
  const urgent = Object.values(FINDINGS).filter((finding) => finding.urgent === true);
  expect(new Set(urgent.map(({ behavior }) => behavior.notify))).toEqual(new Set(['at-once']));
});

test('the text of a finding can be spread into output without its behavior', () => {
  expect(findingTextOf({ code: 'too-old' })).not.toHaveProperty('behavior');
  expect(findingTextOf({ code: 'no-quorum', isUnreached: true })).not.toHaveProperty('behavior');
});
