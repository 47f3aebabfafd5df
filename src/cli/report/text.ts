/** Prints the report of one cluster on one screen. `--json` has what the tables leave out. */
import { timeOfId } from '../../format/ids.ts';
import type { Gap, Interval, StoreGaps } from '../../runs/gaps.ts';
import type { EarlierCheck, RunReport } from '../../runs/report.ts';
import { count, plural } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { type Column, table } from '../output/table.ts';
import { fields, labelled, type Text } from '../output/text.ts';

const MAX_ROWS = 6;
const MAX_NAMED = 3;

const CAUSES: Readonly<Record<string, string>> = {
  overrun: 'an earlier backup was still running',
  paused: 'the daemon stood by, or its schedule was off',
};

export function reportText(report: RunReport): Text {
  const { cluster, since, until, gaps, stores } = report;
  const checks = checksOf(report);
  const [verifications, drills] = [checks.filter(({ kind }) => kind === 'verify'), checks.filter(({ kind }) => kind === 'drill')];
  const shownGaps = gaps.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, MAX_ROWS);
  const shownChecks = notableChecksOf(checks);
  const sections = [
    fields([
      ['cluster', `${cluster}, ${timeText(since)} to ${timeText(until)} UTC`],
      ['slots', slotsText(report)],
      ['backups', backupsText(report)],
      ['verifications', outcomesText(verifications)],
      ['drills', outcomesText(drills)],
      ['gaps', gapsText(report)],
    ]),
    table(
      GAP_COLUMNS,
      gaps.filter((gap) => shownGaps.includes(gap)),
    ),
    table(STORE_COLUMNS, stores),
    table(CHECK_COLUMNS, shownChecks),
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
  if (slots === undefined) return 'not counted: no run in this period names its schedule';
  const { due, taken, partial, failed, missed, unknown } = slots;
  const known = `${due} due: ${taken} taken, ${partial} partial, ${failed} failed, ${missed} missed`;
  return unknown === 0 ? known : `${known}, ${unknown} unknown`;
}

function gapsText({ gaps, recordSince, stores }: RunReport): string {
  if (gaps.length > MAX_ROWS) return `${gaps.length}; the longest ${MAX_ROWS} follow, and --json has all`;
  if (gaps.length > 0) return String(gaps.length);
  const isEmpty = recordSince === null && stores.length === 0;
  return isEmpty ? 'unknown: these stores show no run for this cluster; check its name, and the path or prefix of each store' : 'none';
}

function backupsText({ runs, unrecordedBackups }: RunReport): string {
  const attempts = runs.filter((run) => run.kind === 'backup');
  const stored = new Set([...attempts.flatMap(({ backup }) => backup ?? []), ...unrecordedBackups]);
  const short = attempts.filter(({ shortfalls }) => shortfalls !== undefined);
  const failed = attempts.filter(({ outcome }) => outcome === 'failed');
  const shortfalls = [...new Set(short.flatMap((run) => run.shortfalls ?? []))].join(', ');
  return [
    `${stored.size} stored`,
    short.length > 0 && `${short.length} with a shortfall (${shortfalls})`,
    failed.length > 0 && count(failed.length, 'failed attempt'),
  ]
    .filter(Boolean)
    .join(', ');
}

type Check = EarlierCheck & { readonly signed?: boolean | undefined };

function checksOf({ runs, earlierChecks }: RunReport): Check[] {
  return [...earlierChecks, ...runs.filter((run) => run.kind !== 'backup' && run.kind !== 'pause')];
}

function outcomesText(checks: readonly Check[]): string {
  const byOutcome = Map.groupBy(checks, ({ outcome }) => outcome);
  const counts = (['ok', 'failed', 'inconclusive'] as const).flatMap((outcome) => {
    const found = byOutcome.get(outcome);
    return found === undefined ? [] : [`${found.length} ${outcome}`];
  });
  const times = checks.flatMap(({ outcome, recoveryMs }) => (outcome === 'ok' ? (recoveryMs ?? []) : [])).sort((a, b) => b - a);
  return `${counts.join(', ') || 'none'}${times[0] === undefined ? '' : `; the slowest restore took ${formatDurationShort(times[0])}`}`;
}

/** Returns the last check of each kind and store, and the latest failures. */
function notableChecksOf(checks: readonly Check[]): Check[] {
  const last = new Map(checks.map((check) => [`${check.kind} ${check.store}`, check]));
  const shown = new Set([...last.values(), ...checks.filter(({ outcome }) => outcome === 'failed').slice(-MAX_ROWS)]);
  return checks.filter((check) => shown.has(check));
}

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

const CHECK_COLUMNS: readonly Column<Check>[] = [
  { title: 'CHECK', value: 'kind' },
  { title: 'TIME', value: ({ time }) => timeText(time) },
  { title: 'STORE', value: 'store' },
  { title: 'BACKUP', value: 'backup' },
  { title: 'RESTORE', type: 'duration', value: 'recoveryMs' },
  { title: 'RESULT', wrap: true, value: resultText },
];

function resultText({ outcome, code, level, signed }: Check): string {
  const detail = outcome === 'ok' ? level : code;
  return `${outcome}${detail === undefined ? '' : ` (${detail})`}${signed === false ? ', NOT SIGNED' : ''}`;
}

function gapCauseText({ causes, failedRuns, missedSlots }: Gap): string {
  const codes = causes.filter((cause) => !Object.hasOwn(CAUSES, cause));
  const explained = causes.filter((cause) => !codes.includes(cause)).map((cause) => CAUSES[cause]);
  return [
    failedRuns > 0 && `${count(failedRuns, 'failed run')} (${codes.join(', ')})`,
    missedSlots > 0 && `${count(missedSlots, 'slot')} without a run`,
    ...explained,
    causes.length === 0 && 'cause unknown',
  ]
    .filter(Boolean)
    .join('; ');
}

function longestText({ longest, atMostMs }: StoreGaps): string {
  const limit = atMostMs === undefined ? undefined : `at most ${formatDurationShort(atMostMs)}`;
  if (longest === undefined) return limit ?? '';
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
    slots !== undefined &&
      slots.unknown > 0 &&
      'a slot is unknown if a backup was taken around that time that is neither recorded nor stored',
  ].filter((note) => note !== false);
}

function endText({ to, ongoing }: Interval): string {
  return ongoing ? 'now' : timeText(to);
}

function timeText(time: string): string {
  return time.slice(0, 16).replace('T', ' ');
}
