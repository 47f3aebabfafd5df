import { expect, test } from 'vitest';
import { Backlog } from './backlog.ts';

const change = { created: false, revision: 11n, events: [{ deleted: false, record: Buffer.alloc(0) }] };
const progress = { ...change, events: [] };

test('the changes from before the start of a watch arrive late, and the later ones do not', () => {
  const backlog = new Backlog();
  backlog.startWatch(10n);
  backlog.observe({ ...progress, created: true }, 1000);
  expect([10n, 11n].map((revision) => backlog.continuesAfter(revision, 1000))).toEqual([true, false]);
});

test('after a stall, changes arrive late until a progress response, or for one interval without any', () => {
  const backlog = new Backlog();
  backlog.startWatch(10n);
  const isLate = (response: typeof change, nowMs: number): boolean => {
    backlog.observe(response, nowMs);
    return backlog.continuesAfter(10n, nowMs);
  };
  expect([isLate(progress, 1000), isLate(change, 6000)]).toEqual([false, false]);
  expect([isLate(change, 60_000), isLate(change, 60_001), isLate(progress, 60_002)]).toEqual([true, true, false]);
  expect([isLate(change, 120_000), isLate(change, 125_000)]).toEqual([true, false]);
});
