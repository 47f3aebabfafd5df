/** Summarizes the backups and drills of a cluster over the last 90 days, for the status page. */
import { isFaulty } from '../../catalog/copies.ts';
import { type Catalog, isProved } from '../../catalog/types.ts';
import { timeOfId } from '../../format/ids.ts';
import { combineDays, type RunDay, startOfDay } from '../../runs/day.ts';
import type { RecordedDays } from '../../runs/read-days.ts';
import { maximum } from '../../util/values.ts';
import { DAY_MS } from '../../util/units.ts';

export const TIMELINE_DAYS = 90;

export function timelineStartOf(nowMs: number): number {
  return startOfDay(nowMs) - (TIMELINE_DAYS - 1) * DAY_MS;
}

/**
 * Adds the record of runs to the days of the existing backups. These still cover the time before the record, imports,
 * and later damage.
 */
export function withRecordedDays(
  days: readonly RunDay[],
  recorded: Pick<RecordedDays, 'days' | 'knownSinceMs'>,
  { backups }: Pick<Catalog, 'backups'>,
  nowMs: number,
): { readonly days: RunDay[]; readonly daysKnownSinceMs?: number } {
  const shown = recorded.days.filter(({ startMs }) => startMs >= timelineStartOf(nowMs) && startMs <= nowMs);
  const all = combineDays([...days, ...shown], Math.max);
  // A manifest that names a backup of an empty day shows that its host does not write the record.
  const filled = new Set(all.flatMap(({ startMs, backups: taken }) => (taken > 0 ? startMs : [])));
  const parentDays = backups.map(({ manifest }) => startOfDay(timeOfId(manifest.parent ?? '') ?? 0));
  const unrecorded = parentDays.filter((startMs) => startMs <= nowMs && !filled.has(startMs));
  const knownSinceMs = maximum([recorded.knownSinceMs, ...unrecorded.map((startMs) => startMs + DAY_MS)]);
  return { days: all, ...(knownSinceMs < Infinity && { daysKnownSinceMs: knownSinceMs }) };
}

/** Returns the days that have an existing backup or drill, oldest first. */
export function timelineOf(
  { backups, unreachable, drills: recorded }: Pick<Catalog, 'backups' | 'unreachable' | 'drills'>,
  nowMs: number,
): RunDay[] {
  const firstMs = timelineStartOf(nowMs);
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
