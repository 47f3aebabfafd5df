import type { Dated } from '../../changes/dated-changes.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { count } from '../../util/words.ts';
import { printJsonList } from '../output/json.ts';
import { type Column, printTable } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import type { CommandResult } from '../command.ts';
import { nullable } from '../../util/values.ts';
import type { ChangesInvocation } from './flags.ts';
import { targetOf } from './objects.ts';
import { isoTime, sinceOption, withChangeLog } from './change-log.ts';
import { keyJson, leaseJson, requireSummary } from './shared.ts';

const PREVIEW_CHARACTERS = 60;

export async function changes(invocation: ChangesInvocation): Promise<CommandResult> {
  const { arguments: args, options, output, json } = invocation;
  const target = targetOf(invocation, args);
  const { key: prefix = Buffer.alloc(0) } = target;
  const wanted = { target, sinceMs: sinceOption(invocation) };
  if (options.summary === true) return (await import('./changes-summary.ts')).changesSummary(invocation, wanted);
  requireSummary(invocation, ['limit']);
  return withChangeLog(invocation, wanted, async (open) => {
    const { head, segments, gaps, read } = await open();
    let found = 0;
    async function* rows(): AsyncGenerator<DatedRow> {
      for await (const each of read((revision, record) => rowOf(revision, record, options))) {
        found += 1;
        yield dated(each);
      }
    }
    if (json) return { exitCode: await printJsonList(output, head, 'changes', elements(rows()), () => ({ count: found, gaps })) };
    const newest = segments.reduce((most, { last }) => (last > most ? last : most), 0n);
    await printTable(columnsFor(newest, options.values === true), rows(), output);
    const scope = head.prefix === null ? '' : ` of keys with the prefix ${displayKey(prefix)}`;
    printNote(output, `${count(found, 'change')}${scope}`);
    if (found === 0 && !target.certain && target.selection !== undefined)
      printNote(output, `for a Kubernetes object, add its namespace with -n${target.selection.name === undefined ? ', or use -A' : ''}`);
    return {};
  });
}

type Row = ReturnType<typeof rowOf>;
type DatedRow = Row & { readonly time: string | undefined };

/** Copies only the fields that are shown, because the record is a view into a shared buffer. */
function rowOf({ main, tombstone }: Revision, record: KeyValue, options: ChangesInvocation['options']) {
  const key = Buffer.from(record.key);
  const common = { key, revision: main };
  if (tombstone) return { ...common, kind: 'delete' as const };
  const { createRevision, version, value, lease } = record;
  const preview =
    options.values === true
      ? previewValue(key, value, { showSecrets: options.showSecrets === true, length: PREVIEW_CHARACTERS })
      : undefined;
  return { ...common, kind: 'put' as const, createRevision, version, valueBytes: value.length, lease: leaseJson(lease), preview };
}

function dated({ kept, by, after }: Dated<Row>): DatedRow {
  const known = by ?? after;
  return { ...kept, time: known && isoTime(known.timeMs) };
}

async function* elements(rows: AsyncIterable<DatedRow>): AsyncGenerator {
  for await (const { key, time, revision, kind, ...row } of rows) {
    const { createRevision, version, valueBytes, lease, preview } = { ...NO_VALUE, ...row };
    const shown = preview === undefined ? {} : { preview };
    yield { ...nullable({ time, revision, kind }), ...keyJson(key), ...nullable({ createRevision, version, valueBytes, lease }), ...shown };
  }
}

const NO_VALUE = { createRevision: undefined, version: undefined, valueBytes: undefined, lease: undefined, preview: undefined };

function columnsFor(newest: bigint, values: boolean): readonly Column<DatedRow>[] {
  return [
    { title: 'TIME', width: 24, value: 'time' },
    { title: 'REVISION', type: 'number', width: String(newest).length, value: 'revision' },
    { title: 'KIND', width: 6, value: 'kind' },
    { title: 'SIZE', type: 'bytes', width: 8, value: (row) => (row.kind === 'put' ? row.valueBytes : undefined) },
    { title: 'KEY', wrap: !values, value: ({ key }) => displayKey(key) },
    ...(values ? [{ title: 'VALUE', wrap: true, value: (row: DatedRow) => (row.kind === 'put' ? row.preview : undefined) }] : []),
  ];
}
