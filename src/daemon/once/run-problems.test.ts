import { expect, test } from 'vitest';
import type { BackupResult } from '../../backup/backup.ts';
import { OtherClusterError } from '../../catalog/generations/refusal.ts';
import { type ErrorCode, WardenError } from '../../errors.ts';
import type { FindingCode } from '../../telemetry/findings/findings.ts';
import type { JobKind } from '../jobs/registry.ts';
import { type FailedPart, JobResults, type Part, type PartName } from './parts.ts';
import { problemsOfBackup, problemsOfSingleRun, type RunProblems } from './run-problems.ts';

const STORED = { outcome: 'complete', warnings: [] } as unknown as BackupResult;

function failed(part: PartName, code: ErrorCode, outcome: FailedPart['outcome'] = 'failed'): FailedPart {
  return { part, outcome, code, messages: [] };
}

async function problemsOf(
  parts: Part[],
  errors: Partial<Record<JobKind, ErrorCode>> = {},
  assessed: FindingCode[] = [],
): Promise<RunProblems> {
  const jobs = new JobResults();
  await jobs.collect('backup', Promise.resolve(STORED));
  for (const [kind, code] of Object.entries(errors)) await jobs.collect(kind as JobKind, Promise.reject(new WardenError(code, '')));
  return problemsOfSingleRun({ parts, jobs, assessed, ofDisks: [], isUnchecked: () => false });
}

test.each([
  [failed('backup', 'partial'), ['copies-missing']],
  [failed('backup', 'verification-failed'), []],
  [failed('backup', 'refused'), []],
  [failed('maintenance', 'maintenance-failed'), ['maintenance-failed']],
  [failed('maintenance', 'maintenance-failed', 'refused'), ['maintenance-refused']],
  [failed('verification', 'reverification-failed'), ['verification-failed']],
  [failed('copies', 'copies-missing'), ['copies-missing']],
  [failed('retention', 'retention-failed'), ['retention-failed']],
])('after a stored backup, %j is exported as %j', async (part, failures) => {
  expect(await problemsOf([part])).toMatchObject({ failures });
});

test('every failed part is exported, but one that found the lock taken keeps its earlier state', async () => {
  const parts = [failed('backup', 'unreachable'), failed('maintenance', 'maintenance-failed'), failed('copies', 'copies-missing')];
  const problems = await problemsOf(parts, { backup: 'unreachable', maintain: 'locked' });
  expect(problems.failures).toEqual(['backup-failed', 'copies-missing']);
  expect(['maintenance-refused', 'retention-failed'].map(problems.isUnchecked)).toEqual([true, false]);
});

test('a run without backups ends only the problems of its maintenance', async () => {
  const { isUnchecked } = await problemsOf([{ part: 'backup', outcome: 'off', messages: [] }]);
  const ofBackups = ['backup-failed', 'copies-missing', 'verification-failed', 'retention-failed', 'writes-left-behind', 'backups-lost'];
  expect([...ofBackups, 'maintenance-failed', 'member-disk-low'].filter(isUnchecked)).toEqual(ofBackups);
});

test('no finding turns a failed part or one probe of etcd into a page', async () => {
  const paging: FindingCode[] = ['verification-failed', 'store-missing', 'backups-unknown', 'no-quorum', 'cluster-unreachable'];
  const { findings } = await problemsOf([], {}, [...paging, 'generation-unaccepted', 'encryption-key-missing']);
  expect(findings).toEqual(['generation-unaccepted', 'encryption-key-missing']);
});

test('the backup command exports a refused cluster, a partial backup and a failed prune', () => {
  const refusal = new OtherClusterError('history', 'another cluster', '');
  expect(problemsOfBackup(refusal)).toMatchObject({ failures: ['backup-failed'], findings: ['generation-unaccepted'] });
  expect(problemsOfBackup({ result: { ...STORED, outcome: 'partial' }, maxAgeMs: 1 }).failures).toEqual(['copies-missing']);
  expect(problemsOfBackup({ result: STORED, prune: new Error('denied'), maxAgeMs: 1 }).failures).toEqual(['retention-failed']);
  expect(problemsOfBackup({ result: STORED, maxAgeMs: 1 })).toMatchObject({ failures: [], findings: [] });
});
