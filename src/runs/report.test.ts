import { describe, expect, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { HOURLY, idAt, sampleRun } from '../../test/support/backups/runs.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/read.ts';
import type { Catalog } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { HOUR_MS } from '../util/units.ts';
import { reportOf, type RunReport } from './report.ts';
import type { SlotRules } from './slots.ts';
import type { BackupRun, Recorded } from './types.ts';

const at = (clock: string): string => new Date(clock.includes('T') ? clock : `2026-11-20T${clock}Z`).toISOString();
const run = (clock: string, fields?: Partial<BackupRun>): BackupRun => sampleRun(at(clock), fields);
const UNSCHEDULED = { by: 'command', schedule: undefined, slot: undefined } as const;
const failure = (code: string) => ({ outcome: 'failed', code, backup: undefined, stores: [{ store: 'disk', code }] }) as const;

interface Scenario extends Partial<Pick<Catalog, 'backups' | 'facts' | 'unreachable'>>, Partial<Pick<SlotRules, 'configured'>> {
  readonly since?: string;
}

function report(runs: readonly Recorded[], now: string, { since = '2026-01-01T00:00Z', configured, ...stored }: Scenario = {}): RunReport {
  const catalog = { cluster: 'prod', backups: [], drills: [], facts: [], unreachable: [], ...stored };
  return reportOf(
    catalog,
    { runs, anomalies: [], unreachable: [] },
    { sinceMs: Date.parse(at(since)), nowMs: Date.parse(at(now)), configured },
  );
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
  const daily = { cron: '0 0 * * *', timeZone: 'UTC' };
  const hours = [run('08:00'), run('09:00'), run('10:00')];

  test('between two schedules, because the time of the change is unknown', () => {
    expect(report([...hours, run('2026-11-21T00:00Z', { schedule: daily })], '2026-11-21T20:00Z').slots).toMatchObject({
      due: 4,
      taken: 4,
    });
  });

  test('after the last run, if this host has another schedule or none', () => {
    for (const configured of [daily, 'off'] as const) expect(report(hours, '20:00', { configured }).slots?.missed).toBe(0);
    expect(report(hours, '20:00', { configured: HOURLY }).slots?.missed).toBe(9);
  });

  test('after a timer may have replaced the daemon, but the time shows as a gap', () => {
    const { slots, gaps } = report([...hours, run('18:00', UNSCHEDULED)], '18:10');
    expect([slots?.missed, gaps]).toMatchObject([0, [{ from: at('10:00'), to: at('18:00') }]]);
  });

  test('before the first run, which has caught up on a slot just as it ended', () => {
    const { slots, gaps } = report([run('10:00:01', { slot: at('09:00') }), run('11:00')], '11:30');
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

  test('for a schedule that is not valid', () => {
    expect(report([run('10:00', { schedule: { cron: '0 * * * *', timeZone: 'Nowhere' } })], '20:00').slots).toBeUndefined();
  });
});

test('without a schedule there are no slots, and an interval without its usual run is a gap', () => {
  const { slots, gaps } = report(
    ['08:04', '09:01', '10:05', '12:02', '13:03'].map((clock) => run(clock, UNSCHEDULED)),
    '13:30',
  );
  expect([slots, gaps]).toMatchObject([undefined, [{ from: at('10:05'), to: at('12:02'), causes: [] }]]);
});

test.each([2, 3, 5])('with an hourly timer on each of %i hosts, only an hour that all have missed is a gap', (hosts) => {
  const runs = ['08', '09', '10', '11', '13', '14', '15'].flatMap((hour) =>
    Array.from({ length: hosts }, (_, index) => run(`${hour}:0${index}`, { ...UNSCHEDULED, host: `cp${index}` })),
  );
  expect(report(runs, '15:50').gaps).toMatchObject([{ from: at(`11:0${hosts - 1}`), to: at('13:00') }]);
});

test('a CronJob whose pods have different hostnames has its gaps too', () => {
  const runs = ['08', '09', '11', '12'].map((hour) => run(`${hour}:00`, { ...UNSCHEDULED, host: `pod-${hour}` }));
  expect(report(runs, '12:10').gaps).toMatchObject([{ from: at('09:00'), to: at('11:00') }]);
});

test('a CronJob on the host network has its gaps too, although it moves between the nodes', () => {
  const hours = ['06', '07', '08', '09', '12', '13', '14', '15'];
  const runs = hours.map((hour, index) => run(`${hour}:00`, { ...UNSCHEDULED, host: `cp${index % 3}` }));
  const ongoing = { from: at('15:00'), ongoing: true };
  expect(report(runs, '18:30').gaps).toMatchObject([{ from: at('09:00'), to: at('12:00') }, ongoing]);
});

test('rare manual backups from another host hide no gap of a CronJob', () => {
  const hours = Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).filter((hour) => hour !== '11');
  const pods = hours.map((hour) => run(`${hour}:00`, { ...UNSCHEDULED, host: `pod-${hour}` }));
  const manual = ['08:10', '15:50'].map((clock) => run(clock, { ...UNSCHEDULED, host: 'laptop' }));
  expect(report([...pods, ...manual], '23:10').gaps).toMatchObject([{ from: at('10:00'), to: at('12:00') }]);
});

test.each([2, 3, 5])('hourly timers on %i hosts have no gap in their second hour', (hosts) => {
  const runs = ['08', '09'].flatMap((hour) =>
    Array.from({ length: hosts }, (_, index) => run(`${hour}:0${index}`, { ...UNSCHEDULED, host: `cp${index}` })),
  );
  expect(report(runs, '09:50').gaps).toEqual([]);
});

test('rare manual backups from another host hide no gap of a timer', () => {
  const timer = ['08:00', '09:00', '10:00', '12:00', '13:00', '14:00'].map((clock) => run(clock, UNSCHEDULED));
  const manual = ['08:10', '13:50'].map((clock) => run(clock, { ...UNSCHEDULED, host: 'laptop' }));
  expect(report([...timer, ...manual], '14:10').gaps).toMatchObject([{ from: at('10:00'), to: at('12:00') }]);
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
  expect(report([], '14:10', { backups })).toMatchObject({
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
