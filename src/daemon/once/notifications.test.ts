import { describe, expect, test } from 'vitest';
import { messageFor } from '../../notify/send.ts';
import type { SentNotice } from '../../notify/sent-notice.ts';
import type { Condition } from '../../notify/types.ts';
import { JobResults } from './parts.ts';
import { uncheckedByBackup, uncheckedByParts, withFailedParts } from './notifications.ts';
import { planNotices } from './plan-notices.ts';

const HOUR_MS = 3_600_000;
const problem: Condition = { cluster: 'main', code: 'backup-failed', severity: 'warning', text: 'the store is down' };
const facts = {
  cluster: 'main',
  receiver: 'slack',
  conditions: [problem],
  before: [],
  nowMs: HOUR_MS,
  repeatMs: 24 * HOUR_MS,
  ttlMs: 2 * HOUR_MS,
  firing: [],
  isUnchecked: () => false,
  host: { label: 'node n1', isStable: true },
  storeIds: ['4f0c2a9be1d7'],
  receiverId: '9d3e51c07a2b',
} as const;
const { after: before } = planNotices(facts);

describe('a problem that an earlier run has sent', () => {
  test('is repeated only after notify.repeat, with the time at which it began', () => {
    expect(planNotices({ ...facts, before, nowMs: 24 * HOUR_MS })).toEqual({ due: [], after: before });
    expect(planNotices({ ...facts, before, nowMs: 25 * HOUR_MS }).due).toEqual([{ ...problem, sinceMs: HOUR_MS, resolved: false }]);
  });

  test('is repeated at once if it has become critical, or if the clock of that run was ahead', () => {
    expect(planNotices({ ...facts, before, conditions: [{ ...problem, severity: 'critical' }] }).due).toHaveLength(1);
    expect(planNotices({ ...facts, before, nowMs: 0 }).due).toHaveLength(1);
  });

  test('is resolved once', () => {
    expect(planNotices({ ...facts, before, conditions: [] })).toMatchObject({ due: [{ code: problem.code, resolved: true }], after: [] });
  });

  test('does not end while a worse form lasts, except in Alertmanager, which gets that form first', () => {
    const [soon, full] = [
      { ...problem, code: 'quota-soon' },
      { ...problem, code: 'no-space' },
    ];
    const heard = (receiver: 'slack' | 'alertmanager'): string[][] => {
      let record: readonly SentNotice[] = [];
      return [[soon], [full], []].map((conditions) => {
        const { due, after } = planNotices({ ...facts, receiver, conditions, before: record });
        record = after;
        return due.map(({ code, resolved }) => (resolved ? `resolved ${code}` : code));
      });
    };
    expect(heard('slack')).toEqual([['quota-soon'], ['no-space'], ['resolved no-space', 'resolved quota-soon']]);
    expect(heard('alertmanager')).toEqual([['quota-soon'], ['no-space', 'resolved quota-soon'], ['resolved no-space']]);
  });

  test('is not resolved by a run that could not check it', () => {
    const blind: Condition = { ...problem, code: 'cluster-unreachable' };
    const { due, after } = planNotices({ ...facts, before, conditions: [blind], isUnchecked: () => true });
    expect(due).toMatchObject([{ code: blind.code, resolved: false }]);
    expect(after).toContainEqual(before[0]);
  });

  test('is not resolved by a Job on another node, until the next Job on its own node is overdue', () => {
    const { after } = planNotices({ ...facts, conditions: [{ ...problem, host: 'node n2' }] });
    const elsewhere = { ...facts, before: after, conditions: [] };
    expect(planNotices({ ...elsewhere, nowMs: 2 * HOUR_MS })).toEqual({ due: [], after });
    expect(planNotices({ ...elsewhere, nowMs: 4 * HOUR_MS }).due).toMatchObject([
      { resolved: true, text: expect.stringContaining('node n2 has not been checked again') },
    ]);
  });

  test('keeps firing in Alertmanager until the next run', () => {
    const notices = planNotices({ ...facts, before, receiver: 'alertmanager' }).due.map((notice) => ({ ...notice, ttlMs: 2 * HOUR_MS }));
    const { body } = messageFor('alertmanager', notices, { url: 'http://alertmanager:9093', secret: undefined, nowMs: HOUR_MS });
    expect(body).toMatchObject([{ endsAt: '1970-01-01T03:00:00.000Z' }]);
  });
});

test('a failed part is notified unless a finding already reports it', () => {
  const conditions = withFailedParts(
    'main',
    [problem],
    [
      { part: 'backup', outcome: 'failed', code: 'store-unavailable', messages: ['again'] },
      { part: 'retention', outcome: 'failed', code: 'retention-failed', messages: ['access denied'] },
    ],
  );
  expect(conditions).toEqual([problem, { cluster: 'main', code: 'retention-failed', severity: 'warning', text: 'access denied' }]);
});

test('a part that did not get to its work has not checked its problems', () => {
  const failure = { outcome: 'failed', code: 'unreachable', messages: [] } as const;
  const parts = [
    { part: 'backup', ...failure },
    { part: 'maintenance', ...failure },
    { part: 'verification', outcome: 'nothing', messages: [] },
  ] as const;
  const codes = ['quota-soon', 'maintenance-refused', 'retention-failed', 'verification-failed'];
  const problems = [...codes, 'copies-missing'].map((code) => ({ ...problem, code }));
  expect(problems.filter(uncheckedByParts(parts, new JobResults())).map(({ code }) => code)).toEqual(codes);
  expect(problems.filter(uncheckedByParts([], new JobResults()))).toEqual([]);
});

describe('a run that skips a check routinely', () => {
  const alertmanager = { ...facts, receiver: 'alertmanager', conditions: [] } as const;
  const plainBackupAt = (nowMs: number) => ({ nowMs, isUnchecked: uncheckedByBackup({ prune: false, hasPruned: false, nowMs }) });

  test('resends retention-failed for a week, and resolves it once nobody uses --prune any more', () => {
    let { after } = planNotices({ ...alertmanager, conditions: [{ ...problem, code: 'retention-failed' }] });
    const resolved = [1, 4, 7, 9].map((day) => {
      const plan = planNotices({ ...alertmanager, ...plainBackupAt(day * 24 * HOUR_MS), before: after });
      after = plan.after;
      return plan.due[0]?.resolved;
    });
    expect(resolved).toEqual([false, false, false, true]);
  });

  test('does not extend an alert that these runs have not recorded', () => {
    const firing = ['retention-failed', 'verification-failed'].map((code) => ({ ...problem, code, sinceMs: 0, resolved: false }));
    const isUnchecked = uncheckedByParts([{ part: 'verification', outcome: 'nothing', messages: [] }], new JobResults());
    expect(planNotices({ ...alertmanager, ...plainBackupAt(HOUR_MS), firing }).due).toEqual([]);
    expect(planNotices({ ...alertmanager, isUnchecked, firing }).due).toEqual([]);
  });
});
