/** Formats the preview and the result of `undelete` for keys, and the description of a deletion. */
import type { DeletedKey } from '../../../inspect/before-deletion/deleted-keys.ts';
import type { DeletionGroup } from '../../../inspect/before-deletion/deletion-groups.ts';
import type { Past } from '../../../inspect/before-deletion/past.ts';
import { keyText } from '../../../etcd/kv/keys-client.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import type { Change, Put } from '../../../inspect/put/plan.ts';
import { bracketText, type TimeBracket } from '../../../inspect/revisions.ts';
import type { FoundDeletions } from '../../../inspect/undelete/deletions.ts';
import { nullable } from '../../../util/values.ts';
import { count, listText, plural } from '../../../util/words.ts';
import type { CommandResult } from '../../command.ts';
import { type Column, table } from '../../output/table.ts';
import { labelled, type Text } from '../../output/text.ts';
import type { UndeleteInvocation } from '../flags.ts';
import { countOf, countsText, type PutScreen, type Result, SKIPPED_COLUMNS } from '../put-screen.ts';
import { keyJson } from '../shared.ts';
import type { DoubtText } from './doubts.ts';
import { commandFor } from './request.ts';
import { unreadParts } from './unread.ts';

/** --dry-run and --json have all rows. */
const MAX_ROWS = 20;

interface Shown {
  readonly found: FoundDeletions;
  readonly deletion: DeletionGroup;
  readonly doubts: readonly DoubtText[];
}

export function keysScreen(invocation: UndeleteInvocation, { found, deletion, doubts }: Shown): PutScreen {
  const { past, keys } = found;
  const warnings = [...doubts.map(({ message }) => message), ...limitWarnings(invocation, { found, deletion, doubts })];
  const maxRows = invocation.options.dryRun === true ? Infinity : MAX_ROWS;
  const shortTable = <Row>(columns: readonly Column<Row>[], rows: readonly Row[]): Text => [
    table(columns, rows.slice(0, maxRows)),
    rows.length > maxRows && `and ${rows.length - maxRows} more; --dry-run lists all`,
  ];
  const preview = ({ plan, from, warnings: all }: Result): Text => [
    `${count(keys.length, 'key was', 'keys were')} deleted ${whenText(deletion, past)}. Source: ${from}`,
    shortTable(keyColumns(found, deletion), plan.changes),
    shortTable(SKIPPED_COLUMNS, plan.skipped),
    earlierText(invocation, found),
    labelled('warning', all),
  ];
  const rerun = `to try the remaining keys again: \`${commandFor(invocation, `${deletion.first}-${deletion.last}`)}\``;
  return {
    plan: (result) => [preview(result), result.leaseAdvice],
    question: ({ plan }) => [`restore ${count(plan.changes.length, 'key')}`, ...doubts.map(({ question }) => question)].join(' '),
    nothing: (result) => [preview(result), 'nothing was restored', result.leaseAdvice],
    written: (result, puts, shown) => [
      !shown && preview(result),
      shortTable(FAILED_COLUMNS, puts.filter(isFailed)),
      `cluster ${result.clusterId}: ${countsText(result.plan, puts)}`,
      countOf(puts, 'failed', 'not-tried') > 0 && rerun,
      result.leaseAdvice,
    ],
    warnings,
    json: {
      deletion: { ...groupJson(deletion, past), stale: keys.filter(({ isExact }) => !isExact).length, valueless: found.valueless },
      earlier: found.earlier.map((group) => groupJson(group, past)),
    },
  };
}

function isFailed({ outcome }: Put): boolean {
  return outcome !== 'put' && outcome !== 'already-there';
}

const FAILED_COLUMNS: readonly Column<Put>[] = [
  { title: 'NOT RESTORED', value: ({ change }) => displayKey(change.entry.key) },
  { title: 'BECAUSE', wrap: true, value: 'reason' },
];

function keyColumns({ keys }: FoundDeletions, { first, last }: DeletionGroup): Column<Change>[] {
  const revisions = new Map(first === last ? [] : keys.map(({ key, by }) => [keyText(key), by]));
  const deletedAt: Column<Change> = { title: 'DELETED AT', type: 'number', value: ({ entry }) => revisions.get(keyText(entry.key)) };
  return [
    { title: 'KEY', value: ({ entry }) => displayKey(entry.key) },
    ...(first === last ? [] : [deletedAt]),
    { title: 'SIZE', type: 'bytes', value: ({ revision }) => revision.valueBytes },
    { title: 'VALUE', wrap: true, value: 'preview' },
  ];
}

/** Says where the search was blind. */
function limitWarnings(invocation: UndeleteInvocation, { found, deletion, doubts }: Shown): string[] {
  const { valueless, gaps, from, until, unread } = found;
  const gap = gaps.find(({ first }) => first > deletion.last || (from !== undefined && first > deletion.first));
  const reasons = unreadParts(invocation, unread)
    .map((part) => `; ${part}`)
    .join('');
  return [
    valueless > 0 &&
      `${count(valueless, 'more key was', 'more keys were')} deleted, but no source has ${plural(valueless, 'its value', 'their values')}`,
    gap !== undefined &&
      !doubts.some(({ namesGap }) => namesGap) &&
      `no source has revisions ${gap.first} to ${gap.last}, so keys that were written and deleted then are unknown${reasons}`,
    from !== undefined &&
      from <= until &&
      until > 1n &&
      `deletions up to revision ${until} are unknown, because etcd has compacted them${reasons}`,
  ].filter((warning) => warning !== false);
}

export function earlierText(invocation: UndeleteInvocation, { earlier, past }: FoundDeletions): Text {
  const [newest] = earlier;
  if (newest === undefined) return undefined;
  const isDated = earlier.some((group) => bracketText(timeOf(group, past)) !== undefined);
  const time: Column<DeletionGroup> = { title: 'TIME', spare: 2, value: (group) => timeText(timeOf(group, past)) };
  const columns: Column<DeletionGroup>[] = [
    { title: 'EARLIER DELETIONS', value: ({ keys }) => count(keys, 'key') },
    { title: 'SUCH AS', spare: 1, value: ({ example }) => displayKey(example) },
    ...(isDated ? [time] : []),
    { title: 'REVISIONS', value: ({ first, last }) => (first === last ? String(first) : `${first}-${last}`) },
    { title: 'INCLUDED BY', value: ({ first }) => `--revision ${first}` },
  ];
  return [
    '',
    table(columns, earlier),
    `Those stay deleted. To include the first row: \`${commandFor(invocation, String(newest.first))}\``,
    '',
  ];
}

export function sourcesText(keys: readonly DeletedKey[]): string {
  const names = keys.map(({ source }) =>
    source.kind === 'backup' ? `backup ${source.backup.id}` : source.kind === 'etcd' ? "etcd's history" : 'the change log',
  );
  return listText([...new Set(names)]);
}

type Span = Pick<DeletionGroup, 'first' | 'last' | 'intactUntil'>;

/** @param time the exact time, if Kubernetes has recorded it */
export function whenText(span: Span, past: Past, time = timeText(timeOf(span, past))): string {
  const { first, last, intactUntil } = span;
  const exact = first === last ? `at revision ${first}` : `at revisions ${first} to ${last}`;
  const revisions = intactUntil + 1n === first ? exact : `after revision ${intactUntil}`;
  return time === undefined ? revisions : `${revisions} (${time})`;
}

function timeOf({ last, intactUntil }: Span, past: Past): TimeBracket {
  return past.timeOf({ intact: { first: intactUntil, last: intactUntil }, by: last });
}

/** Omits an end that is in the same second as the start. */
function timeText(bracket: TimeBracket): string | undefined {
  const [after, before] = [bracket.after?.slice(0, 19), bracket.before?.slice(0, 19)];
  return after !== undefined && after === before ? `${after}Z` : bracketText(bracket);
}

export function groupJson(group: DeletionGroup, past: Past): Record<string, unknown> {
  const { keys, first: firstRevision, last: lastRevision, example } = group;
  return nullable({ keys, firstRevision, lastRevision, ...timeOf(group, past), ...keyJson(example) });
}

export function existsResult(name: string, clusterId: string): CommandResult {
  return {
    json: { outcome: 'exists', clusterId },
    text: `${name} exists in cluster ${clusterId}, so there is nothing to undelete`,
  };
}
