/** Formats the plan and the result of `get --put`, as text and JSON. */
import { errorDetails, type WardenError } from '../../errors.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { type Change, leaseAfter, type Put, type PutPlan, type Skipped } from '../../inspect/put/plan.ts';
import { nullable } from '../../util/values.ts';
import { count, plural, shortList } from '../../util/words.ts';
import { type Column, table } from '../output/table.ts';
import { labelled, type Text } from '../output/text.ts';
import { keyJson, leaseJson } from './shared.ts';

/** What a command that writes keys shows. */
export interface PutScreen {
  readonly plan: (result: Result) => Text;
  readonly question: (result: Result) => string;
  readonly nothing: (result: Result) => Text;
  /** @param shown whether the plan was already shown */
  readonly written: (result: Result, puts: readonly Put[], shown: boolean) => Text;
  /** These come before the warnings of the writer. */
  readonly warnings?: readonly string[];
  /** Further fields of the JSON document. */
  readonly json?: Readonly<Record<string, unknown>>;
}

export const PUT_SCREEN: PutScreen = {
  plan: planText,
  question: ({ plan }) => `put ${count(plan.changes.length, 'key')}`,
  nothing: nothingText,
  written: putText,
};

/** The table has the other keys. */
const MAX_SUMMARY_KEYS = 20;

export interface Result {
  readonly plan: PutPlan;
  /** How many live keys of the prefix the backup lacks; null if they could not be counted. */
  readonly liveOnly: number | null | undefined;
  /** The backup ID or the file path. */
  readonly from: string;
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly warnings: readonly string[];
  /** Says how to write the keys that are skipped for their lease. Undefined if there are none. */
  readonly leaseAdvice: string | undefined;
}

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/reference/json.md. */
function rowOf(change: Change, put?: Put) {
  const { entry, revision, preview } = change;
  const live = change.kind === 'added' ? undefined : change;
  return {
    key: entry.key,
    preview,
    change: change.kind,
    recreated: change.isRecreated,
    bytes: revision.valueBytes,
    revision: revision.main,
    liveBytes: live?.liveBytes,
    liveRevision: live?.liveModRevision,
    lease: leaseJson(leaseAfter(change)),
    outcome: put?.outcome,
    reason: put?.reason,
  };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'KEY', value: ({ key }) => displayKey(key) },
  { title: 'CHANGE', value: 'change' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'LIVE', type: 'bytes', value: 'liveBytes' },
  { title: 'LIVE REV', type: 'number', spare: 1, value: 'liveRevision' },
  { title: 'BACKUP', type: 'bytes', value: 'bytes' },
  { title: 'BACKUP REV', type: 'number', spare: 2, value: 'revision' },
  { title: 'LEASE', spare: 3, value: 'lease' },
  { title: 'VALUE', wrap: true, value: ({ reason, preview }) => reason ?? preview },
];

const SKIP_REASONS: Readonly<Record<Skipped['reason'], string>> = {
  leased: 'it had a lease',
  'lease-expired': 'its lease has expired',
  exists: 'it exists with another value',
};

export const SKIPPED_COLUMNS: readonly Column<Skipped>[] = [
  { title: 'SKIPPED', value: ({ key }) => displayKey(key) },
  { title: 'BECAUSE', value: ({ reason }) => SKIP_REASONS[reason] },
];

function skippedTable({ skipped }: PutPlan): Text {
  return skipped.length > 0 && table(SKIPPED_COLUMNS, skipped);
}

/** The summary is next to the prompt. It starts with the live values that would be lost, because the table can be long. */
function planText({ plan, liveOnly, from, clusterId, warnings, leaseAdvice }: Result): Text {
  const { changes, skipped, same } = plan;
  const added = changes.filter(({ kind }) => kind === 'added').length;
  const skippedCount = skipped.length === 0 ? '' : `, ${skipped.length} skipped`;
  const rows = changes.map((change) => rowOf(change));
  return [
    table(COLUMNS, rows),
    skippedTable(plan),
    labelled('warning', warnings),
    overwrittenText(changes, 'TO OVERWRITE'),
    added > 0 && added < changes.length && 'to keep the live keys, and add only the others, add --only-missing',
    leaseAdvice,
    `from ${from} to cluster ${clusterId}: ${added} to add, ${changes.length - added} to change, ${same} unchanged${skippedCount}`,
    liveOnlyText(liveOnly),
    changes.length > 1 && 'keys are written atomically in batches of up to 100 keys and 1 MiB',
  ];
}

function liveOnlyText(liveOnly: Result['liveOnly']): Text {
  if (liveOnly === undefined || liveOnly === 0) return undefined;
  if (liveOnly === null) return 'live keys that the backup lacks will stay; they could not be counted';
  return `the backup lacks ${count(liveOnly, 'live key')} with this prefix: ${plural(liveOnly, 'it stays', 'they stay')}`;
}

function overwrittenText(changes: readonly Change[], label: string): Text {
  const recreated = changes.filter(({ isRecreated }) => isRecreated);
  const modified = changes.filter(({ kind, isRecreated }) => kind === 'changed' && !isRecreated);
  const line = (group: readonly Change[], history: string): Text => {
    const names = group.map(({ entry }) => displayKey(entry.key));
    return group.length > 0 && `${label}: ${count(group.length, 'key')} ${history}: ${shortList(names, MAX_SUMMARY_KEYS)}`;
  };
  return [line(recreated, 'written again after a deletion'), line(modified, 'with another live value')];
}

function changesWritten(puts: readonly Put[]): Change[] {
  return puts.filter(({ outcome }) => outcome === 'put').map(({ change }) => change);
}

function nothingText({ plan, liveOnly, from, clusterId, warnings, leaseAdvice }: Result): Text {
  const { same, skipped } = plan;
  const equal = skipped.length === 0 ? plural(same, 'the key is', `all ${same} keys are`) : `${skipped.length} skipped, ${same}`;
  return [
    skippedTable(plan),
    labelled('warning', warnings),
    `nothing to put: ${equal} identical in ${from} and in cluster ${clusterId}`,
    liveOnlyText(liveOnly),
    leaseAdvice,
  ];
}

/** @param shown whether the plan was already shown, in which case only unexpected outcomes get a row */
function putText(result: Result, puts: readonly Put[], shown: boolean): Text {
  const { plan, from, clusterId, warnings } = result;
  const rows = puts.filter(({ outcome }) => !shown || (outcome !== 'put' && outcome !== 'already-there'));
  const tableRows = rows.map((put) => rowOf(put.change, put));
  return [
    table(COLUMNS, tableRows),
    !shown && [skippedTable(plan), labelled('warning', warnings), overwrittenText(changesWritten(puts), 'overwritten')],
    `from ${from} to cluster ${clusterId}: ${countsText(plan, puts)}`,
    !shown && liveOnlyText(result.liveOnly),
    countOf(puts, 'conflict', 'failed', 'not-tried') > 0 && 'rerun the same command to put the remaining keys',
    result.leaseAdvice,
  ];
}

export function countsText(plan: PutPlan, puts: readonly Put[]): string {
  const counts: readonly (readonly [number, string])[] = [
    [countOf(puts, 'already-there'), 'already put by another client'],
    [countOf(puts, 'conflict'), 'changed concurrently by another client and not overwritten'],
    [countOf(puts, 'failed'), 'failed'],
    [countOf(puts, 'not-tried'), 'not attempted'],
    [plan.skipped.length, 'skipped'],
    [plan.same, 'already identical'],
  ];
  const details = counts.filter(([number]) => number > 0).map((entry) => `, ${entry.join(' ')}`);
  return `${countOf(puts, 'put')} of ${puts.length} restored${details.join('')}`;
}

export function countOf(puts: readonly Put[], ...outcomes: readonly Put['outcome'][]): number {
  return puts.filter(({ outcome }) => outcomes.includes(outcome)).length;
}

export function resultJson(
  outcome: 'put' | 'partial' | 'dry-run' | 'nothing-to-do',
  { plan, liveOnly, from, clusterId, warnings, leaseAdvice }: Result,
  puts?: readonly Put[],
  stopped?: WardenError,
): Record<string, unknown> {
  const rows = puts?.map((put) => rowOf(put.change, put)) ?? plan.changes.map((change) => rowOf(change));
  return {
    outcome,
    from,
    clusterId,
    same: plan.same,
    liveOnly,
    changes: rows.map(({ key, preview: _preview, ...fields }) => nullable({ ...keyJson(key), ...fields })),
    skipped: plan.skipped.map(({ key, reason }) => ({ ...keyJson(key), reason })),
    warnings: leaseAdvice === undefined ? warnings : [...warnings, leaseAdvice],
    stopped: stopped && errorDetails(stopped),
  };
}
