import { describe, expect, test } from 'vitest';
import { applyRetention, guardsAgainst, wouldKeep } from './apply.ts';
import type { RetentionBackup, RetentionInput, RetentionPolicy } from './types.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const NOW = Date.parse('2026-11-22T12:00:00Z');
const NOTHING: RetentionPolicy = {
  keepLast: 0,
  keepHourly: 0,
  keepDaily: 0,
  keepWeekly: 0,
  keepMonthly: 0,
  keepYearly: 0,
  keepWithinMs: 0,
  timeZone: 'UTC',
  maxRemovals: 1000,
};
const ONE = { id: 'one', state: 'active', isReleased: false, isOrderKnown: true } as const;
const TWO = { ...ONE, id: 'two' };

function backup(time: string, fields: Partial<RetentionBackup> = {}): RetentionBackup {
  const timeMs = Date.parse(time.includes('T') ? time : `${time}T06:00:00Z`);
  return { id: time, timeMs, generationId: 'one', verified: true, suspect: false, ...fields };
}

function decide(backups: readonly RetentionBackup[], policy: Partial<RetentionPolicy>, rest: Partial<RetentionInput> = {}) {
  const input = { backups, pins: [], nowMs: NOW, generations: [ONE], ...rest, policy: { ...NOTHING, ...policy } };
  const verdicts = applyRetention(input);
  const ids = (action: 'keep' | 'remove') => verdicts.filter((each) => each.action === action).map(({ id }) => id);
  return { kept: ids('keep'), removed: ids('remove'), reasons: Object.fromEntries(verdicts.map(({ id, reasons }) => [id, reasons])) };
}

const sixDays = ['2026-11-15', '2026-11-16', '2026-11-17', '2026-11-18', '2026-11-19', '2026-11-20'].map((day) => backup(day));

describe('rules', () => {
  test('keepLast keeps the newest backups, and numbers them', () => {
    const { kept, removed, reasons } = decide(sixDays, { keepLast: 2 });
    expect(kept).toEqual(['2026-11-19', '2026-11-20']);
    expect(removed).toHaveLength(4);
    expect(reasons['2026-11-20']).toEqual(['the newest verified backup', 'last 1 of 2']);
    expect(reasons['2026-11-19']).toEqual(['last 2 of 2']);
    expect(reasons['2026-11-15']).toEqual(['no rule keeps it, and 2026-11-20 is newer and verified']);
  });

  test('each period keeps its newest backup', () => {
    const hourly = ['2026-11-20T01:10:00Z', '2026-11-20T01:50:00Z', '2026-11-20T02:10:00Z', '2026-11-20T02:50:00Z'].map((time) =>
      backup(time),
    );
    expect(decide(hourly, { keepHourly: 5 }).kept).toEqual(['2026-11-20T01:50:00Z', '2026-11-20T02:50:00Z']);
    expect(decide(hourly, { keepDaily: 5 }).kept).toEqual(['2026-11-20T02:50:00Z']);
    expect(decide(sixDays, { keepWeekly: 5 }).kept).toEqual(['2026-11-15', '2026-11-20']);
    const years = ['2024-12-31', '2025-01-01', '2025-12-31', '2026-01-01', '2026-01-31', '2026-02-01'].map((day) => backup(day));
    expect(decide(years, { keepMonthly: 3 }).kept).toEqual(['2025-12-31', '2026-01-31', '2026-02-01']);
    expect(decide(years, { keepYearly: 9 }).kept).toEqual(['2024-12-31', '2025-12-31', '2026-02-01']);
    expect(decide(years, { keepYearly: 9 }).reasons['2024-12-31']).toEqual(['yearly 2024']);
  });

  test("days start in the policy's time zone", () => {
    const night = [backup('2026-11-19T22:30:00Z'), backup('2026-11-19T23:30:00Z'), backup('2026-11-20T00:30:00Z')];
    expect(decide(night, { keepDaily: 9 }).kept).toEqual(['2026-11-19T23:30:00Z', '2026-11-20T00:30:00Z']);
    expect(decide(night, { keepDaily: 9, timeZone: 'Europe/Berlin' }).kept).toEqual(['2026-11-19T22:30:00Z', '2026-11-20T00:30:00Z']);
  });

  test('both occurrences of an hour repeated by DST keep their backup', () => {
    const night = [backup('2026-10-25T00:30:00Z'), backup('2026-10-25T01:30:00Z')];
    expect(decide(night, { keepHourly: 2, timeZone: 'Europe/Berlin' }).removed).toEqual([]);
  });

  test('periods without a backup do not count', () => {
    expect(decide([backup('2026-01-01'), backup('2026-06-01'), backup('2026-11-01')], { keepDaily: 2 }).kept).toEqual([
      '2026-06-01',
      '2026-11-01',
    ]);
  });

  test('without keepWithin, a new unverified backup is not kept by that rule', () => {
    const { reasons } = decide([...sixDays, backup('2026-11-21', { verified: false })], { keepLast: 1 });
    expect(reasons['2026-11-21']).toEqual(['no newer verified backup exists', 'last 1 of 1 (not counted: not verified)']);
  });

  test('keepWithin counts from the newest verified backup', () => {
    expect(decide(sixDays, { keepWithinMs: 2 * DAY_MS }, { nowMs: NOW + 365 * DAY_MS }).kept).toEqual(['2026-11-19', '2026-11-20']);
    expect(decide(sixDays, { keepWithinMs: 2 * DAY_MS + 1 }).kept).toEqual(['2026-11-18', '2026-11-19', '2026-11-20']);
  });

  test('a backup that several rules keep lists all of them', () => {
    expect(decide(sixDays, { keepLast: 1, keepDaily: 1, keepWithinMs: DAY_MS }).reasons['2026-11-20']).toEqual([
      'the newest verified backup',
      'last 1 of 1',
      'daily 2026-11-20',
      'within keepWithin',
    ]);
  });

  test('an empty policy deletes nothing', () => {
    const { removed, reasons } = decide(sixDays, {});
    expect(removed).toEqual([]);
    expect(reasons['2026-11-15']).toEqual(['no rule is set for this command']);
  });

  test('without a backup there is no verdict', () => {
    expect(decide([], { keepLast: 1, keepWithinMs: 1 }).kept).toEqual([]);
  });
});

describe('backups that do not count', () => {
  test('the last good backup is kept, even if it is older than the policy allows', () => {
    const backups = [backup('2020-01-01'), backup('2020-01-02', { verified: false }), backup('2020-01-03', { suspect: true })];
    const { removed, reasons } = decide(backups, { keepWithinMs: HOUR_MS });
    expect(removed).toEqual([]);
    expect(reasons['2020-01-01']).toContain('the last verified backup');
    expect(reasons['2020-01-02']).toContain('no newer verified backup exists');
  });

  test('damaged and suspect backups do not count against a limit', () => {
    const backups = [
      backup('2026-11-20T01:00:00Z'),
      backup('2026-11-20T02:00:00Z', { verified: false }),
      backup('2026-11-20T03:00:00Z', { suspect: true }),
    ];
    const { removed, reasons } = decide(backups, { keepDaily: 1 });
    expect(removed).toEqual([]);
    expect(reasons['2026-11-20T01:00:00Z']).toContain('daily 2026-11-20');
    expect(reasons['2026-11-20T02:00:00Z']).toContain('daily 2026-11-20 (not counted: not verified)');
    expect(reasons['2026-11-20T03:00:00Z']).toContain('daily 2026-11-20 (not counted: suspect)');
  });

  test('they are removed if no rule keeps them and a newer verified backup exists', () => {
    const backups = [backup('2026-11-18', { suspect: true }), backup('2026-11-19', { verified: false }), backup('2026-11-20')];
    const { removed, reasons } = decide(backups, { keepLast: 1 });
    expect(removed).toEqual(['2026-11-18', '2026-11-19']);
    expect(reasons['2026-11-18']![0]).toBe('suspect');
    expect(reasons['2026-11-19']![0]).toBe('not verified');
  });

  test('nothing is removed without a good backup', () => {
    expect(
      decide(
        sixDays.map((each) => ({ ...each, verified: false })),
        { keepLast: 1, keepWithinMs: 1 },
      ).removed,
    ).toEqual([]);
  });

  test('future-dated backups are kept, but do not count', () => {
    const backups = [...sixDays, backup('2031-01-01')];
    const { removed, reasons } = decide(backups, { keepLast: 6 });
    expect(removed).toEqual([]);
    expect(reasons['2031-01-01']).toEqual(['dated in the future', 'no newer verified backup exists']);
    expect(decide([backup('2026-11-20'), backup('2031-01-01')], { keepDaily: 1 }).reasons['2026-11-20']).toContain(
      'the last verified backup',
    );
  });

  test('a clock that went back to 1970 removes nothing', () => {
    expect(decide(sixDays, { keepLast: 1 }, { nowMs: 0 }).removed).toEqual([]);
  });
});

describe('backups with a shortfall', () => {
  const short = (times: readonly string[]): RetentionBackup[] =>
    times.map((time) => backup(`2026-11-21T${time}:00Z`, { hasShortfall: true }));

  test('the retries of one Job displace only one good backup', () => {
    const { kept } = decide([...sixDays, ...short(['06:00', '06:01', '06:03', '06:12'])], { keepLast: 3 });
    expect(kept).toEqual(['2026-11-19', '2026-11-20', '2026-11-21T06:01:00Z', '2026-11-21T06:03:00Z', '2026-11-21T06:12:00Z']);
  });

  test('so do the retries of a partial backup, which each name the attempt before them', () => {
    const attempts = ['06:00', '06:01', '06:03', '06:12'].map((time) => backup(`2026-11-21T${time}:00Z`));
    const retries = attempts.slice(1).map((retry, index) => ({ ...retry, afterPartial: attempts[index]!.id }));
    const { kept } = decide([...sixDays, attempts[0]!, ...retries], { keepLast: 3 });
    expect(kept).toEqual(['2026-11-19', '2026-11-20', ...retries.map(({ id }) => id)]);
  });

  test('count once their runs are apart, so that a lasting shortfall keeps no more than the rule says', () => {
    const runs = short(['06:00', '07:00', '08:00', '09:00']);
    expect(decide([...sixDays, ...runs], { keepLast: 3 }).kept).toEqual(runs.slice(1).map(({ id }) => id));
  });
});

describe('pins', () => {
  test('a held backup is kept, with the reason for the hold', () => {
    const { kept, reasons } = decide(sixDays, { keepLast: 1 }, { pins: [{ id: '2026-11-16', reason: 'held: before upgrade' }] });
    expect(kept).toEqual(['2026-11-16', '2026-11-20']);
    expect(reasons['2026-11-16']).toEqual(['held: before upgrade']);
  });

  test('all pins of a backup are listed', () => {
    const pins = ['held: audit', 'base of the recovery window since 2026-11-16'].map((reason) => ({ id: '2026-11-16', reason }));
    expect(decide(sixDays, { keepLast: 1 }, { pins }).reasons['2026-11-16']).toEqual(pins.map(({ reason }) => reason));
  });
});

describe('the cap', () => {
  test('one run removes the oldest backups up to the cap, and reports those that a later run will remove', () => {
    const month = Array.from({ length: 30 }, (_, day) => backup(`2026-10-${String(day + 1).padStart(2, '0')}`));
    const { removed, kept, reasons } = decide(month, { keepLast: 3, maxRemovals: 10 });
    expect(removed).toEqual(month.slice(0, 10).map(({ id }) => id));
    expect(kept).toHaveLength(20);
    expect(reasons['2026-10-11']![0]).toBe('a later run will remove it: each run removes at most 10');
    expect(decide(month, { keepLast: 3, maxRemovals: 0 }).removed).toEqual([]);
  });
});

describe('generations', () => {
  const mixed = [...sixDays, backup('2026-11-21', { generationId: 'two' }), backup('2026-11-22', { generationId: 'two' })];

  test('rules count each generation separately', () => {
    expect(decide(mixed, { keepLast: 1 }, { generations: [ONE, TWO] }).kept).toEqual(['2026-11-20', '2026-11-22']);
    expect(decide(mixed, { keepDaily: 3 }, { generations: [ONE, TWO] }).kept).toEqual([
      '2026-11-18',
      '2026-11-19',
      '2026-11-20',
      '2026-11-21',
      '2026-11-22',
    ]);
  });

  test('the newest verified backup of an earlier generation is kept', () => {
    const { reasons } = decide([...sixDays, backup('2026-11-22', { generationId: 'two' })], { keepLast: 1 }, { generations: [ONE, TWO] });
    expect(reasons['2026-11-20']).toContain('the newest verified backup of an earlier generation');
  });

  test.each([
    ['from an earlier generation, so new backups never displace it (see release)', {}],
    ['imported, so new backups never displace it (see release)', { state: 'imported' }],
    ['from an earlier generation, so new backups never displace it (see delete)', { isReleased: true, isOrderKnown: false }],
  ] as const)('the first reason says "%s", but keeps nothing by itself', (reason, changes) => {
    const { kept, reasons } = decide(mixed, { keepLast: 2 }, { generations: [{ ...ONE, ...changes }, TWO] });
    expect(kept).toEqual(['2026-11-19', '2026-11-20', '2026-11-21', '2026-11-22']);
    expect(reasons['2026-11-19']).toEqual([reason, 'last 2 of 2']);
    expect(reasons['2026-11-20']![0]).toBe(reason);
    expect(reasons['2026-11-21']).toEqual(['last 2 of 2']);
  });

  test('a hold is named before the generation, and a released generation is not named', () => {
    const pins = [{ id: '2026-11-20', reason: 'held: audit' }];
    expect(decide(mixed, { keepLast: 1 }, { generations: [ONE, TWO], pins }).reasons['2026-11-20']![0]).toBe('held: audit');
    const { reasons } = decide(mixed, { keepLast: 3 }, { generations: [{ ...ONE, isReleased: true }, TWO] });
    expect(reasons['2026-11-20']).toEqual(['last 3 of 3']);
  });

  test('earlier generations lose nothing while a later generation is not accepted', () => {
    const { removed, reasons } = decide(mixed, { keepLast: 1 }, { generations: [ONE, { ...TWO, state: 'unaccepted' }] });
    expect(removed).toEqual(['2026-11-21']);
    expect(reasons['2026-11-15']).toEqual(['a later generation is not accepted yet']);
  });

  test('a released generation expires once a later generation has a verified backup', () => {
    const generations = [{ ...ONE, isReleased: true }, TWO];
    expect(decide(mixed, { keepLast: 3 }, { generations }).kept).toEqual(['2026-11-20', '2026-11-21', '2026-11-22']);
    expect(decide(mixed, { keepLast: 2 }, { generations }).kept).toEqual(['2026-11-21', '2026-11-22']);
    const unverified = mixed.map((each) => (each.generationId === 'two' ? { ...each, verified: false } : each));
    const { kept, reasons } = decide(unverified, { keepLast: 1 }, { generations });
    expect(kept).toContain('2026-11-20');
    expect(reasons['2026-11-20']).toContain('the newest verified backup');
  });

  test('after a restore to an older revision, the newest backup by time is kept', () => {
    const { kept } = decide(mixed, { keepLast: 1 }, { generations: [ONE, TWO] });
    expect(kept).toContain('2026-11-22');
  });

  test('backups of an unknown generation are kept', () => {
    const { removed, reasons } = decide([...sixDays, backup('2026-11-01', { generationId: 'three' })], { keepLast: 9 });
    expect(removed).toEqual([]);
    expect(reasons['2026-11-01']).toEqual(['its generation is unknown', 'no newer verified backup exists']);
  });
});

describe('the check for `delete`', () => {
  const input: RetentionInput = {
    backups: sixDays,
    pins: [{ id: '2026-11-16', reason: 'held: audit' }],
    nowMs: NOW,
    generations: [ONE],
    policy: NOTHING,
  };

  test('applies the guards, but not the rules', () => {
    expect(guardsAgainst(input, '2026-11-15').guards).toEqual([]);
    expect(guardsAgainst(input, '2026-11-16').guards).toEqual(['held: audit']);
    expect(guardsAgainst(input, '2026-11-20').guards).toEqual(['the newest verified backup']);
    expect(guardsAgainst(input, 'not there').guards).toEqual([]);
  });
});

describe('the check for `copy`', () => {
  test('refuses a copy that a later run would remove', () => {
    const input = { backups: sixDays, pins: [], nowMs: NOW, generations: [ONE], policy: { ...NOTHING, keepLast: 2, maxRemovals: 0 } };
    expect(wouldKeep(input, backup('2026-11-14'))).toBe(false);
    expect(wouldKeep(input, backup('2026-11-15'))).toBe(false);
    expect(wouldKeep(input, backup('2026-11-21'))).toBe(true);
    expect(wouldKeep({ ...input, pins: [{ id: '2026-11-14', reason: 'held' }] }, backup('2026-11-14'))).toBe(true);
    expect(wouldKeep({ ...input, backups: [] }, backup('2026-11-14'))).toBe(true);
  });
});

describe('a discontinuity', () => {
  const days = ['2026-11-15', '2026-11-16', '2026-11-17', '2026-11-18'].map((day) => backup(day));
  const discontinuities = [days[2]!];

  test('is kept, and so is the newest verified backup before it', () => {
    const { kept, reasons } = decide(days, { keepLast: 1 }, { discontinuities });
    expect(kept).toEqual(['2026-11-16', '2026-11-17', '2026-11-18']);
    expect(reasons['2026-11-16']).toEqual([
      'the newest verified backup before 2026-11-17, which may come from a different etcd cluster (see accept-cluster)',
    ]);
    expect(decide(days, { keepLast: 1 }).kept).toEqual(['2026-11-18']);
  });

  test('also protects that backup on a store without the discontinuity', () => {
    expect(decide([days[0]!, days[1]!, days[3]!], { keepLast: 1 }, { discontinuities }).kept).toEqual(['2026-11-16', '2026-11-18']);
  });

  test('protects an older backup if the newest one is suspect', () => {
    const withSuspect = days.with(1, { ...days[1]!, suspect: true });
    expect(decide(withSuspect, { keepLast: 1 }, { discontinuities }).kept).toEqual(['2026-11-15', '2026-11-17', '2026-11-18']);
  });
});

describe('timestamps that contradict the data', () => {
  const uncertain = (time: string, afterMs: string | undefined, beforeMs: string | undefined): RetentionBackup => ({
    ...backup(time),
    doubt: {
      afterMs: afterMs === undefined ? undefined : Date.parse(afterMs),
      beforeMs: beforeMs === undefined ? undefined : Date.parse(beforeMs),
    },
  });

  test('a backup with an uncertain time does not count toward a rule, and justifies no removal', () => {
    const newest = uncertain('2026-11-21', '2026-11-20T06:00:00Z', undefined);
    expect(decide([...sixDays, newest], { keepLast: 2 }).kept).toEqual(['2026-11-19', '2026-11-20', '2026-11-21']);
  });

  test('such a backup is removed only if no time between its neighbors would keep it', () => {
    const between = uncertain('2026-11-17T06:00:01Z', '2026-11-17T06:00:00Z', '2026-11-18T06:00:00Z');
    expect(decide([...sixDays, between], { keepDaily: 3 }).removed).toContain(between.id);
    // On the 17th, it would be the fourth day.
    expect(decide([...sixDays, between], { keepDaily: 4 }).reasons[between.id]).toEqual([
      'its time is uncertain, and keepDaily may need it',
    ]);
    const sameDay = uncertain('2026-11-18T06:00:01Z', '2026-11-18T06:00:00Z', '2026-11-18T08:00:00Z');
    expect(decide([...sixDays, backup('2026-11-18T08:00:00Z'), sameDay], { keepDaily: 9 }).removed).toContain(sameDay.id);
  });

  test('one backup from a clock that is 60 days ahead does not make all others too old for keepWithin', () => {
    const ahead = backup('2027-01-20');
    const late = { nowMs: Date.parse('2027-01-20T07:00:00Z') };
    expect(decide([...sixDays, ahead], { keepWithinMs: 7 * DAY_MS }, late).kept).toEqual([
      '2026-11-17',
      '2026-11-18',
      '2026-11-19',
      '2026-11-20',
      '2027-01-20',
    ]);
  });

  test('a released generation is not compared with one that may be older', () => {
    const two = ['2026-11-21', '2026-11-22'].map((day) => backup(day, { generationId: 'two' }));
    const released = { ...ONE, isReleased: true };
    expect(decide([...sixDays, ...two], { keepLast: 1 }, { generations: [released, TWO] }).kept).toEqual(['2026-11-22']);
    const unknown = decide([...sixDays, ...two], { keepLast: 1 }, { generations: [{ ...released, isOrderKnown: false }, TWO] });
    expect(unknown.kept).toEqual(['2026-11-20', '2026-11-22']);
  });

  test('undated imports do not count toward a rule, and only `delete` removes them, except for the last one', () => {
    const undated = ['a', 'b'].map((id) => ({ ...backup('2026-11-22'), id, undated: true }));
    expect(decide([...sixDays, ...undated], { keepLast: 1 }).kept).toEqual(['2026-11-20', 'a', 'b']);
    const input = { backups: undated, pins: [], nowMs: NOW, generations: [ONE] };
    expect(guardsAgainst(input, 'a')).toEqual({ guards: [], newer: 'b' });
    expect(guardsAgainst({ ...input, backups: undated.slice(0, 1) }, 'a').guards).toEqual(['the last verified backup']);
  });
});
