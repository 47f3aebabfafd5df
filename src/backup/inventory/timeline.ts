/** Summarizes the backups and drills of a cluster over the last 90 days, for the status page. */
import { isFaulty } from '../../catalog/copies.ts';
import { type Catalog, isProved } from '../../catalog/types.ts';
import { DAY_MS } from '../../util/units.ts';

/** One day in UTC. The inventory omits days without a backup or drill. */
export interface TimelineDay {
  /** In ms since the epoch. */
  readonly startMs: number;
  readonly backups: number;
  /** The number of backups that are partial or damaged. */
  readonly faulty: number;
  readonly proved: number;
  /** The worst drill of the day. */
  readonly drill: 'ok' | 'failed' | undefined;
}

export const TIMELINE_DAYS = 90;

export function startOfDay(ms: number): number {
  return Math.floor(ms / DAY_MS) * DAY_MS;
}

/** Returns the days oldest first. Retention removes old backups, so the first weeks have fewer. */
export function timelineOf(
  { backups, unreachable, drills: recorded }: Pick<Catalog, 'backups' | 'unreachable' | 'drills'>,
  nowMs: number,
): TimelineDay[] {
  const firstMs = startOfDay(nowMs) - (TIMELINE_DAYS - 1) * DAY_MS;
  const isShown = (ms: number): boolean => ms >= firstMs && ms <= nowMs;
  const byDay = Map.groupBy(
    // Imported backups count, as in the backup history, unless their time is unknown.
    backups.filter(({ asOfMs, undated }) => undated !== true && isShown(asOfMs)),
    ({ asOfMs }) => startOfDay(asOfMs),
  );
  const drills = new Map<number, 'ok' | 'failed'>();
  for (const { time, outcome } of recorded.map(({ check }) => check)) {
    const atMs = Date.parse(time);
    if (!isShown(atMs) || (outcome !== 'ok' && outcome !== 'failed')) continue;
    if (outcome === 'failed' || !drills.has(startOfDay(atMs))) drills.set(startOfDay(atMs), outcome);
  }
  return [...new Set([...byDay.keys(), ...drills.keys()])]
    .sort((a, b) => a - b)
    .map((startMs) => {
      const taken = byDay.get(startMs) ?? [];
      return {
        startMs,
        backups: taken.length,
        faulty: taken.filter((backup) => isFaulty(backup, unreachable)).length,
        proved: taken.filter(isProved).length,
        drill: drills.get(startMs),
      };
    });
}
