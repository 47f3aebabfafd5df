/**
 * Cron expressions. Only expressions that crontab(5), croner and node-cron interpret alike are valid, so that an
 * expression from another tool keeps its meaning.
 */
import { Cron } from 'croner';

const ITEM = String.raw`\d{1,2}(?:-\d{1,2}(?:/\d{1,2})?)?`;
const FIELD = new RegExp(String.raw`^(?:\*(?:/\d{1,2})?|${ITEM}(?:,${ITEM})*)$`);
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

const DAY_S = 86_400;

/** The next 29 February is at most eight years away (2096 to 2104). */
const PROBED_DAYS = 8 * 366 + 1;

/** @returns what was expected instead, or undefined for a valid expression */
export function checkCron(expression: string, timeZone: string, now: Date): string | undefined {
  const fields = expression.trim().split(/\s+/);
  if (fields.length !== 5 && fields.length !== 6) return 'a cron expression of five fields (minute hour day month weekday), or off';
  const five = fields.slice(-5);
  const plain = [...fields.slice(0, -2), withNumbers(five[3]!, MONTHS, 1), withNumbers(five[4]!, DAYS, 0)];
  if (!plain.every((field) => FIELD.test(field) && !/\/0+(?:,|$)/.test(field))) {
    return 'a cron expression of numbers, names of months and weekdays, *, ranges, steps and lists (no L, W, # or ?, no * inside a list)';
  }
  // If both are set, crontab(5) and croner run on days that match either, but node-cron only on days that match both.
  if (five[2] !== '*' && five[4] !== '*') return 'a cron expression with * for day of month or for weekday';
  // Sunday is both 0 and 7, so implementations disagree on whether `sun-sun` is one day or the whole week.
  if (/(?:^|,)(?:sun|0?0)-(?:sun|0?7)/i.test(five[4]!)) return 'a cron expression with * instead of a range from Sunday to Sunday';
  let next: Date | null;
  try {
    next = cron(expression, timeZone).nextRun(now);
  } catch (error) {
    return `a cron expression (${(error as Error).message.replace(/^CronPattern: /, '').replaceAll(/\s+/g, ' ')})`;
  }
  return next === null ? 'a schedule with a next run, but this one never runs' : undefined;
}

export function isTimeZone(name: string, now: Date): boolean {
  try {
    // Intl also accepts offsets such as `+01:00`, which have no daylight saving time. croner checks the name only in nextRun.
    return /^[A-Za-z][A-Za-z0-9_+\-/]*$/.test(name) && cron('0 0 * * *', name).nextRun(now) !== null;
  } catch {
    return false;
  }
}

/**
 * Returns the shortest, the longest and the mean interval between two runs, ignoring clock changes. It is computed from the
 * fields: a schedule for every minute of office hours has 2400 runs before its first weekend, so calling croner for
 * each run would be slow.
 */
export function runGaps(expression: string, now: Date): { shortestMs: number; longestMs: number; meanMs: number } {
  const fields = expression.trim().split(/\s+/);
  const [second, minute, hour, day, month, weekday] = fields.length === 5 ? ['0', ...fields] : fields;
  const seconds = expand(second!, 0, 59);
  const minutes = expand(minute!, 0, 59);
  const times = expand(hour!, 0, 23).flatMap((h) => minutes.flatMap((m) => seconds.map((s) => (h * 60 + m) * 60 + s)));
  const months = new Set(expand(withNumbers(month!, MONTHS, 1), 1, 12));
  const days = new Set(expand(day!, 1, 31));
  const weekdays = new Set(expand(withNumbers(weekday!, DAYS, 0), 0, 7).map((number) => number % 7));
  let shortest = Number.POSITIVE_INFINITY;
  let longest = 0;
  for (const [index, time] of times.entries()) {
    if (index === 0) continue;
    shortest = Math.min(shortest, time - times[index - 1]!);
    longest = Math.max(longest, time - times[index - 1]!);
  }
  let last: number | undefined;
  let first: number | undefined;
  let runDays = 0;
  // Without days of the month and months, the schedule repeats every week.
  const probedDays = day === '*' && month === '*' ? 15 : PROBED_DAYS;
  for (let ahead = 0; ahead < probedDays; ahead += 1) {
    const date = new Date(now.getTime() + ahead * DAY_S * 1000);
    if (!months.has(date.getUTCMonth() + 1) || !days.has(date.getUTCDate()) || !weekdays.has(date.getUTCDay())) continue;
    if (last !== undefined) {
      const gap = (ahead - last) * DAY_S - times.at(-1)! + times[0]!;
      shortest = Math.min(shortest, gap);
      longest = Math.max(longest, gap);
    }
    first ??= ahead;
    last = ahead;
    runDays += 1;
  }
  const meanDays = runDays > 1 ? (last! - first!) / (runDays - 1) : probedDays;
  return { shortestMs: shortest * 1000, longestMs: longest * 1000, meanMs: (meanDays * DAY_S * 1000) / times.length };
}

/** One missed backup should not fail /readyz, hence twice the interval. The rest allows for the backup itself. */
export function defaultMaxAgeMs(longestGapMs: number): number {
  return 2 * longestGapMs + 15 * 60_000;
}

export function meanGapMs(expression: string | undefined, now: Date): number | undefined {
  return expression === undefined ? undefined : runGaps(expression, now).meanMs;
}

/** Returns the numbers that match a field, in ascending order. */
function expand(field: string, low: number, high: number): number[] {
  const numbers = new Set<number>();
  for (const item of field.split(',')) {
    const [range, step] = item.split('/');
    const [from, to] = range === '*' ? [low, high] : range!.split('-').map(Number);
    for (let number = from!; number <= (to ?? from!); number += Number(step ?? 1)) numbers.add(number);
  }
  return [...numbers].toSorted((a, b) => a - b);
}

export interface Runs {
  /** The first run after `ms`. */
  next(ms: number): number | undefined;
  /** The last run at or before `ms`. */
  latest(ms: number): number | undefined;
}

interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The daemon queries the same times repeatedly, for each cluster. */
const CACHED_GAPS = 4;

export function runsOf(expression: string, timeZone: string): Runs {
  const known: Gap[] = [];
  const gapAt = (ms: number): Gap => {
    const found = known.find(({ fromMs, toMs }) => ms >= fromMs && ms < toMs);
    if (found !== undefined) return found;
    const pattern = cron(expression, timeZone);
    const gap = {
      // previousRuns excludes the given time.
      fromMs: pattern.previousRuns(1, new Date(ms + 1))[0]?.getTime() ?? -Infinity,
      toMs: pattern.nextRun(new Date(ms))?.getTime() ?? Infinity,
    };
    known.unshift(gap);
    known.splice(CACHED_GAPS);
    return gap;
  };
  const finite = (ms: number): number | undefined => (Number.isFinite(ms) ? ms : undefined);
  return { next: (ms) => finite(gapAt(ms).toMs), latest: (ms) => finite(gapAt(ms).fromMs) };
}

/** Yields the runs after `fromMs`, up to and including `toMs`. */
export function* runsBetween(expression: string, timeZone: string, fromMs: number, toMs: number): Generator<number> {
  const pattern = cron(expression, timeZone);
  for (let run = pattern.nextRun(new Date(fromMs)); run !== null && run.getTime() <= toMs; run = pattern.nextRun(run)) yield run.getTime();
}

/**
 * Only the last pattern is cached. A croner pattern has an entry for each year up to 9999, which takes 80 KB, and the
 * daemon has five schedules per cluster.
 */
let last: { readonly name: string; readonly pattern: Cron } | undefined;

function cron(expression: string, timeZone: string): Cron {
  const name = `${timeZone} ${expression}`;
  if (last?.name !== name) last = { name, pattern: patternOf(expression, timeZone) };
  return last.pattern;
}

function patternOf(expression: string, timeZone: string): Cron {
  // A time zone makes croner create an Intl formatter, which delays every command by 30 ms. UTC needs none.
  const zone = timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone };
  // As in cron, a clock change neither skips nor repeats the fixed times of `30 2,14 * * *`. An expression that matches
  // every hour is an interval.
  const everyHour = expand(expression.trim().split(/\s+/).at(-4) ?? '', 0, 23).length === 24;
  const fixedTimeRule = everyHour ? 'single-value' : 'no-wildcard';
  return new Cron(expression.trim(), { ...zone, mode: '5-or-6-parts', fixedTimeRule, paused: true });
}

function withNumbers(field: string, names: readonly string[], first: number): string {
  return field.replaceAll(/[A-Za-z]+/g, (word) => {
    const index = names.indexOf(word.toLowerCase());
    return index < 0 ? word : String(index + first);
  });
}
