/**
 * The keep rules of a policy, modeled on restic's `forget`: each rule keeps the newest backup of each period until it
 * reaches its count.
 */
import { formatDuration } from '../util/units.ts';
import type { KeepRules, RetentionBackup, RetentionPolicy, RetentionVerdict } from './types.ts';

interface Rule {
  readonly name: string;
  readonly count: (policy: KeepRules) => number;
  readonly period: (backup: Pick<RetentionBackup, 'id'>, names: CalendarNames) => string;
  /** `kept` counts from 1. */
  readonly reason: (period: string, kept: number, count: number) => string;
}

const RULES: readonly Rule[] = [
  { name: 'keepLast', count: (policy) => policy.keepLast, period: ({ id }) => id, reason: (_, kept, count) => `last ${kept} of ${count}` },
  { name: 'keepHourly', count: (policy) => policy.keepHourly, period: (_, { hour }) => hour, reason: (period) => `hourly ${period}` },
  { name: 'keepDaily', count: (policy) => policy.keepDaily, period: (_, { day }) => day, reason: (period) => `daily ${period}` },
  { name: 'keepWeekly', count: (policy) => policy.keepWeekly, period: (_, { week }) => week, reason: (period) => `weekly ${period}` },
  { name: 'keepMonthly', count: (policy) => policy.keepMonthly, period: (_, { month }) => month, reason: (period) => `monthly ${period}` },
  { name: 'keepYearly', count: (policy) => policy.keepYearly, period: (_, { year }) => year, reason: (period) => `yearly ${period}` },
];

/** By default, a Job has seven attempts, with pauses that add up to less than 11 minutes. */
const RETRY_PERIOD_MS = 30 * 60_000;

/** Calendar names are cached because they are slow to compute, and every backup with an uncertain time needs those of all newer backups. */
const namesCache = new WeakMap<object, { readonly timeZone: string; readonly names: CalendarNames }>();

function namesOf(backup: Pick<RetentionBackup, 'timeMs'>, { timeZone }: RetentionPolicy): CalendarNames {
  const found = namesCache.get(backup);
  if (found?.timeZone === timeZone) return found.names;
  const names = calendarNames(backup.timeMs, timeZone);
  namesCache.set(backup, { timeZone, names });
  return names;
}

export function isEmptyPolicy(policy: KeepRules): boolean {
  return policy.keepWithinMs <= 0 && RULES.every(({ count }) => count(policy) <= 0);
}

/** Describes a policy with the names of its options: `keepLast 3, keepDaily 7`. */
export function describePolicy(policy: KeepRules): string {
  const rules = RULES.flatMap(({ name, count }) => (count(policy) > 0 ? `${name} ${count(policy)}` : []));
  if (policy.keepWithinMs > 0) rules.push(`keepWithin ${formatDuration(policy.keepWithinMs)}`);
  return rules.join(', ') || 'keep all';
}

/** The periods of these rules begin at midnight. The name of an hour has its own offset. */
const DAY_RULES = RULES.filter(({ name }) => name !== 'keepLast' && name !== 'keepHourly');

/** Whether a rule that counts days keeps the backup, or has passed it over. The verdict then depends on the time zone. */
export function goesByDays(
  { action, reasons }: Pick<RetentionVerdict, 'action' | 'reasons'>,
  backup: Pick<RetentionBackup, 'id' | 'timeMs'>,
  policy: RetentionPolicy,
): boolean {
  const rules = DAY_RULES.filter(({ count }) => count(policy) > 0);
  if (action === 'remove') return rules.length > 0;
  return rules.some(({ period, reason }) => reasons.includes(reason(period(backup, namesOf(backup, policy)), 0, 0)));
}

export function isGood({ verified, suspect }: RetentionBackup): boolean {
  return verified && !suspect;
}

/**
 * Unverified and suspect backups are also kept, but not counted: a damaged backup must not displace an older good
 * backup from the same day.
 */
export function reasonsByRule(newestFirst: readonly RetentionBackup[], policy: RetentionPolicy): Map<string, string[]> {
  const reasons = new Map(newestFirst.map(({ id }): [string, string[]] => [id, []]));
  for (const { count, period, reason } of RULES) {
    const limit = count(policy);
    let kept = 0;
    let lastPeriod: string | undefined;
    for (const backup of newestFirst) {
      if (kept >= limit) break;
      const current = period(backup, namesOf(backup, policy));
      if (current === lastPeriod) continue;
      if (isGood(backup)) {
        kept += 1;
        lastPeriod = current;
        reasons.get(backup.id)!.push(reason(current, kept, limit));
      } else {
        reasons.get(backup.id)!.push(`${reason(current, kept + 1, limit)} (not counted: ${backup.suspect ? 'suspect' : 'not verified'})`);
      }
    }
  }
  for (const { id } of displacedByRetries(newestFirst, policy.keepLast)) reasons.get(id)!.push(`last ${policy.keepLast}, without retries`);
  // Backups that are newer than the newest verified backup have a negative age.
  const young = policy.keepWithinMs > 0 ? agesOf(newestFirst, policy) : [];
  for (const { backup, ageMs } of young) if (ageMs < policy.keepWithinMs) reasons.get(backup.id)!.push('within keepWithin');
  return reasons;
}

/**
 * A Job retries on exit code 3, and each attempt stores another backup that is partial or has a shortfall. Returns the
 * backups without a shortfall that `keepLast` would keep if those attempts counted as one.
 *
 * With `keepLast: 3`, the good backups g1, g2 and g3, and then the attempts a1, a2 and a3, the rule keeps only the
 * attempts. This adds g2 and g3. Later runs count, so a lasting shortfall does not keep them for ever.
 */
function displacedByRetries(newestFirst: readonly RetentionBackup[], keepLast: number): RetentionBackup[] {
  const good = newestFirst.filter(isGood);
  const partialIds = new Set(newestFirst.map(({ afterPartial }) => afterPartial));
  const runs: RetentionBackup[] = [];
  for (const backup of good) {
    if (runs.length >= keepLast) break;
    const next = runs.at(-1);
    const hasFailedJob = backup.hasShortfall === true || partialIds.has(backup.id);
    const wasRetried = hasFailedJob && next !== undefined && next.timeMs - backup.timeMs < RETRY_PERIOD_MS;
    if (!wasRetried) runs.push(backup);
  }
  const kept = new Set(good.slice(0, keepLast));
  return runs.filter((backup) => backup.hasShortfall !== true && !kept.has(backup));
}

/**
 * Returns the rules that would keep a backup at some time between its neighbors. The backup does not count toward their
 * limits.
 * @param newestFirst the backups whose time is certain
 */
export function reasonsForUncertainTime(
  { doubt: uncertainty, timeMs }: RetentionBackup,
  newestFirst: readonly RetentionBackup[],
  policy: RetentionPolicy,
): string[] {
  const newer = newestFirst.filter((backup) => isGood(backup) && backup.timeMs > timeMs);
  const next = newer.at(-1);
  const after = uncertainty?.afterMs === undefined ? undefined : { id: '', timeMs: uncertainty.afterMs };
  const rules = RULES.filter(({ count, period }) => {
    const limit = count(policy);
    const periodOf = (backup: Pick<RetentionBackup, 'id' | 'timeMs'>): string => period(backup, namesOf(backup, policy));
    let counted = 0;
    let last: string | undefined;
    for (const backup of newer) {
      if (counted >= limit) return false;
      const current = periodOf(backup);
      if (current !== last) counted += 1;
      last = current;
    }
    // In the same period as the next backup, this backup would not be the newest.
    return counted < limit && (next === undefined || after === undefined || periodOf(after) !== last);
  }).map(({ name }) => name);
  const nextAgeMs = next === undefined ? 0 : agesOf(newestFirst, policy).find(({ backup }) => backup === next)!.ageMs;
  return [...rules, ...(nextAgeMs < policy.keepWithinMs ? ['keepWithin'] : [])].map(
    (name) => `its time is uncertain, and ${name} may need it`,
  );
}

/**
 * Computes ages for `keepWithin` relative to the newest verified backup, not to the current time: old backups must not
 * expire while new backups are failing. A gap between two backups counts as at most half of `keepWithin`. Otherwise one
 * backup from a clock that is ahead would make all others too old.
 */
function agesOf(
  newestFirst: readonly RetentionBackup[],
  { keepWithinMs }: RetentionPolicy,
): { readonly backup: RetentionBackup; readonly ageMs: number }[] {
  let last = newestFirst.find(isGood) ?? newestFirst[0];
  let lastAgeMs = 0;
  return newestFirst.map((backup) => {
    const ageMs = lastAgeMs + Math.min(last!.timeMs - backup.timeMs, keepWithinMs / 2);
    if (isGood(backup)) [last, lastAgeMs] = [backup, ageMs];
    return { backup, ageMs };
  });
}

/** Creating a formatter takes about a hundred times as long as using it. */
const formatters = new Map<string, Intl.DateTimeFormat>();

/** The names of the periods that contain a point in time. Names of the same kind sort chronologically. */
interface CalendarNames {
  /** For example `2026-11-22 10h +01:00`. When DST repeats an hour, only the offset differs. */
  readonly hour: string;
  readonly day: string;
  /** The ISO 8601 week: weeks start on Monday, and week 1 contains the first Thursday of the year. */
  readonly week: string;
  readonly month: string;
  readonly year: string;
}

/** @throws RangeError for an unknown time zone, which configuration validation rejects earlier */
export function calendarNames(timeMs: number, timeZone: string): CalendarNames {
  const formatted = formatterOf(timeZone).formatToParts(timeMs);
  const parts = Object.fromEntries(formatted.map(({ type, value }) => [type, value]));
  const { year, month, day, hour, timeZoneName } = parts as Record<'year' | 'month' | 'day' | 'hour' | 'timeZoneName', string>;
  const date = `${year}-${month}-${day}`;
  return {
    // The zone name looks like `GMT+01:00`. For an offset of zero, some versions of ICU return only `GMT`.
    hour: `${date} ${hour}h ${timeZoneName.slice(3).padEnd(6, '+00:00')}`,
    day: date,
    week: isoWeek(Number(year), Number(month), Number(day)),
    month: `${year}-${month}`,
    year,
  };
}

function formatterOf(timeZone: string): Intl.DateTimeFormat {
  let formatter = formatters.get(timeZone);
  if (formatter === undefined) {
    formatter = new Intl.DateTimeFormat('en-GB-u-ca-iso8601', {
      timeZone,
      hourCycle: 'h23',
      year: 'numeric',
      month: '2-digit',
      day: '2-digit',
      hour: '2-digit',
      timeZoneName: 'longOffset',
    });
    formatters.set(timeZone, formatter);
  }
  return formatter;
}

function isoWeek(year: number, month: number, day: number): string {
  const date = new Date(Date.UTC(year, month - 1, day));
  // A week belongs to the year of its Thursday.
  date.setUTCDate(date.getUTCDate() + 4 - (date.getUTCDay() || 7));
  const days = (date.getTime() - Date.UTC(date.getUTCFullYear(), 0, 1)) / 86_400_000;
  return `${date.getUTCFullYear()}-W${String(Math.floor(days / 7) + 1).padStart(2, '0')}`;
}
