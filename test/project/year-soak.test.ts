import { expect, test } from 'vitest';
import { DAY_MS, START_MS } from '../../tools/soak/year/clock.ts';
import type { Signal } from '../../tools/soak/year/types.ts';
import { boundedViolations, loudViolations, quietViolations, surplusCheckViolations } from '../../tools/soak/year/verdicts.ts';

function hoursWith(count: number, kind: Signal['kind'], name: string) {
  return Array.from({ length: count }, () => ({ hourMs: START_MS, signals: [{ kind, name, detail: '' }] }));
}

test('a quiet year may have an occasional warning, but no repeated one and no alert', () => {
  expect(quietViolations(hoursWith(2, 'warning', 'late'))).toEqual([]);
  expect(quietViolations(hoursWith(3, 'warning', 'late'))).toHaveLength(3);
  expect(quietViolations(hoursWith(1, 'alert', 'EtcdWardenGone'))).toHaveLength(1);
});

test('a failure must be reported outside the log, and as what it is', () => {
  const incident = { name: 'pruning fails', reportedAs: /retention/, sparesBackups: true, begin: () => {} };
  expect(loudViolations(incident, hoursWith(1, 'notification', 'retention-failed'))).toEqual([]);
  expect(loudViolations(incident, hoursWith(1, 'warning', 'retention-failed'))).toMatchObject([{ promise: 'loud' }]);
  expect(loudViolations(incident, hoursWith(1, 'alert', 'EtcdWardenJobFails'))).toMatchObject([{ promise: 'loud' }, { promise: 'quiet' }]);
});

test('usage may grow with the kept backups, but not with age', () => {
  const at = (day: number, keptBackups: number) => ({ hourMs: START_MS + day * DAY_MS, keptBackups, usage: { requests: day } });
  expect(boundedViolations([at(200, 10), at(400, 20)])).toEqual([]);
  expect(boundedViolations([at(200, 10), at(400, 12)])).toMatchObject([{ what: 'requests grow with age' }]);
});

test('a kept backup may collect a check every 15 days, but not one from each of three hosts', () => {
  const afterYear = (count: number) => surplusCheckViolations(new Map([['20410101T000000000Z-3m5674', count]]), Date.UTC(2042, 0, 1));
  expect(afterYear(25)).toEqual([]);
  expect(afterYear(75)).toMatchObject([{ what: 'a backup is checked too often' }]);
});

test('the last backup before a week without power may get the missed verification and drill too', () => {
  const after = (days: number, count: number) =>
    surplusCheckViolations(new Map([['20410101T000000000Z-3m5674', count]]), START_MS + days * DAY_MS).length;
  expect([after(0, 3), after(0, 4), after(7, 5), after(7, 6)]).toEqual([0, 1, 0, 1]);
});
