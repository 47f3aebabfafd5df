import { describe, expect, test } from 'vitest';
import { clusterStatus, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import type { DrillSummary } from '../../verify/drill-summary.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { DrillStatus } from '../cluster/drill-schedule.ts';
import { readiness, statusText } from './readiness.ts';
import type { MaintenanceStatus } from '../cluster/maintenance-schedule.ts';
import type { ClusterSignals } from '../cluster/observer.ts';
import { ConnectionError } from '../../etcd/error-causes.ts';
import { reportWithoutDetails } from '../../http/page/without-details.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const HOUR = 3_600_000;
const FINE = { nowMs: NOW, sinceTickMs: 1000, stopping: false };

const status = (ageMs: number | undefined, part: Partial<ClusterStatus> = {}): ClusterStatus =>
  clusterStatus(ageMs === undefined ? undefined : NOW - ageMs, part);

const codes = (...given: Parameters<typeof readiness>): string[] => readiness(...given).reasons.map(({ code }) => code);

test('reaching no member keeps the code no-quorum, but no text claims a lost quorum', () => {
  const failedProbe = { endpoints: ['http://127.0.0.1:2379'], error: new ConnectionError('refused', 'connection refused') };
  const report = readiness([status(HOUR, { failedProbe })], FINE);
  const expected = [{ code: 'no-quorum', message: expect.stringMatching(/^cannot reach etcd from here/) as string }];
  expect(report.reasons).toMatchObject(expected);
  expect(reportWithoutDetails(report).reasons).toMatchObject(expected);
});

test('a store whose directory is missing makes the daemon not ready immediately, but an unreachable store does not', () => {
  const store = (code: string) => ({
    store: 'disk',
    newestVerifiedMs: NOW,
    missing: 0,
    error: { code, message: 'it is gone', hint: 'mount it' },
  });
  const reasons = (code: string): unknown =>
    readiness([status(HOUR, { inventory: inventoryResult(NOW, { stores: [store(code)] }) })], FINE).reasons;
  expect(reasons('store-missing')).toEqual([{ cluster: 'prod', code: 'store-missing', message: 'store disk: it is gone; mount it' }]);
  expect(reasons('store-unavailable')).toEqual([]);
});

test('until the stores are listed, the daemon does not claim that there is no backup', () => {
  const reasons = (part: Partial<ClusterStatus>): unknown => readiness([status(undefined, part)], FINE).reasons;
  expect(reasons({ inventory: undefined })).toMatchObject([{ code: 'no-backup', message: expect.stringContaining('not known yet') }]);
  expect(reasons({})).toMatchObject([{ code: 'no-backup', message: 'there is no complete backup' }]);
});

test('a store that cannot be listed makes the backups unknown, not absent', () => {
  const error = { code: 'store-denied', message: 'access was denied' };
  const reasons = (part: Partial<ClusterStatus>): unknown => readiness([status(undefined, part)], FINE).reasons;
  const unknown = [{ code: 'backups-unknown', message: expect.stringContaining('cannot be listed: access was denied') }];
  const stores = [{ store: 'bucket', newestVerifiedMs: undefined, missing: 0, error }];
  expect(reasons({ inventory: inventoryResult(undefined, { stores }) })).toMatchObject(unknown);
  expect(reasons({ inventory: undefined, listingError: error })).toMatchObject(unknown);
});

describe('readiness and drills', () => {
  const DAY = 24 * HOUR;
  const nothing = { store: 'disk', firstMs: NOW - 20 * DAY, last: undefined, sound: undefined, failed: undefined };
  const drills = (part: Partial<DrillSummary>, enabled = true): DrillStatus => ({
    enabled,
    maxAgeMs: 15 * DAY,
    nextMs: undefined,
    running: undefined,
    stores: [{ ...nothing, ...part }],
  });
  const reasons = (status_: DrillStatus): unknown => readiness([{ ...status(HOUR), drills: status_ }], FINE).reasons;

  test('a failed drill counts until a drill succeeds, even without a schedule', () => {
    const failed = { atMs: NOW - DAY, id: 'b1', outcome: 'failed', reason: 'HashKV is 7' } as const;
    const message = 'a restore from disk would not reproduce the data of b1: HashKV is 7';
    expect(reasons(drills({ failed }))).toEqual([{ cluster: 'prod', code: 'drill-failed', message }]);
    expect(reasons(drills({ failed }, false))).toHaveLength(1);
    expect(reasons(drills({ failed, sound: { atMs: NOW, outcome: 'ok' } }))).toEqual([]);
    expect(JSON.stringify(reasons(drills({ failed: { atMs: NOW, outcome: 'failed' } })))).toContain(
      'the data of its newest backup: no reason was recorded',
    );
  });

  test('an overdue drill counts only with a schedule, and the reason explains why the last drill could not run', () => {
    const last = { atMs: NOW - DAY, outcome: 'inconclusive', reason: 'no identity' } as const;
    expect(reasons(drills({ last }))).toEqual([
      {
        cluster: 'prod',
        code: 'drill-overdue',
        message: 'store disk: no drill has succeeded yet, the limit is 15d; the last drill could not run: no identity',
      },
    ]);
    const sound = { atMs: NOW - 16 * DAY, outcome: 'ok' } as const;
    expect(JSON.stringify(reasons(drills({ last: { atMs: NOW, outcome: 'inconclusive' }, sound })))).toContain(
      'the last successful drill is 16d old, the limit is 15d; the last drill could not run: no reason was recorded',
    );
    expect(reasons(drills({ last }, false))).toEqual([]);
    expect(reasons(drills({ sound: { atMs: NOW - DAY, outcome: 'ok' } }))).toEqual([]);
  });
});

describe('readiness', () => {
  test('a recent backup is enough, on a standby too', () => {
    expect(codes([status(HOUR), status(2 * HOUR, { leadership: { role: 'standby', leader: 'x' } })], FINE)).toEqual([]);
  });

  test('a backup may be exactly as old as the limit', () => {
    expect(codes([status(3 * HOUR)], FINE)).toEqual([]);
    expect(codes([status(3 * HOUR + 1)], FINE)).toEqual(['too-old']);
  });

  test('the reason names the cluster', () => {
    const report = readiness([status(HOUR), status(undefined, { cluster: 'new' })], FINE);
    expect(report.ready).toBe(false);
    expect(report.reasons).toEqual([{ cluster: 'new', code: 'no-backup', message: 'there is no complete backup' }]);
  });

  test('partial backups do not count, and the reason names the store that lacks copies', () => {
    const partial = status(9 * HOUR, {
      newest: { id: 'y', timeMs: NOW - HOUR, revision: '1', plainBytes: 1, storedBytes: 1, suspect: undefined },
      inventory: inventoryResult(NOW, { stores: [{ store: 's3', newestVerifiedMs: undefined, missing: 8 }] }),
    });
    expect(readiness([partial], FINE).reasons[0]?.message).toBe(
      'the newest complete backup is 9h old, the limit is 3h (newer ones are partial: s3 lacks copies)',
    );
  });

  test('without any known backup, the reason names the store that cannot be listed', () => {
    const unlisted = status(undefined, {
      inventory: inventoryResult(undefined, {
        stores: [{ store: 's3', newestVerifiedMs: undefined, missing: 0, error: { code: 'store-unavailable', message: 'refused' } }],
      }),
    });
    expect(readiness([unlisted], FINE).reasons[0]?.message).toContain('store s3 cannot be listed: refused');
  });

  test('a stuck scheduler, an unset clock and a shutdown each have their own reason', () => {
    expect(codes([status(HOUR)], { ...FINE, sinceTickMs: 91_000 })).toEqual(['scheduler-stuck']);
    expect(codes([status(HOUR)], { ...FINE, stopping: true })).toEqual(['stopping']);
    expect(codes([], { ...FINE, nowMs: 5 })).toEqual(['clock-not-set']);
  });

  test('a damaged newest backup is a reason', () => {
    const survey = inventoryResult(NOW - 1000);
    const failed = [{ id: 'x', store: 's3', reason: 'page 7 of bucket key: it lies below itself' }];
    const report = readiness([status(1000, { inventory: { ...survey, verification: { ...survey.verification, failed } } })], FINE);
    expect(report).toMatchObject({ ready: false, reasons: [{ code: 'verification-failed', message: expect.stringContaining('page 7') }] });
  });

  test('a suspect newest backup is a reason', () => {
    const newest = { id: 'x', timeMs: NOW, revision: '1', plainBytes: 1, storedBytes: 1, suspect: 'it differs from m1' };
    const { reasons } = readiness([status(0, { newest, newestComplete: newest })], FINE);
    expect(reasons).toMatchObject([{ code: 'newest-suspect', message: expect.stringContaining('it differs from m1') as string }]);
  });

  test('a backup dated in the future is a reason', () => {
    expect(codes([status(-HOUR)], FINE)).toEqual(['future-backup']);
    expect(codes([status(-1000)], FINE)).toEqual([]);
  });

  const maintenance = (part: Partial<MaintenanceStatus> = {}, signals: Partial<ClusterSignals> = {}): MaintenanceStatus => ({
    enabled: true,
    signals: { noSpace: false, corrupt: false, crossed: [], reachable: ['1'], noQuorum: false, ...signals },
    running: undefined,
    nextMs: undefined,
    last: undefined,
    error: undefined,
    ...part,
  });
  const lastRefusal = (noSpace: boolean): NonNullable<MaintenanceStatus['last']> => ({
    outcome: 'refused',
    actions: [],
    refusals: [{ rule: 'member-down', member: 'm3', message: 'm3 does not respond' }],
    last: {},
    failure: undefined,
    next: undefined,
    noSpace,
    againMs: undefined,
    atMs: NOW,
    cause: 'no-space',
  });

  test('CORRUPT and a lost quorum are reasons, but crossed thresholds are not', () => {
    expect(codes([{ ...status(HOUR), maintenance: maintenance({}, { corrupt: true }) }], FINE)).toEqual(['corrupt-alarm']);
    expect(codes([{ ...status(HOUR), maintenance: maintenance({}, { crossed: ['near-quota m1'] }) }], FINE)).toEqual([]);
    expect(codes([{ ...status(HOUR), maintenance: maintenance({ signals: undefined }) }], FINE)).toEqual([]);
    expect(codes([{ ...status(HOUR), maintenance: maintenance({}, { noQuorum: true }) }], FINE)).toEqual(['no-quorum']);
  });

  test.each<[string, MaintenanceStatus, string]>([
    ['before the first recovery attempt', maintenance({}, { noSpace: true }), 'the NOSPACE alarm is active: etcd accepts no writes'],
    [
      'with the rule that prevents recovery',
      maintenance({ last: lastRefusal(true) }, { noSpace: true }),
      '; not recovered yet: m3 does not respond',
    ],
    ['without the rule of an older round', maintenance({ last: lastRefusal(false) }, { noSpace: true }), 'accepts no writes'],
    [
      'with the error of the last attempt',
      maintenance({ error: { atMs: NOW, code: 'locked', message: 'another process holds the lock', hint: undefined } }, { noSpace: true }),
      '; not recovered yet: another process holds the lock',
    ],
    ['with a hint that maintenance is disabled', maintenance({ enabled: false }, { noSpace: true }), '; maintenance is disabled'],
  ])('NOSPACE is a reason, %s', (_, is, end) => {
    const { reasons } = readiness([{ ...status(HOUR), maintenance: is }], FINE);
    expect(reasons.map(({ code }) => code)).toEqual(['no-space']);
    expect(reasons[0]!.message.endsWith(end)).toBe(true);
  });

  test('systemctl shows which member is being defragmented, but not steps that do not affect members', () => {
    const line = (step: string, subject?: string): string => {
      const running = { sinceMs: NOW, cause: 'threshold', step, subject };
      const clusters = [{ ...status(12 * 60_000), maintenance: maintenance({ running }) }];
      return statusText(clusters, readiness(clusters, FINE), NOW);
    };
    expect(line('defrag', 'm2')).toBe('protected; prod: newest 12 min old, defragmenting m2');
    expect(line('move-leader', 'm3')).toBe('protected; prod: newest 12 min old, transferring leadership to m3');
    expect(line('compact')).toBe('protected; prod: newest 12 min old, compacting');
    expect(line('look')).toBe('protected; prod: newest 12 min old');
  });

  test('systemctl shows that the daemon is starting until the stores are listed', () => {
    const clusters = [{ ...status(undefined), inventory: undefined }];
    expect(statusText(clusters, readiness(clusters, FINE), NOW)).toBe('starting; prod: listing its backups');
  });

  test('systemctl shows all clusters in one line', () => {
    const clusters = [status(12 * 60_000), status(undefined, { cluster: 'test', leadership: { role: 'standby', leader: 'x' } })];
    expect(statusText(clusters, readiness(clusters, FINE), NOW)).toBe(
      'NOT READY (no-backup); prod: newest 12 min old; test: no backup, standby',
    );
  });
});
