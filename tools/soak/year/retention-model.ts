/** The retention rules as the manual states them, for UTC. It shares no code with src/retention. Pure. */
import type { KeepRules } from '../../../src/retention/types.ts';
import { DAY_MS, HOUR_MS } from './clock.ts';

export interface TakenBackup {
  readonly id: string;
  readonly timeMs: number;
  /** The hour that the workload had last written to etcd. */
  readonly hourMs: number;
}

/** January 1, 1970 was a Thursday, and weeks start on Monday. */
const DAYS_SINCE_MONDAY = 3;

/** @param backups oldest first, like the result */
export function keptBy(rules: KeepRules, backups: readonly TakenBackup[]): TakenBackup[] {
  const newestOfEach = (count: number, periodOf: (timeMs: number) => unknown): TakenBackup[] => {
    const newest = new Map(backups.map((backup) => [periodOf(backup.timeMs), backup]));
    return [...newest.values()].reverse().slice(0, count);
  };
  const kept = new Set([
    ...within(rules.keepWithinMs, backups),
    ...backups.toReversed().slice(0, rules.keepLast),
    ...newestOfEach(rules.keepHourly, (ms) => Math.floor(ms / HOUR_MS)),
    ...newestOfEach(rules.keepDaily, (ms) => Math.floor(ms / DAY_MS)),
    ...newestOfEach(rules.keepWeekly, (ms) => Math.floor((ms / DAY_MS + DAYS_SINCE_MONDAY) / 7)),
    ...newestOfEach(rules.keepMonthly, (ms) => new Date(ms).toISOString().slice(0, 'YYYY-MM'.length)),
    ...newestOfEach(rules.keepYearly, (ms) => new Date(ms).getUTCFullYear()),
  ]);
  const hasRules = kept.size > 0;
  return backups.filter((backup) => !hasRules || kept.has(backup));
}

/** A pause between two backups counts as at most half of the period. */
function within(periodMs: number, backups: readonly TakenBackup[]): TakenBackup[] {
  const kept: TakenBackup[] = [];
  let ageMs = 0;
  for (const backup of backups.toReversed()) {
    const newer = kept.at(-1) ?? backup;
    ageMs += Math.min(newer.timeMs - backup.timeMs, periodMs / 2);
    if (ageMs >= periodMs) break;
    kept.push(backup);
  }
  return kept;
}
