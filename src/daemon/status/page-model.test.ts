import { describe, expect, test } from 'vitest';
import { clusterStatus, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { seeded } from '../../../test/support/random.ts';
import type { BackupResult } from '../../backup/backup.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { reportOf, worst } from '../../doctor/report.ts';
import { startOfDay } from '../../runs/day.ts';
import type { DoctorRun, Verdict } from '../../doctor/types.ts';
import { summarize } from '../../http/page/summary.ts';
import { renderPage } from '../../http/page/page.ts';
import { withoutDetails } from '../../http/page/without-details.ts';
import { type Gap, timesOf } from '../../runs/gaps.ts';
import { DAY_MS, HOUR_MS } from '../../util/units.ts';
import { type StoredBackups, withBackup, withInventory } from '../cluster/post-backup/stored-backups.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { JobView } from '../jobs/queue.ts';
import { pageModel, type PageParts } from './page-model.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const TODAY = startOfDay(NOW);
const doctorRun: DoctorRun = {
  cluster: 'prod',
  atMs: NOW - 60_000,
  checks: [
    { check: 'certificates', verdict: 'bad', measured: 'read 3', findings: [{ code: 'certificate-expired', measured: 'of m1' }], gaps: [] },
  ],
  memory: { learned: {} },
};

const model = (clusters: readonly ClusterStatus[], part: Partial<PageParts> = {}) =>
  pageModel({ version: '1', nowMs: NOW, findings: [], clusters, jobs: [], ...part });

function job(part: Partial<JobView>): JobView {
  const times = { queuedAtMs: NOW, startedAtMs: NOW, endedAtMs: undefined };
  return { id: 'x', kind: 'backup', cluster: 'prod', state: 'running', ...times, progress: undefined, outcome: undefined, ...part };
}

function gapOf(fromMs: number, toMs: number): Gap {
  return { ...timesOf({ fromMs, toMs }), ongoing: false, causes: [], maxAgeMs: 3 * HOUR_MS, failedRuns: 0, missedSlots: 1 };
}

describe('the status page model', () => {
  test('has the findings of the daemon and of the doctor, the worst verdict, and the time of the doctor run', () => {
    const status = clusterStatus(NOW - DAY_MS, { doctorRun });
    const [cluster] = model([status]).clusters;
    expect(cluster).toMatchObject({ name: 'prod', configured: true, verdict: 'bad', doctorRunMs: NOW - 60_000 });
    expect(cluster!.findings.map(({ code }) => code)).toEqual(['too-old', 'certificate-expired']);
    expect(model([clusterStatus(NOW)]).clusters[0]).toMatchObject({ verdict: 'ok', findings: [], doctorRunMs: undefined });
    expect(model([clusterStatus(NOW, { inventory: undefined })]).clusters[0]).toMatchObject({ verdict: 'unknown', stores: [] });
  });

  test('of random clusters has a summary that is never better than a cluster, nor a cluster than its details', () => {
    const storeOf = (part: object) => ({
      inventory: inventoryResult(NOW, { stores: [{ store: 'local', newestVerifiedMs: NOW, missing: 0, ...part }] }),
    });
    const unchecked = {
      ...doctorRun,
      checks: [{ ...doctorRun.checks[0]!, verdict: 'unknown' as const, findings: [], gaps: ['unreadable'] }],
    };
    const flaws: [Partial<ClusterStatus>, Verdict][] = [
      [{}, 'ok'],
      [{ doctorRun }, 'bad'],
      [{ unaccepted: { lineage: 'L', clusterId: '1' } }, 'bad'],
      [{ lastShortfall: { id: 'z', reasons: ['not signed'] } }, 'warn'],
      [{ lastShortfall: { id: 'z', reasons: ['only v2 keys'], lacksData: true } }, 'bad'],
      [{ doctorRun: unchecked }, 'unknown'],
      [{ inventory: undefined, newest: undefined, newestComplete: undefined }, 'unknown'],
      [storeOf({ missing: 3 }), 'warn'],
      [storeOf({ error: { code: 'store-slow', message: 'too slow' } }), 'unknown'],
      [storeOf({ error: { code: 'store-unavailable', message: 'refused' } }), 'warn'],
      [{ inventory: inventoryResult(NOW, { backups: { complete: 1, partial: 0, damaged: 1 } }) }, 'warn'],
    ];
    for (let seed = 0; seed < 200; seed += 1) {
      const random = seeded(seed);
      const chosen = Array.from({ length: 1 + random.below(3) }, () => flaws[random.below(flaws.length)]!);
      const page = model(chosen.map(([part], index) => clusterStatus(NOW, { ...part, cluster: `c${index}` })));
      const verdicts = page.clusters.map(({ verdict }) => verdict);
      expect(verdicts, `seed ${seed}`).toEqual(chosen.map(([, least], index) => worst([least, verdicts[index]!])));
      expect(summarize(page).verdict, `seed ${seed}`).toBe(worst(verdicts));
    }
  });

  test('of a standby expects its own directory to lack the backups of the active daemon', () => {
    const inventory = inventoryResult(NOW, { directories: ['local'], stores: [{ store: 'local', newestVerifiedMs: NOW, missing: 3 }] });
    expect(summarize(model([clusterStatus(NOW, { inventory, leadership: { role: 'standby', leader: 'cp2' } })])).verdict).toBe('ok');
    expect(summarize(model([clusterStatus(NOW, { inventory })]))).toMatchObject({
      verdict: 'warn',
      headline: 'Not every store has the backups of prod',
    });
  });

  test.each([
    ['started', true],
    ['offline', false],
  ] as const)('has a drill in its headline only if that has started etcd: %s', (level, isCounted) => {
    const drill = { atMs: NOW, outcome: 'ok', level } as const;
    const drills = { ...clusterStatus(NOW).drills, stores: [{ store: 'local', firstMs: 0, last: drill, sound: drill, failed: undefined }] };
    const page = JSON.stringify(renderPage(model([clusterStatus(NOW, { drills })])));
    expect([page.includes('Last restore drill'), page.includes('no etcd was started')]).toEqual([isCounted, !isCounted]);
  });

  test('changes with the result of a backup, before the stores are listed again', () => {
    const stores = ['nas', 'offsite'].map((store) => ({ store, newestVerifiedMs: NOW - HOUR_MS, backups: 1, missing: 0 }));
    const inventory = inventoryResult(NOW - HOUR_MS, { stores });
    const backup = { ...inventory.newest!, id: 'z', timeMs: NOW };
    const error = { code: 'store-unavailable', message: 'refused' };
    const result = {
      outcome: 'partial',
      stores: [
        { store: 'nas', outcome: 'stored' },
        { store: 'offsite', outcome: 'failed', error },
      ],
    } as unknown as BackupResult;
    const before = clusterStatus(NOW - HOUR_MS, { inventory });
    const after = withBackup(before, result, backup);
    const pageOf = (stored: StoredBackups) => model([{ ...before, ...stored }]);

    for (const stored of [after, withInventory(after, inventory, true)]) {
      const page = pageOf(stored);
      expect(summarize(page)).toMatchObject({
        verdict: 'warn',
        headline: 'Store offsite is missing backups',
        detail: 'Store nas still gets backups.',
      });
      expect(page.clusters[0]).toMatchObject({
        backups: { partial: 1 },
        stores: [
          { backups: 2, newestMs: NOW },
          { backups: 1, missing: 1, uploadError: 'refused' },
        ],
      });
    }
    // The next inventory has the last word.
    expect(summarize(pageOf(withInventory(after, inventory, false))).verdict).toBe('ok');
  });

  test('does not ask for a backup, or leave a gap open, once a complete backup has ended an outage', () => {
    const oldMs = NOW - DAY_MS;
    const stores = [{ store: 'nas', newestVerifiedMs: oldMs, missing: 0, rejections: { listedSinceMs: oldMs } }];
    const gaps = { recent: [{ ...gapOf(oldMs, NOW - HOUR_MS), ongoing: true }], days: [], isComplete: true };
    const before = clusterStatus(oldMs, { inventory: inventoryResult(oldMs, { stores, gaps }) });
    const result = { outcome: 'complete', stores: [{ store: 'nas', outcome: 'stored' }] } as unknown as BackupResult;
    const [cluster] = model([{ ...before, ...withBackup(before, result, { ...before.newest!, id: 'z', timeMs: NOW }) }]).clusters;
    expect(cluster).toMatchObject({ findings: [], backups: { gaps: { recent: [gapOf(oldMs, NOW)] } } });
  });

  test('names the store that is away, also once the newest complete backup is too old, but not as a total loss', () => {
    const error = { code: 'store-missing', message: 'not mounted' };
    const withNas = (newestVerifiedMs: number, cluster: string): ClusterStatus => {
      const stores = [
        { store: 'nas', newestVerifiedMs, missing: 0 },
        { store: 'offsite', newestVerifiedMs: undefined, missing: 0, error },
      ];
      return clusterStatus(NOW - DAY_MS, { cluster, inventory: inventoryResult(NOW - DAY_MS, { stores }) });
    };
    const page = model(['a', 'b', 'c'].map((cluster) => withNas(NOW, cluster)));
    for (const shown of [page, withoutDetails(page)])
      expect(summarize(shown)).toMatchObject({
        verdict: 'bad',
        headline: 'Store offsite is unavailable',
        detail: 'Store nas still gets backups.',
      });
    expect(summarize(model([withNas(NOW - DAY_MS, 'a')])).headline).toBe('a is not protected');
    const lastError = { atMs: NOW, code: 'unreachable', message: 'refused', hint: undefined } as const;
    expect(summarize(model([{ ...withNas(NOW, 'a'), lastError }])).headline).toBe('a is not protected');
  });

  test('gives no duration while the tracked state is the opposite one, and none that spans a lapse', () => {
    const protectionSince = { inOrder: true, sinceMs: NOW - 9 * DAY_MS };
    const sinceMsOf = (newestMs: number, gaps?: BackupInventory['gaps']) =>
      model([clusterStatus(newestMs, { protectionSince, inventory: inventoryResult(newestMs, gaps && { gaps }) })]).clusters[0]!.sinceMs;
    expect(sinceMsOf(NOW)).toBe(protectionSince.sinceMs);
    expect(sinceMsOf(NOW - DAY_MS)).toBeUndefined();
    expect(sinceMsOf(NOW, { recent: [gapOf(NOW - DAY_MS, NOW - HOUR_MS)], days: [], isComplete: true })).toBe(NOW - HOUR_MS);
  });

  test('marks today for a gap that was still open at the last inventory of yesterday', () => {
    const gaps = { recent: [{ ...gapOf(TODAY - 5 * HOUR_MS, TODAY - 1), ongoing: true }], days: [TODAY - DAY_MS], isComplete: true };
    const { days } = model([clusterStatus(NOW, { inventory: inventoryResult(NOW, { gaps }) })]).clusters[0]!.backups;
    expect(days.slice(-3).map(({ hasGap }) => hasGap)).toEqual([undefined, true, true]);
  });

  test('names the checks without a result, and when they run again', () => {
    const unchecked = (['leadership', 'quota'] as const).map((check) =>
      reportOf(check, { measured: '', findings: [], gaps: ['no quorum'] }),
    );
    const page = model([clusterStatus(NOW, { doctorRun: { ...doctorRun, checks: unchecked }, nextDoctorRunMs: NOW + 240_000 })]);
    for (const shown of [page, withoutDetails(page)])
      expect(summarize(shown).detail).toBe('prod: No result from the leadership and quota checks. They run again in 4 min.');
  });

  test('has 90 days, including drills whose records were removed', () => {
    const days = [{ startMs: TODAY - DAY_MS, backups: 24, faulty: 1, proved: 20, drill: undefined }];
    const drill = { atMs: TODAY - 2 * DAY_MS + 5, outcome: 'ok' as const };
    const drills = { ...clusterStatus(NOW).drills, stores: [{ store: 'local', firstMs: 0, last: drill, sound: drill, failed: undefined }] };
    const { backups } = model([
      clusterStatus(NOW, { inventory: inventoryResult(NOW, { days, daysKnownSinceMs: TODAY - DAY_MS, oldestMs: 7 }), drills }),
    ]).clusters[0]!;
    expect(backups).toMatchObject({ oldestMs: 7, drilledMs: drill.atMs, newestMs: NOW });
    expect(backups.days).toHaveLength(90);
    expect(backups.days[0]!.startMs).toBe(TODAY - 89 * DAY_MS);
    expect(backups.days.slice(-3)).toEqual([
      { startMs: TODAY - 2 * DAY_MS, backups: 0, faulty: 0, proved: 0, isUnknown: true, drill: 'ok' },
      days[0],
      { startMs: TODAY, backups: 0, faulty: 0, proved: 0, drill: undefined },
    ]);
  });

  test('shows which encryption keys of the API server the newest backup needs', () => {
    const keys = [{ resource: 'secrets', provider: 'aescbc', key: 'key1', values: 240, tried: 240, old: true as const }];
    const newest = { ...inventoryResult(NOW).newest!, kubernetes: { keys } };
    const { backups } = model([clusterStatus(NOW, { newest })]).clusters[0]!;
    expect(backups.needs).toEqual(['240 secrets still need the aescbc key key1: do not remove it']);
  });

  test('has the members, and the quota of the one that is nearest to it', () => {
    const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n, { is: 'down' })], { leader: 1n });
    const quotas = [4_000_000, 2_000_000];
    const members = view.members.slice(0, 2).map(({ status }, index) => ({
      status: status!,
      quota: { bytes: quotas[index], source: 'status' as const },
    }));
    const observation = { view, members, alarms: [], crossings: [] };
    const leaderChanges = { hour: 1, day: 3, newest: undefined };
    const { etcd } = model([clusterStatus(NOW, { observation, leaderChanges })]).clusters[0]!;
    expect(etcd).toMatchObject({ quota: { usedBytes: 1_000_000, bytes: 2_000_000 }, leaderChanges: 3 });
    expect(etcd!.members.map(({ name, role, error }) => [name, role, error])).toEqual([
      ['m1', 'leader', undefined],
      ['m2', 'follower', undefined],
      ['m3', 'unreachable', 'm3 is down'],
    ]);
  });

  test('marks a quota that is only assumed', () => {
    const view = clusterViewOf([memberView(1n)], { leader: 1n });
    const members = [{ status: view.members[0]!.status!, quota: { bytes: 2 * 1024 ** 3, source: 'default' as const } }];
    const { etcd } = model([clusterStatus(NOW, { observation: { view, members, alarms: [], crossings: [] } })]).clusters[0]!;
    expect(etcd?.quota?.isAssumed).toBe(true);
  });

  test('is not red before the stores were listed', () => {
    const starting = clusterStatus(undefined, { inventory: undefined });
    expect(model([starting]).clusters[0]).toMatchObject({ listing: true, verdict: 'unknown', findings: [] });
    expect(summarize(model([starting]))).toMatchObject({ verdict: 'unknown', headline: 'Listing backups' });
    expect(summarize(model([clusterStatus(undefined)]))).toMatchObject({ verdict: 'bad', headline: 'prod is not protected' });
  });

  test('shows the point-in-time recovery window instead of the recorder job, which never finishes', () => {
    const point = (time: string) => ({ time, revision: '7', lineage: 'a' });
    const gaps = [{ after: point('2026-11-21T10:00:00Z'), before: point('2026-11-22T09:00:00Z'), reason: 'compacted' as const }];
    const window = { first: point('2026-11-20T10:00:00Z'), last: point('2026-11-22T11:59:00Z'), gaps };
    const recorded = model([clusterStatus(NOW, { inventory: inventoryResult(NOW, { window }) })], { jobs: [job({ kind: 'record' })] })
      .clusters[0]!;
    expect(recorded.running).toEqual([]);
    expect(recorded.backups.recoveryWindow).toEqual({
      sinceMs: Date.parse('2026-11-22T09:00:00Z'),
      untilMs: Date.parse('2026-11-22T11:59:00Z'),
    });
    expect(renderPage(model([clusterStatus(NOW, { inventory: inventoryResult(NOW, { window }) })])).replaceAll(/<[^>]+>/g, '')).toContain(
      'Point-in-time recoveryfrom 2026-11-22 09:00 UTC',
    );
  });

  test('names the limits of the recovery window', () => {
    const point = { time: '2026-11-22T09:00:00Z', revision: '7', lineage: 'a' };
    const limits = [{ reason: 'store' as const, store: 'offsite', from: point.time, until: null, message: 'offsite lacks it' }];
    const inventory = inventoryResult(NOW, { window: { first: point, last: point, gaps: [], limits } });
    expect(renderPage(model([clusterStatus(NOW, { inventory })]))).toContain('but offsite lacks it');
  });

  test('sorts the members by name', () => {
    const view = clusterViewOf([memberView(10n), memberView(2n), memberView(1n, { is: 'down' })]);
    const members = view.members.slice(0, 2).map(({ status }) => ({ status: status!, quota: { bytes: 1, source: 'status' as const } }));
    const { etcd } = model([clusterStatus(NOW, { observation: { view, members, alarms: [], crossings: [] } })]).clusters[0]!;
    expect(etcd!.members.map(({ name }) => name)).toEqual(['m1', 'm2', 'm10']);
  });

  test('has running jobs and queued backups with their progress, but not the light jobs that run constantly', () => {
    const progress = { step: 'stream', message: 'receiving', bytes: 25, totalBytes: 100 };
    const queued = job({
      state: 'queued',
      startedAtMs: undefined,
      progress: { step: 'queue', message: 'queued behind the backup of other' },
    });
    const jobs = [
      job({ progress }),
      job({ kind: 'survey' }),
      queued,
      job({ kind: 'verify', state: 'queued' }),
      job({ cluster: 'other' }),
      job({ kind: 'join' }),
    ];
    expect(model([clusterStatus(NOW)], { jobs }).clusters[0]!.running).toEqual([
      { title: 'backup', sinceMs: NOW, message: 'receiving', progress: 0.25 },
      { title: 'a backup waits for other jobs' },
      { title: 'merge of small change log segments', sinceMs: NOW },
    ]);
  });

  test('has clusters that are known only from their backups, with an age limit only while they are watched', () => {
    const found = { isDiscovered: true, leadership: undefined, maxAgeMs: Infinity } as const;
    const watched = { isDiscovered: true, leadership: { role: 'watcher' } } as const;
    const old = NOW - 300 * DAY_MS;
    const clusters = [
      clusterStatus(old, { ...found, cluster: 'former' }),
      clusterStatus(undefined, { ...found, cluster: 'lost' }),
      clusterStatus(old, { ...watched, cluster: 'silent' }),
    ];
    expect(model(clusters).clusters).toMatchObject([
      { name: 'former', configured: false, verdict: 'ok', findings: [], etcd: undefined, backups: { maxAgeMs: undefined } },
      { name: 'lost', verdict: 'bad', findings: [{ code: 'no-backup' }] },
      {
        name: 'silent',
        configured: false,
        watched: true,
        findings: [
          { code: 'too-old', steps: [{ where: 'the host that takes the backups' }, { commands: ['etcd-warden dismiss silent'] }] },
        ],
      },
    ]);
  });
});
