/** The counts of one day in the timeline of the status page. Pure. */
import { DAY_MS } from '../util/units.ts';

/** One day in UTC. */
export interface RunDay {
  /** In ms since the epoch. */
  readonly startMs: number;
  readonly backups: number;
  /** The number of backups that are partial or damaged. */
  readonly faulty: number;
  readonly proved: number;
  /** The worst drill of the day. */
  readonly drill?: 'ok' | 'failed' | undefined;
}

export function startOfDay(ms: number): number {
  return Math.floor(ms / DAY_MS) * DAY_MS;
}

/** Returns the start of each day that has a part of this time. Its end is exclusive. */
export function daysOverlapping(fromMs: number, toMs: number): number[] {
  const firstMs = startOfDay(fromMs);
  return Array.from({ length: Math.max(0, Math.ceil((toMs - firstMs) / DAY_MS)) }, (_, index) => firstMs + index * DAY_MS);
}

/** Returns one entry for each day, oldest first. */
export function combineDays(days: readonly RunDay[], combine: (a: number, b: number) => number): RunDay[] {
  const merge = (a: RunDay, b: RunDay): RunDay => ({
    startMs: a.startMs,
    backups: combine(a.backups, b.backups),
    faulty: combine(a.faulty, b.faulty),
    proved: combine(a.proved, b.proved),
    drill: b.drill === 'failed' ? b.drill : (a.drill ?? b.drill),
  });
  const byDay = Map.groupBy(days, ({ startMs }) => startMs);
  return Array.from(byDay.values(), (ofDay) => ofDay.reduce(merge)).sort((a, b) => a.startMs - b.startMs);
}
