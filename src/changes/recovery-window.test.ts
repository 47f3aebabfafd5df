import { describe, expect, test } from 'vitest';
import { GENERATION_ONE, GENERATION_TWO } from '../../test/support/backups/manifests.ts';
import { catalogWith, HOUR, hourly, segment, START, steady } from '../../test/support/backups/timelines.ts';
import { dataTimeMs, recoveryWindow } from './recovery-window.ts';

describe('the recovery window', () => {
  test('starts with the oldest backup that has changes, and ends with the last change', () => {
    const window = recoveryWindow(catalogWith(steady(3)), hourly(24, 70))!;
    expect(window).toEqual({
      first: { generationId: GENERATION_ONE, revision: 340n, timeMs: START + 24 * HOUR },
      last: { generationId: GENERATION_ONE, revision: 800n, timeMs: START + 70 * HOUR },
      gaps: [],
    });
  });

  test('reports a gap with the points in time on both sides', () => {
    const backups = steady(2).filter(({ hour }) => hour !== 12);
    const window = recoveryWindow(catalogWith(backups), [...hourly(0, 10), ...hourly(14, 48)])!;
    expect(window.gaps).toEqual([
      {
        after: { generationId: GENERATION_ONE, revision: 200n, timeMs: START + 10 * HOUR },
        before: { generationId: GENERATION_ONE, revision: 280n, timeMs: START + 18 * HOUR },
        reason: 'compacted',
      },
    ]);
  });

  test('has no gap where the history in a backup closes it', () => {
    const backups = steady(2).map((backup) => ({ ...backup, first: backup.revision - 59 }));
    expect(recoveryWindow(catalogWith(backups), [...hourly(0, 13), ...hourly(18, 47)])!.gaps).toEqual([]);
  });

  test('continues after a restore of the cluster', () => {
    const catalog = catalogWith([...steady(1), { hour: 30, revision: 50, generationId: GENERATION_TWO }]);
    const window = recoveryWindow(catalog, [...hourly(0, 24), segment(31, 51, 60, GENERATION_TWO)])!;
    expect(window.last).toMatchObject({ generationId: GENERATION_TWO, revision: 60n });
    expect(window.gaps).toMatchObject([{ after: { revision: 340n }, before: { revision: 50n }, reason: 'other-history' }]);
  });

  test('ends with the backup that starts a new recording, but not with backups taken after recording has stopped', () => {
    const ended = (days: number) => recoveryWindow(catalogWith(steady(days)), hourly(0, 17))!.last.revision;
    expect(ended(1)).toBe(280n);
    expect(ended(2)).toBe(270n);
  });

  test('leaves out an emptied cluster, which --at skips', () => {
    const catalog = catalogWith([...steady(1), { hour: 30, revision: 50, generationId: GENERATION_TWO }]);
    const backups = catalog.backups.map((each) => (each.generationId === GENERATION_TWO ? { ...each, emptiedAfter: 'earlier' } : each));
    const window = recoveryWindow({ ...catalog, backups }, [...hourly(0, 24), segment(31, 51, 60, GENERATION_TWO)]);
    expect(window).toMatchObject({ last: { generationId: GENERATION_ONE, revision: 340n }, gaps: [] });
  });

  test('leaves out a lagging backup, which --at does not use as a base', () => {
    const catalog = catalogWith([
      { hour: 1, revision: 100 },
      { hour: 2, revision: 50 },
    ]);
    const backups = catalog.backups.map((each) => (each.manifest.revision === '50' ? { ...each, behind: 'earlier' } : each));
    expect(recoveryWindow({ ...catalog, backups }, [segment(1, 41, 100), segment(3, 101, 120)])?.first.revision).toBe(100n);
    expect(recoveryWindow({ ...catalog, backups }, [segment(1, 41, 90)])).toBeUndefined();
  });

  test('does not start before its oldest backup, even if the cluster was idle until then', () => {
    const window = recoveryWindow(catalogWith([{ hour: 9, revision: 50 }]), [segment(1, 41, 50), segment(10, 51, 60)])!;
    expect(window.first.timeMs).toBe(START + 9 * HOUR);
  });

  test('does not exist without changes', () => {
    expect(recoveryWindow(catalogWith(steady(1)), [])).toBeUndefined();
  });
});

test('an older revision in a backup is dated by when the cluster reached it', () => {
  const catalog = catalogWith([1, 2, 3, 4, 5].map((hour) => ({ hour, revision: hour * 100, first: 50 })));
  const hourOf = (revision: bigint) => (dataTimeMs(catalog.backups.at(-1)!, revision, catalog, []) - START) / HOUR;
  expect([500n, 300n, 250n].map(hourOf)).toEqual([5, 3, 3]);
});
