import { describe, expect, test } from 'vitest';
import { clusterStatus } from '../../../test/support/daemon-fakes.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { conditionsOf } from './conditions.ts';

const status = (part: Partial<ClusterStatus> = {}): ClusterStatus => clusterStatus(undefined, part);
const report = (...codes: string[]) => ({
  ready: false,
  clusters: {},
  reasons: codes.map((code) => ({ cluster: 'prod', code, message: code })),
});
const refused = (rule: string) => ({ ...status().maintenance, last: { refusals: [{ rule, message: 'm1 is down' }] } as never });

describe('a notification is sent', () => {
  test('if the daemon is not ready, but not if it is stopping', () => {
    expect(conditionsOf([status()], report('no-space', 'drill-overdue', 'stopping'))).toMatchObject([
      { cluster: 'prod', code: 'no-space', severity: 'critical' },
      { cluster: 'prod', code: 'drill-overdue', severity: 'warning' },
    ]);
  });

  test('about missing backups only after the stores were listed', () => {
    expect(conditionsOf([status({ inventory: undefined })], report('no-backup'))).toEqual([]);
    expect(conditionsOf([status()], report('no-backup'))).toHaveLength(1);
  });

  test('about incomplete discovery only after the first scan', () => {
    expect(conditionsOf([], report('watch-incomplete'), {}, { isFirstScanPending: true })).toEqual([]);
    expect(conditionsOf([], report('watch-incomplete'))).toMatchObject([{ code: 'watch-incomplete', transient: true }]);
  });

  test.each(['member-disk-low', 'member-disk-filling'] as const)('about %s without the long delay', (code) => {
    const [condition] = conditionsOf([status()], report(), { prod: [{ code, measured: 'the disk of m1' }] });
    expect(condition).toMatchObject({ code });
    expect(condition?.transient).toBeUndefined();
  });

  test('about failed backups, with a hint', () => {
    const lastError = { atMs: 0, code: 'unreachable', message: 'm1 does not respond', hint: 'start it' };
    expect(conditionsOf([status({ lastError, consecutiveFailures: 3 })], report())).toMatchObject([
      { code: 'backup-failed', text: 'the last 3 backup attempts failed: m1 does not respond; start it' },
    ]);
  });

  test('about refused maintenance, but not if nothing is due', () => {
    expect(conditionsOf([status({ maintenance: refused('member-down') })], report())).toMatchObject([
      { code: 'maintenance-refused', text: 'a safety rule blocks maintenance: m1 is down (member-down)', transient: true },
    ]);
    expect(conditionsOf([status({ maintenance: refused('not-needed') })], report())).toEqual([]);
    expect(conditionsOf([status({ maintenance: { ...refused('member-down'), enabled: false } })], report())).toEqual([]);
  });

  test('about a flood of live data at once, and about a cut without the long delay', () => {
    const findings = [
      { code: 'live-data-grows', measured: 'etcd rejects writes in 50s' },
      { code: 'history-cut', measured: 'it was cut' },
    ] as const;
    expect(conditionsOf([status()], report(), { prod: findings })).toEqual([
      { cluster: 'prod', code: 'live-data-grows', severity: 'warning', text: 'etcd rejects writes in 50s', urgent: true },
      { cluster: 'prod', code: 'history-cut', severity: 'warning', text: 'it was cut' },
    ]);
  });

  test('about problems that only a doctor run finds, if they persist', () => {
    const findings = [
      { code: 'certificate-expired', measured: 'm1: expired 2d ago' },
      { code: 'shared-device', measured: 'disk is on the disk of etcd' },
      // These are already reported by /readyz.
      { code: 'no-space', measured: 'the NOSPACE alarm is active' },
    ] as const;
    expect(conditionsOf([status()], report(), { prod: findings })).toEqual([
      { cluster: 'prod', code: 'certificate-expired', severity: 'critical', text: 'm1: expired 2d ago', transient: true },
      { cluster: 'prod', code: 'shared-device', severity: 'warning', text: 'disk is on the disk of etcd', transient: true },
    ]);
  });
});
