/** The one retention that the manual, the help, `init`, the examples and the chart recommend. */
import { formatDuration, HOUR_MS } from '../util/units.ts';
import type { KeepRules } from './types.ts';

export const NO_RULES: KeepRules = {
  keepWithinMs: 0,
  keepLast: 0,
  keepHourly: 0,
  keepDaily: 0,
  keepWeekly: 0,
  keepMonthly: 0,
  keepYearly: 0,
};

/**
 * Keeps the last backup before a mistake for a day after the mistake. Only `keepWithin` can: under every other rule, an
 * extra run displaces a backup. Two days suffice for any schedule, because the gap around the mistake counts as at most
 * half of `keepWithin`.
 */
export const RECOMMENDED: KeepRules = { ...NO_RULES, keepWithinMs: 48 * HOUR_MS, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 };

export const RECOMMENDED_FLAGS = flagsOf(RECOMMENDED);

export function flagsOf(rules: KeepRules): string {
  const options = Object.entries(optionsOf(rules)).filter(([name]) => name.startsWith('keep'));
  return options.map(([name, value]) => `--${name.replace('keep', 'keep-').toLowerCase()} ${value}`).join(' ');
}

/** Returns the rules as they are written in a configuration file. */
export function optionsOf({ keepWithinMs, ...counts }: KeepRules): Readonly<Record<string, string | number>> {
  return {
    ...(keepWithinMs > 0 && { keepWithin: formatDuration(keepWithinMs) }),
    ...Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)),
  };
}
