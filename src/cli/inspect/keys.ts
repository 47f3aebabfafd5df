import { count, plural } from '../../util/words.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { resolveRanges } from '../../inspect/objects/locate.ts';
import { chooseRevision, liveAt } from '../../inspect/revisions.ts';
import { type PrefixSize, summarize } from '../../inspect/summary.ts';
import type { KeyEntry, KeyRange, KeyRevision } from '../../inspect/types.ts';
import { printJsonList } from '../output/json.ts';
import { type Column, printTable, table } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import { revisionOption, type CommandResult } from '../command.ts';
import type { KeysInvocation } from './flags.ts';
import { inspect } from './recovery-point.ts';
import { targetOf } from './objects.ts';
import { keyJson, leaseJson, requireSummary, snapshotJson, summaryOptions, type InspectedSnapshot } from './shared.ts';

interface KeyQuery {
  readonly prefix: Buffer;
  readonly ranges: readonly KeyRange[];
  readonly revision: bigint;
  readonly limit: number;
}

export async function keys(invocation: KeysInvocation): Promise<CommandResult> {
  const { arguments: args, options, context } = invocation;
  const summary = options.summary === true;
  if (!summary) requireSummary(invocation);
  const { limit, depth, separator } = summaryOptions(invocation);
  const target = targetOf(invocation, args.slice(1));
  return inspect(invocation, async (opened) => {
    const revision = chooseRevision(revisionOption(invocation, 'revision'), opened.held, opened.snapshot.name);
    const { directory, snapshot } = opened;
    if (target.certain) directory.expect?.({});
    const sides = [{ keys: snapshotSide(directory, revision), name: snapshot.name }];
    const { ranges, kubernetes } = await resolveRanges(target, sides, context.signal);
    const query: KeyQuery = { prefix: kubernetes ? Buffer.alloc(0) : (target.key ?? Buffer.alloc(0)), ranges, revision, limit };
    return summary ? summarizeKeys(invocation, opened, query, depth, separator) : list(invocation, opened, query);
  });
}

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/reference/json.md. */
function rowOf(key: Buffer, { createRevision, main: modRevision, version, valueBytes, lease }: KeyRevision) {
  return { key, createRevision, modRevision, version, valueBytes, lease: leaseJson(lease) };
}

/** There can be millions of keys, so each key is printed as soon as it is read. */
async function list(
  invocation: KeysInvocation,
  opened: InspectedSnapshot,
  { prefix, ranges, revision: at, limit }: KeyQuery,
): Promise<CommandResult> {
  const { output, json, context, options } = invocation;
  const namespaceText = typeof options.namespace === 'string' ? ` in namespace ${options.namespace}` : '';
  let found = 0;
  let more = false;
  async function* rows(): AsyncGenerator<Row, void, undefined> {
    for await (const entry of readEntries(opened, ranges, context.signal)) {
      const revision = liveAt(entry, at);
      if (revision === undefined) continue;
      more = found === limit;
      if (more) return;
      found += 1;
      yield rowOf(entry.key, revision);
    }
  }
  if (json) {
    async function* elements(): AsyncGenerator<unknown, void, undefined> {
      for await (const { key, ...fields } of rows()) yield { ...keyJson(key), ...fields };
    }
    const head = { snapshot: snapshotJson(opened), revision: at, prefix: prefixJson(prefix) };
    return { exitCode: await printJsonList(output, head, 'keys', elements(), () => ({ count: found, more })) };
  }
  await printTable(columnsFor(opened.held.last), rows(), output);
  const scope = prefix.length === 0 ? namespaceText : ` with the prefix ${displayKey(prefix)}`;
  printNote(output, `${count(found, 'key')}${scope} at revision ${at} of ${opened.snapshot.name}${more ? '; there are more' : ''}`);
  return {};
}

async function* readEntries(
  { directory }: InspectedSnapshot,
  ranges: readonly KeyRange[],
  signal: AbortSignal,
): AsyncGenerator<KeyEntry, void, undefined> {
  for (const range of ranges) yield* directory.entries(range, signal);
}

function prefixJson(prefix: Buffer): unknown {
  return prefix.length === 0 ? null : keyJson(prefix);
}

function columnsFor(last: bigint): readonly Column<Row>[] {
  return [
    { title: 'REVISION', type: 'number', width: String(last).length, value: 'modRevision' },
    { title: 'VERSION', type: 'number', width: 7, spare: 1, value: 'version' },
    { title: 'SIZE', type: 'bytes', width: 8, value: 'valueBytes' },
    { title: 'LEASE', width: 16, spare: 2, value: 'lease' },
    { title: 'KEY', wrap: true, value: ({ key }) => displayKey(key) },
  ];
}

async function summarizeKeys(
  { context }: KeysInvocation,
  opened: InspectedSnapshot,
  { prefix, ranges, revision, limit }: KeyQuery,
  depth: number,
  separator: string,
): Promise<CommandResult> {
  const entries = readEntries(opened, ranges, context.signal);
  const { prefixes, total } = await summarize(entries, { revision, depth, separator: Buffer.from(separator) });
  const shown = prefixes.slice(0, limit);
  const omitted = prefixes.length - shown.length;
  const { keys: live, liveBytes, historyBytes, historyRecords } = total;
  const takenMs = opened.snapshot.backup?.asOfMs;
  return {
    json: {
      snapshot: snapshotJson(opened),
      revision,
      prefix: prefixJson(prefix),
      depth,
      separator,
      prefixes: shown.map(({ prefix: rowPrefix, ...sizes }) => ({
        ...(rowPrefix === undefined ? { key: null, keyEncoding: null } : keyJson(rowPrefix)),
        ...sizes,
      })),
      more: omitted > 0,
      total,
    },
    text: [
      table(sizeColumns(liveBytes + historyBytes), shown),
      omitted > 0 && `(${omitted} smaller ${plural(omitted, 'prefix is', 'prefixes are')} not shown)`,
      `${count(live, 'key')} with ${formatBytes(liveBytes)}, and ${formatBytes(historyBytes)} of history in ${count(historyRecords, 'record')}, at revision ${revision}`,
      // An operator who is investigating NOSPACE must not delete the wrong keys because of stale data.
      takenMs !== undefined &&
        `note: the backup was taken ${formatDurationShort(Math.max(0, context.now().getTime() - takenMs))} ago; keys written since then are not included`,
    ],
  };
}

function sizeColumns(all: number): readonly Column<PrefixSize>[] {
  return [
    { title: 'KEYS', type: 'number', value: ({ keys: live }) => live },
    { title: 'LIVE', type: 'bytes', value: 'liveBytes' },
    { title: 'HISTORY', type: 'bytes', spare: 1, value: 'historyBytes' },
    {
      title: 'SHARE',
      type: 'number',
      value: ({ liveBytes, historyBytes }) => (all === 0 ? undefined : `${(((liveBytes + historyBytes) / all) * 100).toFixed(1)}%`),
    },
    {
      title: 'PREFIX',
      wrap: true,
      value: ({ prefix }) => (prefix === undefined ? '(many small prefixes)' : prefix.length === 0 ? '(no separator)' : displayKey(prefix)),
    },
  ];
}
