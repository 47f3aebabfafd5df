import { expect, test } from 'vitest';
import type { Fault } from '../../doctor/assessment/assess.ts';
import { problemsOf } from '../../doctor/problems.ts';
import type { Finding } from '../../doctor/types.ts';
import { findingsJson, statusProblemsOf } from './problems.ts';

const DOWN: Finding = { code: 'member-down', subject: 'm2', measured: 'm2 does not respond: connection refused' };
const MIXED: Finding = { code: 'mixed-versions', measured: 'm1: etcd 3.5.9; m3: etcd 3.6.1' };
const OLD: Finding = { code: 'too-old', measured: 'the newest verified backup is 9h old, the limit is 3h' };

const UNHEALTHY: Fault = { codes: ['member-down', 'foreign-member'], otherwise: 'unhealthy members: m2', followsOutage: true };

function shown(findings: readonly Finding[], ...faults: Fault[]): string[] {
  const { problems, otherFailures } = statusProblemsOf(problemsOf(findings), faults);
  return [...otherFailures, ...problems.map(({ headline, isFailure }) => (isFailure ? headline : `warning: ${headline}`))];
}

test('only the reasons for exit code 1 are problems, and all others are warnings', () => {
  expect(shown([DOWN, MIXED, OLD], UNHEALTHY, { codes: ['too-old'], otherwise: 'too old' })).toEqual([
    'a member is down (m2)',
    'the newest backup is too old',
    'warning: members run different etcd versions',
  ]);
});

test('a reason that no finding explains is shown, unless it follows from an outage', () => {
  expect(shown([], UNHEALTHY)).toEqual(['unhealthy members: m2']);
  const outage: Finding = { code: 'no-quorum', measured: '1 of 3 voters responds' };
  expect(shown([outage], UNHEALTHY, { codes: ['no-quorum'], otherwise: '' })).toEqual(['the cluster has no quorum']);
});

test('in JSON, the most severe finding comes first', () => {
  expect(findingsJson([MIXED, OLD])).toEqual([
    { code: 'too-old', verdict: 'bad', subject: null, measured: OLD.measured },
    { code: 'mixed-versions', verdict: 'warn', subject: null, measured: MIXED.measured },
  ]);
});
