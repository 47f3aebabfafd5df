import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../test/support/backups/manifests.ts';
import { HOURLY, idAt, sampleRun } from '../../test/support/backups/runs.ts';
import { seeded } from '../../test/support/random.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { bundleKey } from './format.ts';
import type { RunRecord } from './read-record.ts';
import { reportOf, type ReportRules, type RunReport } from './report.ts';
import { restoresOf } from './restores.ts';
import type { BackupRun, CopyRun, Recorded } from './types.ts';

const at = (clock: string): string => new Date(clock.includes('T') ? clock : `2026-11-20T${clock}Z`).toISOString();
const run = (clock: string, fields?: Partial<BackupRun>): BackupRun => sampleRun(at(clock), fields);
const UNSCHEDULED = { by: 'command', schedule: undefined, slot: undefined } as const;
const failure = (code: string) => ({ outcome: 'failed', code, backup: undefined, stores: [{ store: 'disk', code }] }) as const;

const DAILY = { cron: '0 0 * * *', timeZone: 'UTC' };
const LIMIT_MS = 2.25 * HOUR_MS;
const BOTH = { stores: [{ store: 'disk' }, { store: 's3' }] };
const WITHOUT_S3 = { outcome: 'partial', stores: [{ store: 'disk' }, { store: 's3', code: 'store-unavailable' }] } as const;

interface Scenario extends Partial<Pick<Catalog, 'backups' | 'generations' | 'facts' | 'unreachable'>>, Partial<ReportRules> {
  /** By default, the period starts with the first run. */
  readonly since?: string;
  readonly anomalies?: RunRecord['anomalies'];
}

function report(runs: readonly Recorded[], now: string, scenario: Scenario = {}): RunReport {
  const { since = runs[0]?.time ?? '00:00', anomalies = [] } = scenario;
  const nowMs = Date.parse(at(now));
  const unset = { configured: undefined, givenMaxAgeMs: undefined, defaultMaxAgeMs: undefined, isSinceDefault: false };
  return reportOf(
    { cluster: 'prod', backups: [], drills: [], generations: [], facts: [], unreachable: [], ...scenario },
    { runs: runs.toSorted((a, b) => (a.id < b.id ? -1 : 1)), anomalies, unreachable: [] },
    { ...unset, sinceMs: Date.parse(at(since)), untilMs: nowMs, nowMs, ...scenario },
  );
}

function copyOf(backup: string, clock: string): CopyRun {
  return { kind: 'copy', id: idAt(at(clock), 'cccccc'), time: at(clock), host: 'cp1', store: 's3', backup: idAt(at(backup)) };
}

async function storedBackups(...manifests: readonly { clock: string; parent?: string }[]): Promise<Catalog['backups']> {
  const store = memoryStore('disk');
  for (const { clock, parent } of manifests)
    seedBackup([store], { id: idAt(at(clock)), time: at(clock), ...(parent && { parent: idAt(at(parent)) }) });
  return (await readCatalog([store], 'prod', { signal: new AbortController().signal })).backups;
}

describe('slots', () => {
  test('each is taken, partial, failed or missed, and the gap names its cause', () => {
    const partial = { outcome: 'partial', stores: [{ store: 'disk' }, { store: 's3', code: 'store-denied' }] } as const;
    const { slots, gaps } = report([run('10:00'), run('11:00', failure('unreachable')), run('14:00', partial), run('15:00')], '15:30');
    expect(slots).toMatchObject({ due: 6, taken: 2, partial: 1, failed: 1, missed: 2, unknown: 0 });
    expect(gaps).toEqual([
      {
        from: at('10:00'),
        to: at('14:00'),
        durationMs: 4 * HOUR_MS,
        ongoing: false,
        causes: ['unreachable'],
        maxAgeMs: LIMIT_MS,
        failedRuns: 1,
        missedSlots: 2,
      },
    ]);
  });

  test.each<[string, BackupRun[]]>([
    ['a retry', [run('11:00', failure('locked')), run('11:02', { slot: at('11:00') })]],
    ['another daemon', [run('11:00', { outcome: 'skipped', backup: undefined, stores: [] })]],
    ['two hosts', [run('11:00'), run('11:03', { slot: at('11:00'), host: 'cp2' })]],
    ['a manual backup', [run('11:40', UNSCHEDULED)]],
    ['a running backup that the slot has joined', [run('10:59', { by: 'daemon', slot: at('10:00'), durationMs: 120_000 })]],
  ])('one that %s has served is taken once, without a gap', (_, between) => {
    const { slots, gaps } = report([run('10:00'), ...between, run('12:00')], '12:30');
    expect([slots, gaps]).toEqual([expect.objectContaining({ due: 3, taken: 3 }), []]);
  });

  test('one whose backup is partial stays partial when another daemon skips it', () => {
    const partial = { outcome: 'partial', stores: [{ store: 'disk' }, { store: 's3', code: 'store-denied' }] } as const;
    const skipped = { outcome: 'skipped', slot: at('10:00'), backup: undefined, stores: [] } as const;
    expect(report([run('10:00', partial), run('10:01', skipped)], '10:30').slots).toMatchObject({ due: 1, taken: 0, partial: 1 });
  });

  test('one that fell into a long backup is missed for that reason', () => {
    const { slots, gaps } = report([run('10:00', { durationMs: 1.5 * HOUR_MS }), run('12:00')], '12:30');
    expect([slots?.missed, gaps[0]?.causes]).toEqual([1, ['overrun']]);
  });

  test('those of a daemon that has stopped are missed, but for the one that has not ended', () => {
    const { slots, gaps } = report([run('10:00')], '13:30');
    expect([slots, gaps]).toMatchObject([{ due: 3, missed: 2 }, [{ ongoing: true, missedSlots: 2, causes: [] }]]);
  });

  test('only those of the period count, also in a gap that began before it', () => {
    const { slots, gaps, runs, recordSince } = report([run('08:00'), run('14:00')], '14:30', { since: '11:30' });
    expect([slots, gaps, runs.length, recordSince]).toMatchObject([{ due: 3, missed: 2 }, [{ from: at('08:00') }], 1, undefined]);
  });

  test('the one that the first run has caught up on counts, although the period begins with that run', () => {
    expect(report([run('10:22', { slot: at('10:00') })], '10:30').slots).toMatchObject({ due: 1, taken: 1 });
  });

  test('they follow the time zone across a clock change, and a weekend without slots is no gap', () => {
    const schedule = { cron: '0 9 * * 1-5', timeZone: 'Europe/Berlin' };
    const times = ['2026-10-22T07:00Z', '2026-10-23T07:00Z', '2026-10-26T08:00Z', '2026-10-28T08:00Z'];
    const { slots, gaps } = report(
      times.map((time) => run(time, { schedule })),
      '2026-10-28T12:00Z',
    );
    expect([slots, gaps]).toMatchObject([{ due: 5, taken: 4, missed: 1 }, [{ from: at('2026-10-26T08:00Z') }]]);
  });
});

describe('no slot is reported as missed', () => {
  const hours = [run('08:00'), run('09:00'), run('10:00')];

  test('after the last run of a replaced schedule, whose time is named and unknown', () => {
    expect(report([...hours, run('2026-11-21T00:00Z', { schedule: DAILY })], '2026-11-21T20:00Z')).toMatchObject({
      verdict: 'unknown',
      doubts: ['schedule-changed'],
      slots: { due: 4, taken: 4 },
      schedules: [
        { ...HOURLY, to: at('11:00'), replaced: true, due: 3 },
        { ...DAILY, replaced: false, due: 1 },
      ],
      uncounted: [{ from: at('11:00'), to: at('2026-11-21T00:00Z') }],
      intervals: [{ from: at('10:00'), durationMs: 14 * HOUR_MS }],
    });
  });

  test('after the last run, if this host has another schedule or none', () => {
    for (const configured of [DAILY, 'off'] as const) expect(report(hours, '20:00', { configured }).slots?.missed).toBe(0);
    expect(report(hours, '20:00', { configured: HOURLY }).slots?.missed).toBe(9);
  });

  test('after a timer may have replaced the daemon, but the interval is shown', () => {
    const { verdict, slots, intervals } = report([...hours, run('18:00', UNSCHEDULED)], '18:10');
    expect([verdict, slots?.missed, intervals[0]]).toMatchObject(['unknown', 0, { from: at('10:00'), to: at('18:00') }]);
  });

  test('before the first run, which has caught up on a slot just as it ended', () => {
    const { slots, gaps } = report([run('10:00:01', { slot: at('09:00') }), run('11:00')], '11:30', { since: '08:00' });
    expect([slots, gaps]).toMatchObject([{ due: 2, taken: 2 }, []]);
  });

  test('after the cluster was dismissed', () => {
    const facts = [
      { kind: 'dismissal', backup: idAt(at('10:00')), generationId: '', reason: undefined, clusterId: '1', time: at('10:10') },
    ] as const;
    expect(report(hours, '20:00', { facts }).slots?.missed).toBe(0);
  });

  test('while the daemon stood by', () => {
    const pause = { kind: 'pause', id: idAt(at('12:00')), time: at('12:00'), host: 'cp1' } as const;
    const { slots, gaps } = report([...hours, pause, run('18:00')], '18:10');
    expect([slots, gaps]).toMatchObject([{ due: 5, missed: 1 }, [{ causes: ['paused'] }]]);
  });

  test('up to a backup that is neither recorded nor stored', () => {
    const { slots, stores } = report([...hours, run('15:00', { previous: idAt(at('13:00:01')) })], '15:10');
    expect(slots).toMatchObject({ due: 8, taken: 4, unknown: 3, missed: 1 });
    expect(stores).toMatchObject([{ longest: { durationMs: HOUR_MS }, atMostMs: 5 * HOUR_MS }]);
  });

  test('if a backup of an earlier release exists for it', async () => {
    const backups = await storedBackups({ clock: '11:00:01', parent: '10:00' });
    const { slots, unrecordedBackups } = report([...hours, run('12:00', { previous: backups[0]!.id })], '12:10', { backups });
    expect([slots?.taken, slots?.due, unrecordedBackups]).toEqual([5, 5, [backups[0]!.id]]);
  });

  test('on a day whose object cannot be read', () => {
    const anomalies = [{ store: 'disk', key: bundleKey('prod', idAt(at('13:00')), 'aaaaaa'), kind: 'unreadable', detail: '' }] as const;
    expect(report([run('2026-11-19T23:00Z')], '14:30', { anomalies })).toMatchObject({
      verdict: 'unknown',
      slots: { missed: 0, unknown: 14 },
    });
  });

  test.each([
    ['two years ahead', 730],
    ['three days ahead, and that time has passed', 3],
    ['three days behind', -3],
    ['two years behind', -730],
  ])('because the clock was %s for two backups', (_, days) => {
    const startMs = Date.parse(at('00:00'));
    const runs: BackupRun[] = [];
    for (let hour = 0; hour < 240; hour += 1) {
      const time = new Date(startMs + hour * HOUR_MS + (hour === 100 || hour === 101 ? days * DAY_MS + 60_000 : 0)).toISOString();
      const previous = runs.findLast((earlier) => earlier.time < time)?.backup;
      runs.push(sampleRun(time, { previous, slot: `${time.slice(0, 14)}00:00.000Z` }));
    }
    const { verdict, slots, gaps } = report(runs, '2026-11-29T23:30Z', { since: '2026-09-01T00:00Z' });
    expect([verdict, slots?.missed, gaps]).toEqual(['unknown', 0, []]);
    expect(slots?.unknown).toBeGreaterThanOrEqual(2);
  });

  test('for a schedule that is not valid', () => {
    expect(report([run('10:00', { schedule: { cron: '0 * * * *', timeZone: 'Nowhere' } })], '20:00').slots).toBeUndefined();
  });
});

describe('a second writer with its own schedule', () => {
  const nightly = (time: string): BackupRun => run(time, { schedule: DAILY, host: 'cp2' });

  test('hides no outage of the first', () => {
    const runs = [run('2026-11-19T19:00Z'), nightly('00:00'), run('05:00')];
    expect(report(runs, '05:30')).toMatchObject({ verdict: 'not-met', slots: { missed: 8 }, longest: { maxAgeMs: LIMIT_MS } });
  });

  test('does not replace the first when that stops for good', () => {
    const runs = [run('2026-11-18T23:00Z'), nightly('2026-11-19T00:00Z'), run('2026-11-19T01:00Z'), nightly('00:00')];
    expect(report(runs, '00:30')).toMatchObject({ verdict: 'not-met', slots: { missed: 22 }, uncounted: [] });
  });
});

describe('the verdict', () => {
  const hours = [run('08:00'), run('09:00'), run('11:00')];
  const byDefault = { since: '01:00', isSinceDefault: true };

  test.each<[string, Recorded[], Scenario, Partial<RunReport>]>([
    ['is met although a slot was missed', hours, {}, { verdict: 'met', doubts: [] }],
    ['is met after a manual backup', [...hours, run('11:10', UNSCHEDULED)], {}, { verdict: 'met' }],
    [
      'is met after manual backups before the first slot',
      [run('07:10', UNSCHEDULED), run('07:20', UNSCHEDULED), ...hours],
      {},
      { verdict: 'met' },
    ],
    ['is unknown after earlier ones', [run('02:00', UNSCHEDULED), run('03:00', UNSCHEDULED), ...hours], {}, { doubts: ['no-limit'] }],
    [
      'does not take a daemon that skips a served slot for a later backup',
      [run('08:00'), run('08:50', { outcome: 'skipped', slot: at('08:00'), backup: undefined, stores: [] }), run('11:00')],
      {},
      { verdict: 'not-met', doubts: [] },
    ],
    ['follows a backup.maxAge that is set', hours, { givenMaxAgeMs: HOUR_MS }, { verdict: 'not-met' }],
    [
      'does not count a suspect backup',
      [run('08:00'), run('09:00', { shortfalls: ['suspect'] }), run('11:00')],
      {},
      { verdict: 'not-met' },
    ],
    ['is unknown before the record', hours, { since: '01:00' }, { verdict: 'unknown', doubts: ['before-record'] }],
    ['is met from the first run on, unless a start is given', hours, byDefault, { verdict: 'met', since: at('08:00'), uncounted: [] }],
    [
      'is unknown if that run has seen an earlier backup',
      [run('08:00', { previous: idAt(at('07:00')) }), run('09:00'), run('11:00')],
      byDefault,
      { verdict: 'unknown', since: at('01:00') },
    ],
    ['is unknown without a run', [], {}, { verdict: 'unknown', longest: undefined }],
    ['is unknown with an unsigned entry', [...hours, { ...run('10:00'), signed: false }], {}, { doubts: ['unsigned'] }],
    ['is unknown without a store', hours, { unreachable: [{ store: 's3', error: new Error('down') }] }, { doubts: ['unread'] }],
    ['is unknown if runs left out a store', [run('08:00', BOTH), run('09:00'), run('11:00', BOTH)], {}, { doubts: ['store-left-out'] }],
  ])('%s', (_, runs, scenario, expected) => {
    expect(report(runs, '11:30', scenario)).toMatchObject(expected);
  });

  test('judges each time by the schedule that it had', () => {
    const days = ['2026-11-18T00:00Z', '2026-11-19T00:00Z', '00:00'].map((time) => run(time, { schedule: DAILY }));
    expect(report([...days, ...hours], '11:30', { configured: HOURLY, defaultMaxAgeMs: LIMIT_MS }).verdict).toBe('met');
  });

  test('without a schedule is unknown, with the longest intervals and the failed runs, unless backup.maxAge is set', () => {
    const runs = [
      ...['08:04', '09:01', '12:02', '13:03'].map((clock) => run(clock, UNSCHEDULED)),
      run('08:30', { ...UNSCHEDULED, ...failure('locked') }),
    ];
    expect(report(runs, '13:30')).toMatchObject({
      verdict: 'unknown',
      slots: undefined,
      longest: { from: at('09:01'), maxAgeMs: undefined },
      gaps: [{ from: at('08:04'), failedRuns: 1 }],
      intervals: [{ from: at('09:01') }, { from: at('12:02') }, { ongoing: true }],
    });
    expect(report(runs, '13:30', { givenMaxAgeMs: 4 * HOUR_MS })).toMatchObject({ verdict: 'met', intervals: [] });
    expect(report(runs, '13:30', { givenMaxAgeMs: 2 * HOUR_MS })).toMatchObject({ verdict: 'not-met', gaps: [{}, { from: at('09:01') }] });
  });
});

describe('the backups of a cluster that has started empty', () => {
  const unaccepted = GENERATION_TWO;
  const runsWith = (fields: Partial<BackupRun>): BackupRun[] => [
    run('08:00'),
    ...['09:00', '10:00', '11:00'].map((clock) => run(clock, fields)),
  ];
  const NOT_MET = { verdict: 'not-met', gaps: [{ from: at('08:00'), ongoing: true, causes: ['unaccepted'], failedRuns: 0 }] };

  async function catalogOf(emptyClocks: readonly string[], { isAccepted = false, hasFirst = true } = {}) {
    const store = memoryStore('disk');
    if (hasFirst) seedBackup([store], { id: idAt(at('08:00')), time: at('08:00') });
    for (const clock of emptyClocks) seedBackup([store], { id: idAt(at(clock)), time: at(clock), lineage: unaccepted, empty: true });
    if (isAccepted) seedAcceptance([store]);
    const { backups, generations, facts } = await readCatalog([store], 'prod', { signal: new AbortController().signal });
    return { backups, generations, facts };
  }

  test('meet no goal, also after retention has removed them', async () => {
    expect(report(runsWith({ unaccepted }), '11:30', await catalogOf(['11:00']))).toMatchObject(NOT_MET);
    expect(report(runsWith({ unaccepted }), '11:30', await catalogOf([]))).toMatchObject(NOT_MET);
  });

  test('meet no goal if the entries of an earlier release, or no entries, stand for them', async () => {
    const catalog = await catalogOf(['09:00', '10:00', '11:00']);
    expect(report(runsWith({}), '11:30', catalog)).toMatchObject(NOT_MET);
    expect(report([run('08:00')], '11:30', { ...catalog, givenMaxAgeMs: LIMIT_MS }).verdict).not.toBe('met');
  });

  test('count once it is accepted', async () => {
    expect(report(runsWith({ unaccepted }), '11:30', await catalogOf(['11:00'], { isAccepted: true })).verdict).toBe('met');
  });

  test('do not count because a later generation has replaced it', async () => {
    const catalog = await catalogOf(['11:00'], { hasFirst: false });
    const generations = catalog.generations.map((each) => ({ ...each, state: 'ended' as const }));
    expect(report(runsWith({ unaccepted }), '11:30', { ...catalog, generations })).toMatchObject(NOT_MET);
  });
});

test('a gap after a clean stop of the daemon names that cause, and its slots are missed', () => {
  const stop = { kind: 'stop', id: idAt(at('10:20')), time: at('10:20'), host: 'cp1' } as const;
  expect(report([run('10:00'), stop], '13:30').gaps).toMatchObject([{ causes: ['stopped'], missedSlots: 2 }]);
});

describe('a copy', () => {
  const runs = [run('10:00', BOTH), run('11:00', WITHOUT_S3), run('12:00', WITHOUT_S3)];

  test('counts for its store at the time of the copy', () => {
    const { verdict, stores } = report([...runs, copyOf('12:00', '12:10'), copyOf('11:00', '12:11')], '12:50');
    expect([verdict, stores[1]]).toMatchObject(['met', { backups: 3, longest: { to: at('12:10'), ongoing: false } }]);
    expect(report(runs, '12:50')).toMatchObject({ verdict: 'not-met', longest: { store: 's3', ongoing: true } });
  });

  test('of a backup with a shortfall ends no time without a backup', () => {
    const short = run('12:00', { ...WITHOUT_S3, shortfalls: ['not-signed'] });
    const { stores } = report([...runs.slice(0, 2), short, copyOf('12:00', '12:10')], '12:50');
    expect(stores[1]?.longest).toMatchObject({ from: at('10:00'), ongoing: true });
  });

  test('of an older backup ends no time without a backup', () => {
    expect(report([...runs, copyOf('09:00', '11:30')], '12:50').stores[1]).toMatchObject({
      backups: 2,
      longest: { from: at('10:00'), ongoing: true },
    });
  });

  test('without an entry counts at an unknown time', async () => {
    const [disk, s3] = [memoryStore('disk'), memoryStore('s3')];
    seedBackup([disk, s3], { id: idAt(at('12:00')), time: at('12:00') });
    const { backups } = await readCatalog([disk, s3], 'prod', { signal: new AbortController().signal });
    const { verdict, stores } = report(runs, '12:50', { backups });
    expect([verdict, stores[1]]).toMatchObject(['unknown', { backups: 2, longest: undefined, atMostMs: 170 * 60_000 }]);
  });
});

test('each restore and each recovery is listed once, although it has several records', () => {
  const restore = (clock: string) => ({
    kind: 'restore',
    clusterId: 'b',
    time: at(clock),
    record: { source: { backup: 'ID' }, revision: '900', raisedFrom: '40' },
  });
  const record = { successor: 'c', members: [], time: at('10:30'), source: { kind: 'disk', revision: '950' } };
  const facts = [
    restore('10:10'),
    restore('10:12'),
    { kind: 'restore-without-record', clusterId: 'c', time: at('10:31') },
    { kind: 'succession', clusterId: 'c', time: at('10:31'), record },
    { kind: 'succession', clusterId: 'c', time: at('10:50'), record: { ...record, withdrawn: true } },
  ] as unknown as Catalog['facts'];
  expect(report([run('10:00')], '11:00', { facts }).restores).toEqual([
    { kind: 'restore', time: at('10:10'), clusterId: 'b', source: 'ID', revision: '40' },
    { kind: 'recovery', time: at('10:30'), clusterId: 'c', source: 'disk', revision: '950', undone: true },
  ]);
  expect(report([run('10:00')], '10:40', { facts }).restores[1]?.undone).toBeUndefined();
});

test('each accepted generation without a record is listed once, also if it has kept the cluster ID', () => {
  const firstOf = (generationId: string, clock: string, relation: string) => ({
    generationId,
    timeMs: Date.parse(at(clock)),
    manifest: { clusterId: 'b', history: { relation } },
  });
  const backups = [firstOf('g1', '08:00', 'first'), firstOf('g2', '09:20', 'other'), firstOf('g3', '10:20', 'other')];
  const accept = (generationId: string, clock: string) => ({ kind: 'acceptance', generationId, clusterId: 'b', time: at(clock) });
  const facts = [
    accept('g1', '08:30'),
    { kind: 'restore-without-record', clusterId: 'b', time: at('09:10') },
    accept('g2', '09:30'),
    { kind: 'advance-acceptance', clusterId: 'b', time: at('10:10') },
    accept('g3', '10:30'),
    { kind: 'advance-acceptance', clusterId: 'c', time: at('10:40') },
  ];
  expect(restoresOf({ backups, facts } as unknown as Catalog, at('11:00'))).toEqual([
    { kind: 'restore', time: at('09:10'), clusterId: 'b' },
    { kind: 'acceptance', time: at('10:10'), clusterId: 'b' },
    { kind: 'acceptance', time: at('10:40'), clusterId: 'c' },
  ]);
});

describe('of random weeks', () => {
  const startMs = Date.parse(at('00:00'));
  const timeOf = (hour: number): string => new Date(startMs + hour * HOUR_MS).toISOString();
  const FAULTS = ['down', 'failing', 's3 away', 'unrecorded'] as const;

  /** Returns the record of an hourly daemon with a few faults, and the hours in which each store has really got a backup. */
  function simulate(seed: number): { runs: Recorded[]; disk: number[]; s3: number[] } {
    const random = seeded(seed);
    const faults = Array.from({ length: random.below(4) }, () => ({
      kind: FAULTS[random.below(4)],
      from: 1 + random.below(160),
      hours: 1 + random.below(4),
    }));
    const world = { runs: [] as Recorded[], disk: [] as number[], s3: [] as number[] };
    for (let hour = 0; hour < 168; hour += 1) {
      const fault = faults.find(({ from, hours }) => hour >= from && hour < from + hours)?.kind;
      const previous = world.disk.length === 0 ? undefined : idAt(timeOf(world.disk.at(-1)!));
      if (fault === 'failing') world.runs.push(sampleRun(timeOf(hour), { previous, ...failure('unreachable') }));
      if (fault === 'down' || fault === 'failing') continue;
      world.disk.push(hour);
      if (fault !== 's3 away') world.s3.push(hour);
      if (fault !== 'unrecorded') world.runs.push(sampleRun(timeOf(hour), { previous, ...(fault === 's3 away' ? WITHOUT_S3 : BOTH) }));
    }
    return world;
  }

  const hasLongSilence = (hours: readonly number[]): boolean => hours.some((hour, index) => hour - (hours[index - 1] ?? hour) > 2);

  test('the verdict is never better than the details or the truth, and no miss is invented', () => {
    const verdicts = new Set<string>();
    for (let seed = 0; seed < 200; seed += 1) {
      const { runs, disk, s3 } = simulate(seed);
      const { verdict, slots, gaps, stores, doubts } = report(runs, timeOf(167.5));
      verdicts.add(verdict);
      if (verdict !== 'unknown') expect([seed, verdict]).toEqual([seed, hasLongSilence(disk) || hasLongSilence(s3) ? 'not-met' : 'met']);
      const shownMs = [
        ...gaps.map(({ durationMs }) => durationMs),
        ...stores.flatMap(({ longest, atMostMs }) => [longest?.durationMs ?? 0, atMostMs ?? 0]),
      ];
      const hasFlaw = shownMs.some((ms) => ms > LIMIT_MS) || doubts.length > 0;
      expect([seed, verdict !== 'met']).toEqual([seed, hasFlaw]);
      const lost = slots!.missed + slots!.failed;
      expect(lost, `seed ${seed}`).toBeLessThanOrEqual(168 - disk.length);
      expect(lost + slots!.unknown, `seed ${seed}`).toBeGreaterThanOrEqual(168 - disk.length);
    }
    expect(verdicts.size).toBe(3);
  });

  test('the report of a period that has ended stays the same, whatever happens later', () => {
    for (let seed = 0; seed < 50; seed += 1) {
      const { runs } = simulate(seed);
      const untilMs = Date.parse(timeOf(100));
      const soon = runs.filter(({ time }) => time < timeOf(120));
      const later = [...runs, sampleRun(timeOf(192), { schedule: DAILY }), copyOf(timeOf(99), timeOf(193))];
      expect(report(later, timeOf(300), { untilMs }), `seed ${seed}`).toEqual(report(soon, timeOf(120), { untilMs }));
    }
  });
});

test('each store has its own longest time without a backup', () => {
  const both = { stores: [{ store: 'disk' }, { store: 's3' }] };
  const partial = { outcome: 'partial', stores: [{ store: 'disk' }, { store: 's3', code: 'store-unavailable' }] } as const;
  expect(report([run('10:00', both), run('11:00', partial), run('12:00', partial), run('13:00', both)], '13:10').stores).toMatchObject([
    { store: 'disk', backups: 4, longest: { durationMs: HOUR_MS, causes: [] } },
    { store: 's3', backups: 2, longest: { from: at('10:00'), to: at('13:00'), causes: ['store-unavailable'] } },
  ]);
});

test.each([
  ['lacks it', false, { taken: 2, partial: 1 }],
  ['cannot be listed', true, { taken: 3, partial: 0 }],
])('an unrecorded backup does not count for a store that %s, nor against it', async (_, isAway, expected) => {
  const [disk, s3] = [memoryStore('disk'), memoryStore('s3')];
  seedBackup([disk], { id: idAt(at('11:00')), time: at('11:00'), parent: idAt(at('10:00')), stores: ['disk', 's3'] });
  if (isAway) s3.fail('list', new WardenError('store-unavailable', 'down'));
  const { backups, unreachable } = await readCatalog([disk, s3], 'prod', { signal: new AbortController().signal });
  const both = { stores: [{ store: 'disk' }, { store: 's3' }] };
  const { slots, stores } = report([run('10:00', both), run('12:00', both)], '12:10', { backups, unreachable });
  expect([unreachable.length, slots]).toMatchObject([Number(isAway), expected]);
  expect(stores).toMatchObject([
    { store: 'disk', backups: 3, atMostMs: undefined },
    { store: 's3', backups: 2, longest: { ongoing: true }, atMostMs: 2 * HOUR_MS },
  ]);
});

test('before the record, a time that retention has thinned is no gap, but a known one is', async () => {
  const backups = await storedBackups(
    { clock: '01:00' },
    { clock: '08:00', parent: '07:00' },
    { clock: '09:00', parent: '08:00' },
    { clock: '10:00', parent: '09:00' },
    { clock: '11:00', parent: '10:00' },
    { clock: '14:00', parent: '11:00' },
  );
  expect(report([], '14:10', { backups, givenMaxAgeMs: LIMIT_MS })).toMatchObject({
    recordSince: null,
    slots: undefined,
    gaps: [{ from: at('11:00'), to: at('14:00') }],
    stores: [{ backups: 6, longest: { durationMs: 3 * HOUR_MS }, atMostMs: 7 * HOUR_MS }],
  });
});

test('a slot that rests only on an unsigned entry is counted as such', () => {
  const runs = [
    { ...run('10:00'), signed: true },
    { ...run('10:10', UNSCHEDULED), signed: false },
    { ...run('11:00'), signed: false },
  ];
  expect(report(runs, '11:10').slots).toMatchObject({ taken: 2, unsigned: 1 });
});
