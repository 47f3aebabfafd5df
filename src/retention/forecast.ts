/** Predicts what keep rules will keep of the backups that a schedule takes. */
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { isEmptyPolicy } from './rules.ts';
import type { KeepRules } from './types.ts';

/**
 * Estimates how many backups the rules keep once the schedule has run for long enough. The true number varies by a few
 * with the calendar.
 * @param withinMs counts only the backups that are younger than this
 */
export function keptCountOf(rules: KeepRules, intervalMs: number, withinMs = Infinity): number {
  if (isEmptyPolicy(rules)) return Math.ceil(withinMs / intervalMs);
  const keptWithin = rules.keepWithinMs > 0 ? Math.max(2, Math.ceil(rules.keepWithinMs / intervalMs)) : 0;
  const tiers = [
    [Math.max(rules.keepLast, keptWithin), intervalMs],
    [rules.keepHourly, HOUR_MS],
    [rules.keepDaily, DAY_MS],
    [rules.keepWeekly, 7 * DAY_MS],
    [rules.keepMonthly, 31 * DAY_MS],
    [rules.keepYearly, 366 * DAY_MS],
  ] as const;
  let kept = 0;
  let coveredMs = 0;
  // Each rule adds only the periods that the finer rules do not reach.
  for (const [count, periodMs] of tiers) {
    const stepMs = Math.max(periodMs, intervalMs);
    const periods = Math.min(count, Math.ceil(withinMs / stepMs));
    const shared = kept === 0 ? 0 : Math.max(1, Math.floor(coveredMs / stepMs));
    kept += Math.max(0, periods - shared);
    coveredMs = Math.max(coveredMs, periods * stepMs);
  }
  return kept;
}
