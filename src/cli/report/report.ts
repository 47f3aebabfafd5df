/** Implements `report`, and prints the report of one cluster. `--json` has what the tables leave out. */
import { periodOf, readingsOf, requireSameData } from '../../catalog/find.ts';
import { ERRORS, usageError } from '../../errors.ts';
import { timeOfId } from '../../format/ids.ts';
import { GAP_CAUSES, gapCauseText } from '../../runs/gap-text.ts';
import type { Doubt, Gap, Interval, StoreGaps } from '../../runs/gaps.ts';
import { buildReport, type EarlierCheck, type RunReport, type SlotCounts } from '../../runs/report.ts';
import type { Restore } from '../../runs/restores.ts';
import { isFlaw } from '../../runs/success.ts';
import { count, plural } from '../../util/words.ts';
import { formatDurationShort, parsePeriod, readingsOfPeriod } from '../../util/units.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { type Column, table } from '../output/table.ts';
import { fields, labelled, type Text } from '../output/text.ts';
import { withBackups } from '../selection.ts';
import { type REPORT_FLAGS, VERDICT_LABELS } from './flags.ts';

const DEFAULT_PERIOD = '90d';
const STATES = { met: 'ok', 'not-met': 'bad', unknown: 'unknown' } as const;
const STRICT_EXIT_CODES = { met: 0, 'not-met': ERRORS.sick.exit, unknown: ERRORS.failed.exit };

export function report(invocation: Invocation<typeof REPORT_FLAGS>): Promise<CommandResult> {
  const { options, context } = invocation;
  const nowMs = context.now().getTime();
  const untilMs = options.until === undefined ? undefined : parseTime('--until', options.until, nowMs, nowMs);
  const sinceMs = parseTime('--since', options.since ?? DEFAULT_PERIOD, untilMs ?? nowMs, nowMs);
  if (untilMs !== undefined && sinceMs >= untilMs)
    throw usageError(
      `--since ${options.since ?? DEFAULT_PERIOD} is not before --until ${options.until}`,
      'a date means the start of that day',
    );
  return withBackups(invocation, async ({ stores, cluster }) => {
    const built = await buildReport(stores, cluster, { sinceMs, untilMs, isSinceDefault: options.since === undefined }, context);
    const summary = { state: STATES[built.verdict], line: headlineOf(built), details: reportText(built) };
    return {
      exitCode: options.strict === true ? STRICT_EXIT_CODES[built.verdict] : 0,
      json: built,
      text: [`${cluster}: ${VERDICT_LABELS[summary.state]}: ${summary.line}`, '', summary.details],
      summary,
    };
  });
}

/**
 * @param endMs the time from which a period counts back
 * @throws WardenError `usage`, `time-zone-missing`
 */
function parseTime(flag: string, text: string, endMs: number, nowMs: number): number {
  const readings = readingsOfPeriod(text);
  if (readings !== undefined)
    throw usageError(`${flag} ${text} could mean minutes or months`, `write ${readings.minutes} or ${readings.months}`);
  const agoMs = parsePeriod(text);
  const timeMs = agoMs === undefined ? periodOf(text)?.fromMs : endMs - agoMs;
  if (timeMs === undefined)
    throw usageError(`${flag} must be a period such as 90d or 1y, or a time such as 2026-01-01, not ${JSON.stringify(text)}`);
  // A date is a day of UTC, as in the record.
  const zoned = text.includes(':') ? readingsOf(text, new Date(nowMs)) : undefined;
  if (zoned !== undefined) requireSameData(text, { utc: `${flag} ${zoned.utc}`, local: `${flag} ${zoned.local}` });
  if (timeMs > nowMs)
    throw usageError(`${flag} ${text} is in the future`, 'times are in UTC unless they end with an offset such as +01:00');
  return Math.max(0, timeMs);
}

const MAX_ROWS = 6;
const MAX_NAMED = 3;
const OFFLINE = 'offline (no etcd was started)';

const DOUBTS: Readonly<Record<Doubt, string>> = {
  'before-record': 'the period begins before the first known backup',
  'incomplete-record': 'the record is incomplete, or a clock was wrong',
  'no-limit': 'some runs name no schedule, and backup.maxAge is not set',
  'schedule-changed': 'the schedule was changed at an unknown time',
  paused: 'the daemon stood by, or its schedule was off',
  'store-left-out': 'the runs left out a store for longer than backup.maxAge',
  unread: 'not all of the record could be read',
  unsigned: 'entries have no trusted signature',
};

/** Explains the verdict, and names what else has gone wrong. */
function headlineOf(report: RunReport): string {
  const { longest, doubts, slots, runs, since, recordSince } = report;
  const checks = checksOf(report);
  const counts = {
    'missed slot': slots?.missed,
    'failed slot': slots?.failed,
    'partial slot': slots?.partial,
    'unknown slot': slots?.unknown,
    shortfall: runs.filter((run) => run.kind === 'backup' && run.shortfalls !== undefined).length,
    'failed verification': checks.filter(({ kind, outcome }) => kind === 'verify' && outcome === 'failed').length,
    'failed drill': checks.filter(({ kind, outcome }) => kind === 'drill' && outcome === 'failed').length,
  };
  const faults = Object.entries(counts).flatMap(([name, number = 0]) => (number === 0 ? [] : count(number, name)));
  if (longest === undefined)
    return 'these stores show no run in this period; check the name of the cluster, and the path or prefix of each store';
  const { durationMs, isUpperBound, store, maxAgeMs } = longest;
  const time = `${isUpperBound ? 'at most ' : ''}${formatDurationShort(durationMs)}${store === undefined ? '' : ` in store ${store}`}`;
  const limit = maxAgeMs === undefined ? 'unknown' : formatDurationShort(maxAgeMs);
  const parts = [
    `longest time without a backup ${time}, backup.maxAge ${limit}`,
    recordSince === since && `since the first run at ${timeText(since)}`,
    ...longest.causes.filter(isFlaw).map((flaw) => GAP_CAUSES[flaw]),
    faults.join(', '),
    ...doubts.map((doubt) => DOUBTS[doubt]),
  ];
  return parts.filter(Boolean).join('; ');
}

function reportText(report: RunReport): Text {
  const { cluster, since, until, gaps, intervals, schedules, stores, restores } = report;
  const checks = checksOf(report);
  const longestGaps = gaps.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, MAX_ROWS);
  const gapRows = [...longestGaps, ...intervals].sort((a, b) => (a.from < b.from ? -1 : 1));
  const sections = [
    fields([
      ['cluster', `${cluster}, ${timeText(since)} to ${timeText(until)}`],
      ['slots', slotsText(report)],
      ['not counted', uncountedText(report)],
      ['backups', backupsText(report)],
      ['verifications', outcomesText(checks.filter(({ kind }) => kind === 'verify'))],
      ['drills', outcomesText(checks.filter(({ kind }) => kind === 'drill'))],
      ['restores', restores.length === 0 ? 'none that the stores know of' : String(restores.length)],
      ['gaps', gapsText(report)],
    ]),
    table(SCHEDULE_COLUMNS, schedules),
    table(GAP_COLUMNS, gapRows),
    table(STORE_COLUMNS, stores),
    table(RUN_COLUMNS, notableRunsOf(checks, report)),
    table(RESTORE_COLUMNS, restores),
  ];
  const notes = [
    ...warningsOf(report).map((line) => labelled('warning', [line])),
    ...notesOf(report).map((line) => labelled('note', [line])),
  ];
  return [...sections, notes.length > 0 ? notes : undefined]
    .filter((part) => part !== undefined)
    .flatMap((part, index) => (index === 0 ? [part] : ['', part]));
}

function slotsText({ slots }: RunReport): string {
  return slots === undefined ? 'not counted: no run in this period names its schedule' : countsText(slots);
}

function countsText({ due, taken, partial, failed, missed, unknown }: SlotCounts): string {
  const known = `${due} due: ${taken} taken, ${partial} partial, ${failed} failed, ${missed} missed`;
  return unknown === 0 ? known : `${known}, ${unknown} unknown`;
}

function uncountedText({ slots, uncounted }: RunReport): string | undefined {
  if (slots === undefined || uncounted.length === 0) return undefined;
  const shown = uncounted.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, MAX_NAMED);
  const times = shown.map(({ from, to, durationMs }) => `${timeText(from)} to ${timeText(to)} (${formatDurationShort(durationMs)})`);
  return `${times.join(', ')}${uncounted.length > shown.length ? `, and ${uncounted.length - shown.length} shorter times` : ''}`;
}

function gapsText({ gaps, intervals, doubts }: RunReport): string {
  return [
    doubts.length === 0 ? String(gaps.length || 'none') : `unknown: ${gaps.length} found`,
    gaps.length > MAX_ROWS && `the longest ${MAX_ROWS} follow, and --json has all`,
    intervals.length > 0 && 'the table also has the longest intervals that could not be judged',
  ]
    .filter(Boolean)
    .join('; ');
}

function backupsText({ runs, unrecordedBackups }: RunReport): string {
  const attempts = runs.filter((run) => run.kind === 'backup');
  const stored = new Set([...attempts.flatMap(({ backup }) => backup ?? []), ...unrecordedBackups]);
  const short = attempts.filter(({ shortfalls }) => shortfalls !== undefined);
  const failed = attempts.filter(({ outcome }) => outcome === 'failed');
  const shortfalls = [...new Set(short.flatMap((run) => run.shortfalls ?? []))].join(', ');
  return [
    `${stored.size} stored`,
    short.length > 0 && `${short.length} with a shortfall: stored, but not as configured (${shortfalls})`,
    failed.length > 0 && count(failed.length, 'failed attempt'),
  ]
    .filter(Boolean)
    .join(', ');
}

type Check = EarlierCheck & { readonly signed?: boolean | undefined };

function checksOf({ runs, earlierChecks }: RunReport): Check[] {
  return [...earlierChecks, ...runs.flatMap((run) => (run.kind === 'verify' || run.kind === 'drill' ? run : []))];
}

/** An offline drill has read the backup, but does not show that etcd starts on it, nor how long that takes. */
function outcomesText(checks: readonly Check[]): string {
  const isOffline = ({ kind, outcome, level }: Check): boolean => kind === 'drill' && outcome === 'ok' && level === 'offline';
  const byOutcome = Map.groupBy(checks, (check) => (isOffline(check) ? OFFLINE : check.outcome));
  const counts = (['ok', OFFLINE, 'failed', 'inconclusive'] as const).flatMap((outcome) => {
    const found = byOutcome.get(outcome);
    return found === undefined ? [] : [`${found.length} ${outcome}`];
  });
  const times = (byOutcome.get('ok') ?? []).flatMap(({ recoveryMs }) => recoveryMs ?? []).sort((a, b) => b - a);
  return `${counts.join(', ') || 'none'}${times[0] === undefined ? '' : `; the slowest restore took ${formatDurationShort(times[0])}`}`;
}

type RunRow = Omit<Check, 'kind'> & { readonly kind: string };

/** Returns the last check of each kind and store, and the latest failures of checks and of backups. */
function notableRunsOf(checks: readonly Check[], { runs }: RunReport): RunRow[] {
  const last = new Map(checks.map((check) => [`${check.kind} ${check.store}`, check]));
  const failedBackups = runs.flatMap((run) => (run.kind === 'backup' && run.outcome === 'failed' ? run : [])).slice(-MAX_ROWS);
  return [
    ...new Set([...last.values(), ...checks.filter(({ outcome }) => outcome === 'failed').slice(-MAX_ROWS)]),
    ...failedBackups.map((run) => ({ ...run, outcome: 'failed' as const, store: run.stores.map(({ store }) => store).join(', ') })),
  ].sort((a, b) => (a.time < b.time ? -1 : 1));
}

const SCHEDULE_COLUMNS: readonly Column<RunReport['schedules'][number]>[] = [
  { title: 'SCHEDULE', value: ({ cron, timeZone }) => `${cron} (${timeZone})` },
  { title: 'FROM', value: ({ from }) => timeText(from) },
  { title: 'TO', value: ({ to, replaced }) => `${timeText(to)}${replaced ? ', replaced' : ''}` },
  { title: 'SLOTS', wrap: true, value: countsText },
];

const RESTORE_COLUMNS: readonly Column<Restore>[] = [
  { title: 'RESTORE', value: ({ kind, undone, signed }) => `${kind}${undone ? ', undone' : ''}${signed === false ? ', NOT SIGNED' : ''}` },
  { title: 'TIME', value: ({ time }) => timeText(time) },
  { title: 'SOURCE', value: 'source' },
  { title: 'REVISION', value: 'revision' },
  { title: 'NEW CLUSTER', value: 'clusterId' },
];

const GAP_COLUMNS: readonly Column<Gap>[] = [
  { title: 'NO BACKUP FROM', value: ({ from }) => timeText(from) },
  { title: 'TO', value: endText },
  { title: 'LENGTH', type: 'duration', value: 'durationMs' },
  { title: 'CAUSE', wrap: true, value: gapCauseText },
];

const STORE_COLUMNS: readonly Column<StoreGaps>[] = [
  { title: 'STORE', value: 'store' },
  { title: 'BACKUPS', type: 'number', value: 'backups' },
  { title: 'LONGEST TIME WITHOUT A BACKUP', wrap: true, value: longestText },
];

const RUN_COLUMNS: readonly Column<RunRow>[] = [
  { title: 'RUN', value: 'kind' },
  { title: 'TIME', value: ({ time }) => timeText(time) },
  { title: 'STORE', value: 'store' },
  { title: 'BACKUP', value: 'backup' },
  { title: 'RESTORE', type: 'duration', value: 'recoveryMs' },
  { title: 'RESULT', wrap: true, value: resultText },
];

function resultText({ outcome, code, level, signed }: RunRow): string {
  const depth = level === 'started' ? 'etcd started on the restored data' : level;
  const detail = outcome === 'ok' ? depth : code;
  return `${outcome}${detail === undefined ? '' : ` (${detail})`}${signed === false ? ', NOT SIGNED' : ''}`;
}

function longestText({ longest, atMostMs }: StoreGaps): string {
  const limit = atMostMs === undefined ? undefined : `at most ${formatDurationShort(atMostMs)}`;
  if (longest === undefined) return limit ?? 'not measured: no run names this store';
  const causes = longest.causes.length === 0 ? '' : ` (${longest.causes.join(', ')})`;
  const known = `${formatDurationShort(longest.durationMs)}, ${timeText(longest.from)} to ${endText(longest)}${causes}`;
  return limit === undefined ? known : `${known}; ${limit} where the record is incomplete`;
}

function warningsOf({ runs, slots, anomalies, unreachable }: RunReport): string[] {
  const unsigned = runs.filter(({ signed }) => signed === false);
  const [first, last] = [unsigned[0], unsigned.at(-1)];
  const warnings = unreachable.map(({ store, message }) => `store ${store} could not be read, so runs may be missing: ${message}`);
  if (first !== undefined && last !== undefined) {
    const which =
      unsigned.length > MAX_NAMED
        ? `from ${timeText(first.time)} to ${timeText(last.time)}`
        : unsigned.map(({ kind, id }) => `${kind} ${id}`).join(', ');
    const decided = slots === undefined || slots.unsigned === 0 ? '' : ` The outcome of ${count(slots.unsigned, 'slot')} rests on them.`;
    const subject = plural(unsigned.length, '1 entry has', `${unsigned.length} entries have`);
    warnings.push(`${subject} no trusted signature (${which}).${decided} --json marks each with "signed": false`);
  }
  for (const { store, key, detail } of anomalies.slice(0, MAX_NAMED)) warnings.push(`${key} in store ${store}: ${detail}`);
  if (anomalies.length > MAX_NAMED) warnings.push(`--json lists ${count(anomalies.length - MAX_NAMED, 'more such object')}`);
  return warnings;
}

function notesOf({ recordSince, unrecordedBackups, earlierChecks, slots }: RunReport): string[] {
  const recordSinceMs = recordSince === null ? Infinity : Date.parse(recordSince ?? '1970');
  const earlier = unrecordedBackups.filter((id) => timeOfId(id)! < recordSinceMs).length;
  const later = unrecordedBackups.length - earlier;
  const start = recordSince === null ? 'the record has no backup run yet' : `the record begins on ${timeText(recordSince ?? '')}`;
  const source = `The report uses the ${count(earlier, 'backup')} that still ${plural(earlier, 'exists', 'exist')} from the time before; retention may have removed others`;
  return [
    recordSince !== undefined && (earlier + earlierChecks.length === 0 ? start : `${start}. ${source}`),
    later > 0 && `${count(later, 'stored backup')} ${plural(later, 'is', 'are')} not in the record, for example from an earlier release`,
    slots !== undefined && slots.unknown > 0 && 'a slot is unknown if the record is incomplete at that time, or a clock was wrong',
  ].filter((note) => note !== false);
}

function endText({ to, ongoing }: Interval): string {
  return `${timeText(to)}${ongoing ? ', ongoing' : ''}`;
}

function timeText(time: string): string {
  return `${time.slice(0, 16)}Z`;
}
