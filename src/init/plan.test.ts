import { expect, test } from 'vitest';
import type { Flags } from '../config/load/given-values.ts';
import { loadConfig } from '../config/load/load.ts';
import { describeCompaction } from './plan.ts';

function textOf(flags: Flags): string {
  const { clusters } = loadConfig({ flags: { to: '/srv/backups', ...flags }, env: {} }).config;
  return describeCompaction(clusters['default']!).join(' ');
}

test('init says how much history the service keeps, and when', () => {
  expect(textOf({})).toContain('the last 1h (maintenance.keep), unless etcd or Kubernetes already compacts');
  expect(textOf({ keepHistory: '5000', compaction: 'on' })).toContain('the last 5000 revisions (maintenance.keep).');
});

test('init names the setting that also stops the compaction under NOSPACE', () => {
  expect(textOf({})).toContain('can remove all history. To keep it, set maintenance.compaction to off');
});

test.each([{ compaction: 'off' }, { maintenance: false }])('with %j, it announces no compaction', (flags) => {
  expect(textOf(flags)).toBe('');
});
