import { expect, test } from 'vitest';
import type { Fault } from '../../doctor/assessment/assess.ts';
import type { Finding } from '../../doctor/types.ts';
import { render } from '../output/text.ts';
import { findingsJson, findingsText } from './findings-text.ts';

const DOWN: Finding = { code: 'member-down', subject: 'm2', measured: 'm2 does not respond: connection refused' };
const MIXED: Finding = { code: 'mixed-versions', measured: 'm1: etcd 3.5.9; m3: etcd 3.6.1' };
const OLD: Finding = { code: 'too-old', measured: 'the newest verified backup is 9h old, the limit is 3h' };

const text = (findings: readonly Finding[], ...faults: Fault[]): string => render(findingsText(findings, faults), Infinity);

test('the last line lists the problems that cause exit code 1, and other problems are warnings', () => {
  const unhealthy: Fault = { codes: ['member-down', 'foreign-member'], otherwise: 'unhealthy members: m2' };
  expect(text([DOWN, MIXED, OLD], unhealthy, { codes: ['too-old'], otherwise: 'too old' }).split('\n')).toEqual([
    'warning: members run different etcd versions: m1: etcd 3.5.9; m3: etcd 3.6.1',
    'exit code 1: a member is down (m2); the newest backup is too old',
  ]);
  expect(text([], unhealthy)).toBe('exit code 1: unhealthy members: m2');
  expect(text([])).toBe('');
});

test('findings that the notes already cover are not repeated', () => {
  expect(text([{ code: 'store-unreachable', subject: 's3', measured: 'store s3 cannot be listed: refused' }])).toBe('');
});

test('in JSON, the most severe finding comes first', () => {
  expect(findingsJson([MIXED, OLD])).toEqual([
    { code: 'too-old', verdict: 'bad', subject: null, measured: OLD.measured },
    { code: 'mixed-versions', verdict: 'warn', subject: null, measured: MIXED.measured },
  ]);
});
