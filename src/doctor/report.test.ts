import { expect, test } from 'vitest';
import { failsStrictly, reportOf } from './report.ts';

test('quota warnings are a warning of their check, but do not fail a strict run', () => {
  const cut = { code: 'history-cut', measured: 'it was cut' } as const;
  const report = reportOf('quota', { measured: '', findings: [cut] });
  expect([report.verdict, failsStrictly(report)]).toEqual(['warn', false]);
  expect(failsStrictly(reportOf('quota', { measured: '', findings: [cut, { code: 'quota-soon', measured: '' }] }))).toBe(true);
  expect(failsStrictly(reportOf('quota', { measured: '', findings: [cut], gaps: ['the quota of m1'] }))).toBe(true);
});
