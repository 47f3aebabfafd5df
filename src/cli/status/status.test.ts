import { describe, expect, test } from 'vitest';
import { defragOf, memberState, NOW_MS, planOf, observationOf } from '../../../test/support/maintenance/plans.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import type { ClusterState } from '../../maintenance/planner/types.ts';
import { render } from '../output/text.ts';
import { type ClusterReport, clusterText as clusterPieces, type MemberReport, unhealthyMembers, withMaintenance } from './cluster.ts';
import { maintenanceJson, maintenanceText as maintenancePieces } from './maintenance.ts';

const clusterText = (report: ClusterReport, maintenance: MaintenanceReport | Error, width = Infinity): string =>
  render(
    clusterPieces(
      { ...report, members: report.members.map((one) => withMaintenance(one, maintenance)) },
      maintenance,
      'prod',
      NOW_MS,
      true,
    ),
    width,
  );
const maintenanceText = (maintenance: MaintenanceReport | Error, quotaForecast?: QuotaForecast, width = Infinity): string =>
  render(maintenancePieces(maintenance, quotaForecast, NOW_MS, true), width);

const HOUR = 3_600_000;

function member(name: string, fields: Partial<MemberReport> = {}): MemberReport {
  return {
    endpoint: `http://10.0.0.${name.slice(1)}:2379`,
    name,
    id: `${name.slice(1)}a`,
    role: name === 'm1' ? 'leader' : 'follower',
    version: '3.6.16',
    dbSize: 943_718_400,
    dbSizeInUse: 314_572_800,
    quota: 2_147_483_648,
    revision: 5000n,
    raftTerm: 5n,
    raftLag: 0n,
    readLatencyMs: 2.4,
    alarms: [],
    error: undefined,
    ...fields,
  };
}

function report(
  members: readonly MemberReport[] = [member('m1'), member('m2'), member('m3')],
  notes: readonly string[] = [],
): ClusterReport {
  const alarms = members.flatMap(({ id, alarms: types }) => types.map((type) => ({ type, memberId: id ?? '0' })));
  return { clusterId: 'abcd', quorum: true, leaderChanges: null, members, alarms, notes };
}

function maintenance(fields: Partial<MaintenanceReport> = {}, state: Partial<ClusterState> = {}): MaintenanceReport {
  return {
    observation: observationOf(['m1', 'm2', 'm3'], state),
    plan: planOf([]),
    enabled: true,
    samples: { clusterId: 'abcd', marks: [], sizes: [] },
    ...fields,
  };
}

const past = {
  compaction: { atMs: NOW_MS - 2 * HOUR, revision: 4000n },
  defrags: { '2a': { atMs: NOW_MS - 5 * HOUR, tookMs: 1500, beforeBytes: 900, afterBytes: 300, inUseBytes: 300 } },
  disarmedMs: undefined,
  failure: { atMs: NOW_MS - HOUR, count: 2, rule: 'member-slow', reason: 'm3 did not come back' },
};

describe('members', () => {
  test('shows sizes and quotas, and the source of the quotas', () => {
    expect(clusterText(report(), maintenance({}, { past })).split('\n')).toEqual([
      'cluster prod (abcd): has quorum, leader m1, term 5, etcd 3.6.16',
      'MEMBER  ENDPOINT              ROLE         SIZE   IN USE     FREE     QUOTA  USED  REVISION  LAG  READ  DEFRAG  ALARMS',
      'm1      http://10.0.0.1:2379  leader    900 MiB  300 MiB  600 MiB  2.00 GiB   44%      5000    0   2ms       -  -',
      'm2      http://10.0.0.2:2379  follower  900 MiB  300 MiB  600 MiB  2.00 GiB   44%      5000    0   2ms  5h ago  -',
      'm3      http://10.0.0.3:2379  follower  900 MiB  300 MiB  600 MiB  2.00 GiB   44%      5000    0   2ms       -  -',
      'quota: reported by the members',
    ]);
  });

  test.each([100, 120])('keeps the most important columns at a width of %i', (width) => {
    const lines = clusterText(report(), maintenance({}, { past }), width).split('\n');
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(width);
    for (const title of ['ROLE', 'SIZE', 'QUOTA', 'USED', 'READ', 'ALARMS']) expect(lines[1]).toContain(title);
  });

  test('reports the number of recent leader changes', () => {
    const changed = (lastDay: number): string => clusterText({ ...report(), leaderChanges: { lastHour: 0, lastDay } }, maintenance());
    expect(changed(3)).toContain('has quorum, leader m1, 3 leader changes in the last day, term 5');
    // The daemon may have started an hour ago.
    expect(changed(0)).toContain('has quorum, leader m1, term 5');
  });

  test('wraps every line to a width of 40', () => {
    const lines = [
      clusterText(report([member('m1', { alarms: ['CORRUPT'] }), member('m2')], ['a note that says a good deal']), maintenance(), 40),
      maintenanceText(maintenance({ plan: planOf([defragOf('m2')]) }, { past }), undefined, 40),
    ].flatMap((text) => text.split('\n'));
    expect(lines.filter((line) => line.length > 40)).toEqual([]);
  });

  test('lists the members for each quota source', () => {
    const observation = observationOf(['m1', 'm2', 'm3', 'm4']);
    const sources = ['metrics', 'configured', 'default', 'status'] as const;
    const members = observation.state.members.map((one, index) => ({
      ...one,
      quota: { bytes: index === 1 ? undefined : 1024 ** 3, source: sources[index]! },
    }));
    const text = clusterText(
      report(['m1', 'm2', 'm3', 'm4'].map((name) => member(name, { quota: undefined }))),
      maintenance({ observation: { ...observation, state: { ...observation.state, members } } }),
    );
    expect(text).toContain(
      "quota of m1: from the members' metrics\nquota of m2: from the configuration, because the members do not report it\n",
    );
    expect(text).toContain(
      "quota of m3: etcd's default, because the members do not report it (set maintenance.quota)\nquota of m4: reported by the members",
    );
    expect(text).toMatch(/^m2 .* none +-/m);
  });

  test('without quorum, does not report responding members as unhealthy', () => {
    const alone = {
      ...report([member('m1', { error: 'request timed out' }), member('m2', { role: 'stray', error: 'foreign' })]),
      quorum: false,
    };
    expect(clusterText(alone, new Error('x'))).not.toContain('request timed out');
    expect(clusterText(alone, new Error('x'))).toContain('foreign');
    expect(unhealthyMembers(alone)).toEqual(['m2']);
  });

  test('works without a maintenance plan, and adds a column if the terms differ', () => {
    const members = [
      member('m1', { raftTerm: 6n, version: '3.5.35' }),
      member('m2', { error: 'read failed' }),
      { endpoint: 'http://10.0.0.3:2379', name: 'm3', role: 'unreachable' as const, alarms: [], error: 'connection refused' },
    ];
    const text = clusterText(report(members, ['m3: connection refused']), new Error('x'));
    expect(text).toMatch(/ VERSION .* TERM /);
    expect(text).toMatch(/^m1 .* 2\.00 GiB +44% /m);
    expect(text).toMatch(/^m3 +http:\S+ +unreachable +- +- +- +- +- +- /m);
    expect(text).toContain('m2 (http://10.0.0.2:2379): read failed\nquota: reported by the members\nnote: m3: connection refused');
    expect(text.match(/connection refused/g)).toHaveLength(1);
  });
});

describe('maintenance', () => {
  const lines = (...given: Parameters<typeof maintenance>): string[] => maintenanceText(maintenance(...given)).split('\n');

  test('reports that nothing is due', () => {
    expect(lines({}, { compactRevision: 0n })[0]).toBe('compacted: never');
    expect(lines()).toEqual([
      'compacted: to revision 100 of 5000',
      'maintenance: nothing is due',
      'forecast: unknown, because there are too few measurements',
    ]);
  });

  test('shows the next steps and the skipped steps', () => {
    const plan = planOf([defragOf('m2'), defragOf('m3')], {
      refusals: [{ rule: 'cooldown', member: 'm1', message: 'defragmented 2 h ago', hint: 'wait' }],
    });
    expect(lines({ plan }, { past, kubernetes: true, compactRevision: undefined })).toEqual([
      'compacted: unknown; last compacted by etcd-warden 2h ago, to revision 4000; Kubernetes compacts this cluster',
      'maintenance: defrag m2, then defrag m3 (m2 blocked for about 1.6s)',
      'not now: m1: defragmented 2 h ago',
      'hint: wait',
      'the last round failed 1h ago (member-slow): m3 did not come back',
      'forecast: unknown, because there are too few measurements',
    ]);
    expect(lines({ plan, enabled: false })[1]).toBe(
      'maintenance: defrag m2, then defrag m3 (m2 blocked for about 1.6s); run it manually, because maintenance.enabled is off',
    );
  });

  test('marks a predicted pause that is only a rough estimate', () => {
    const observation = observationOf(['m1', 'm2', 'm3']);
    const members = observation.state.members.map((one) => memberState(one.name, { rate: { bytesPerSecond: 200e6, learned: false } }));
    expect(lines({ plan: planOf([defragOf('m2')]), observation: { ...observation, state: { ...observation.state, members } } })[1]).toBe(
      'maintenance: defrag m2 (m2 blocked for about 1.6s, a rough estimate)',
    );
  });

  test('explains why nothing runs now, and when the next attempt is', () => {
    const plan = planOf([], {
      complete: false,
      refusals: [{ rule: 'freeze-too-long', member: 'm1', message: 'it would be blocked for 40 s' }],
      againMs: NOW_MS + 2 * HOUR,
    });
    expect(lines({ plan }).slice(1, 4)).toEqual([
      'maintenance: due, but NOT POSSIBLE',
      'not now (freeze-too-long): m1: it would be blocked for 40 s',
      'next attempt: in 2h',
    ]);
  });

  test("names the rule that keeps etcd's fragmentation alert firing", () => {
    const refusals = [{ rule: 'cooldown', message: 'm1 was defragmented 1h ago' }] as const;
    const fragmented = [{ member: 'm1', refusals }, ...['m2', 'm3'].map((member) => ({ member, refusals: [] }))];
    expect(lines({ fragmented }).slice(-3, -1)).toEqual([
      'alert etcdDatabaseHighFragmentationRatio for m1: keeps firing, because of rule cooldown: m1 was defragmented 1h ago',
      'alert etcdDatabaseHighFragmentationRatio for m2, m3: the next round clears it',
    ]);
    expect(lines({ fragmented, enabled: false }).at(-2)).toContain('m2, m3: keeps firing, because of maintenance.enabled: false');
  });

  test('without quorum, does not claim that maintenance is due', () => {
    const refusals = [{ rule: 'no-quorum', member: undefined, message: 'there is no leader' }] as const;
    expect(lines({ plan: planOf([], { complete: false, refusals }) }).slice(1, 3)).toEqual([
      'maintenance: waiting until the cluster is healthy',
      'not now (no-quorum): there is no leader',
    ]);
  });

  test('shows the forecast and its source', () => {
    const forecast = (fields: object): string =>
      maintenanceText(maintenance(), { member: 'm1', bytesPerDay: 104_857_600, reachedMs: NOW_MS + 288 * HOUR, from: 'samples', ...fields })
        .split('\n')
        .at(-1)!;
    expect(forecast({})).toBe('forecast: m1 will reach its quota in 12d (growth 100 MiB per day)');
    expect(forecast({ from: 'backups' })).toBe('forecast: m1 will reach its quota in 12d (growth 100 MiB per day, based on backup sizes)');
    expect(forecast({ reachedMs: undefined, bytesPerDay: -1_048_576 })).toBe(
      'forecast: the quota will not be reached (growth -1.00 MiB per day)',
    );
  });

  test('reports a failed probe in one line', () => {
    expect(maintenanceText(new Error('no leader')).split('\n')).toEqual([
      'maintenance: unknown, because the cluster probe failed: no leader',
    ]);
    expect(maintenanceJson(new Error('no leader'), undefined)).toEqual({ error: 'no leader' });
  });

  test('in JSON, times are in RFC 3339 format', () => {
    expect(
      maintenanceJson(maintenance({ plan: planOf([defragOf('m2')]) }, { past }), {
        member: 'm1',
        bytesPerDay: 5,
        reachedMs: NOW_MS,
        from: 'samples',
      }),
    ).toMatchObject({
      next: { action: 'defrag', members: ['m2'] },
      compactRevision: 100n,
      compaction: { time: '2026-11-22T10:00:00.000Z', revision: 4000n },
      failure: { time: '2026-11-22T11:00:00.000Z', count: 2, rule: 'member-slow', reason: 'm3 did not come back' },
      forecast: { quotaReached: '2026-11-22T12:00:00.000Z' },
    });
    expect(withMaintenance(member('m2', { quota: undefined }), maintenance({}, { past }))).toMatchObject({
      quota: 2_147_483_648,
      quotaSource: 'status',
      used: 943_718_400 / 2_147_483_648,
      lastDefrag: { time: '2026-11-22T07:00:00.000Z', tookMs: 1500, beforeBytes: 900, afterBytes: 300 },
    });
  });
});
