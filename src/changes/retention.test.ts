import { describe, expect, test } from 'vitest';
import { catalogWith, HOUR, hourly, type Seeded, segment, START, steady } from '../../test/support/backups/timelines.ts';
import { type Random, seeded } from '../../test/support/random.ts';
import { retentionView } from '../catalog/retention-view.ts';
import type { Backup } from '../catalog/types.ts';
import { applyRetention } from '../retention/apply.ts';
import { neededBackups, obsoleteSegments } from './retention.ts';
import { chooseSegments } from './segments/segments.ts';

describe('retention with a change log', () => {
  const keepMs = 24 * HOUR;

  test('keeps the last backup before the window, and removes the changes before that backup', () => {
    const catalog = catalogWith(steady(4));
    const segments = hourly(0, 95);
    const nowMs = START + 95 * HOUR;
    const needed = neededBackups(catalog, 'a', { segments, keepMs }, nowMs);
    expect(needed).toEqual([{ id: catalog.backups[11]!.id, reason: 'needed by changes since 2026-11-03T18:00:00Z' }]);
    expect(obsoleteSegments(catalog, ['a'], { segments, keepMs }, nowMs)).toEqual(hourly(0, 66));
  });

  test('removes no change before a newer backup exists', () => {
    const catalog = catalogWith([{ hour: 0, revision: 100 }]);
    expect(obsoleteSegments(catalog, ['a'], { segments: hourly(0, 200), keepMs }, START + 200 * HOUR)).toEqual([]);
  });

  test('removes changes that continue no backup once they are a day old', () => {
    const catalog = catalogWith([
      { hour: 0, revision: 100 },
      { hour: 20, revision: 300 },
    ]);
    const lost = hourly(11, 15);
    const segments = [...hourly(0, 10), ...lost];
    const longMs = 1000 * HOUR;
    expect(obsoleteSegments(catalog, ['a'], { segments, keepMs: longMs }, START + 30 * HOUR)).toEqual([]);
    expect(obsoleteSegments(catalog, ['a'], { segments, keepMs: longMs }, START + 40 * HOUR)).toEqual(lost);
  });

  test('needs every chain, and removes nothing, if the length of the window is unknown', () => {
    const catalog = catalogWith(steady(2));
    const changes = { segments: [...hourly(0, 10), ...hourly(14, 40)], keepMs: undefined };
    const ids = neededBackups(catalog, 'a', changes, START + 5000 * HOUR).map(({ id }) => id);
    expect(ids).toEqual([catalog.backups[0]!.id, catalog.backups[3]!.id]);
    expect(obsoleteSegments(catalog, ['a'], changes, START + 5000 * HOUR)).toEqual([]);
  });

  test('removes old changes although the rules keep only the backups of the last day', () => {
    const longMs = 7 * 24 * HOUR;
    const rules = { keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0, keepYearly: 0, keepWithinMs: 0 };
    const policy = { ...rules, keepLast: 4, timeZone: 'UTC', maxRemovals: 100 };
    let backups: Seeded[] = [];
    let segments: Listed[] = [];
    for (let hour = 0; hour <= 40 * 24; hour += 6) {
      backups.push({ hour, revision: 100 + hour * 10 });
      if (hour > 0) segments.push(segment(hour, 41 + hour * 10, 100 + hour * 10));
      const nowMs = START + hour * HOUR + 60_000;
      const catalog = catalogWith(backups);
      const needed = neededBackups(catalog, 'a', { segments, keepMs: longMs }, nowMs, { forLaterWindows: true });
      const verdicts = applyRetention({ ...retentionView(catalog, 'a', needed), policy, nowMs });
      backups = backups.filter((_, index) => verdicts.some(({ id, action }) => id === catalog.backups[index]!.id && action === 'keep'));
      const left = catalogWith(backups);
      const gone = new Set(obsoleteSegments(left, ['a'], { segments, keepMs: longMs }, nowMs));
      segments = segments.filter((each) => !gone.has(each));
      expect(backups.length).toBeLessThanOrEqual(8);
      for (let ago = 0; ago <= Math.min(hour, 7 * 24); ago += 5)
        expect(canRestore(left.backups, segments, BigInt(100 + (hour - ago) * 10)), `${ago} hours before hour ${hour}`).toBe(true);
    }
    // At most half a window more is kept.
    expect(segments[0]!.storedMs).toBeGreaterThan(START + (40 - 11) * 24 * HOUR);
  });

  test('a segment stored with a slow clock does not end the window', () => {
    const catalog = catalogWith(steady(10));
    const segments = hourly(0, 220);
    const nowMs = START + 230 * HOUR;
    const keep = { keepMs: 72 * HOUR };
    const wrong = [...segments.slice(0, -1), { ...segments.at(-1)!, storedMs: START }];
    expect(neededBackups(catalog, 'a', { ...keep, segments: wrong }, nowMs)).toEqual(
      neededBackups(catalog, 'a', { ...keep, segments }, nowMs),
    );
    expect(obsoleteSegments(catalog, ['a'], { ...keep, segments: wrong }, nowMs)).toEqual(
      obsoleteSegments(catalog, ['a'], { ...keep, segments }, nowMs),
    );
  });

  test('property: a restorable point in the window stays restorable, whatever else is removed', () => {
    for (let seed = 1; seed <= 60; seed += 1) {
      const random = seeded(seed);
      const { catalog, segments, nowMs } = randomWorld(random);
      const keep = { segments, keepMs: (5 + random.below(60)) * HOUR };
      const needed = new Set(neededBackups(catalog, 'a', keep, nowMs).map(({ id }) => id));
      const gone = new Set(obsoleteSegments(catalog, ['a'], keep, nowMs));
      const left = {
        backups: catalog.backups.filter(({ id }) => needed.has(id)),
        segments: segments.filter((each) => !gone.has(each)),
      };
      // The model: revision 10 * hour + 100 was written in this hour.
      const from = 100 + Math.floor((nowMs - keep.keepMs - START) / HOUR) * 10;
      for (let revision = Math.max(100, from); revision < 1300; revision += 3) {
        const isRecorded = segments.some(({ first, last }) => first <= BigInt(revision) && BigInt(revision) <= last);
        if (isRecorded && canRestore(catalog.backups, segments, BigInt(revision)))
          expect(canRestore(left.backups, left.segments, BigInt(revision)), `seed ${seed}, revision ${revision}`).toBe(true);
      }
    }
  });
});

type Listed = ReturnType<typeof segment>;

/** Follows the definition, without using the code under test. */
function canRestore(backups: readonly Backup[], segments: readonly Listed[], revision: bigint): boolean {
  return backups.some(({ manifest }) => {
    const last = BigInt(manifest.revision);
    if (last >= revision) return BigInt(manifest.compactRevision) <= revision;
    return chooseSegments(segments, last, revision) !== undefined;
  });
}

function randomWorld({ below }: Random) {
  const hours = 20 + below(100);
  const backups: Seeded[] = [];
  for (let hour = below(10); hour < hours; hour += 1 + below(15)) {
    const revision = 100 + hour * 10;
    backups.push({ hour, revision, first: Math.max(1, revision - below(3) * 40) });
  }
  const segments: Listed[] = [];
  for (let hour = below(10); hour < hours;) {
    const length = 1 + below(6);
    segments.push(segment(hour + length + below(2) * 5, 101 + hour * 10, 100 + (hour + length) * 10));
    hour += below(6) === 0 ? length + 1 + below(4) : Math.max(1, length - below(2));
  }
  return { catalog: catalogWith(backups), segments, nowMs: START + (hours + 6) * HOUR };
}

test('a forged name with a high revision does not end the window of the other segments', () => {
  const catalog = catalogWith(steady(10));
  const changes = { segments: hourly(0, 220), keepMs: 72 * HOUR };
  const forged = { ...changes, segments: [...changes.segments, segment(1, 9_000_000, 9_000_001)] };
  const nowMs = START + 230 * HOUR;
  const obsolete = obsoleteSegments(catalog, ['a'], forged, nowMs).map(({ key }) => key);
  expect(obsolete).toEqual(obsoleteSegments(catalog, ['a'], changes, nowMs).map(({ key }) => key));
  expect(obsolete.length).toBeGreaterThan(100);
  expect(neededBackups(catalog, 'a', forged, nowMs)).toEqual(neededBackups(catalog, 'a', changes, nowMs));
});
