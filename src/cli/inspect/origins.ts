/** Formats the origin of writes for `changes --summary`. */
import { displayKey, safeLine } from '../../inspect/display/text.ts';
import { displayPrefix } from '../../inspect/summary.ts';
import { mergeByKind, mergeByWriter, type Merged, type Origin } from '../../inspect/writers/origin.ts';
import { count } from '../../util/words.ts';
import { type Column, table } from '../output/table.ts';
import type { Text } from '../output/text.ts';
import { nullable } from '../../util/values.ts';
import { keyJson } from './shared.ts';

interface Row {
  readonly origin: Origin | undefined;
}

const NAMED_WRITERS = 3;

/**
 * Builds the part that both kinds of summary share.
 * @param rows sorted by size, largest first
 * @param columns the columns with the counts
 */
export function writersResult<Each extends Row>(
  rows: readonly Each[],
  {
    limit,
    sizeOf,
    columns,
  }: { readonly limit: number; readonly sizeOf: (row: Each) => number; readonly columns: readonly Column<Merged<NoInfer<Each>>>[] },
): { readonly json: Record<string, unknown>; readonly text: Text } {
  const [kinds, writers] = [mergeByKind(rows, sizeOf), mergeByWriter(rows, sizeOf)];
  const total = rows.reduce((sum, row) => sum + sizeOf(row), 0);
  const shares = writers.slice(0, NAMED_WRITERS).map((row) => `${safeLine(writerOf(row)!)} ${Math.round((100 * sizeOf(row)) / total)} %`);
  return {
    json: {
      writers: rows.slice(0, limit).map(({ origin, ...counts }) => ({ ...originJson(origin), ...counts })),
      byWriter: writers.slice(0, limit).map(({ origin, spread, ...counts }) => ({ writer: writerOf({ origin }), ...spread, ...counts })),
      more: rows.length > limit,
    },
    text: [
      table<Merged<Each>>([...columns, ...originColumns<Each>()], kinds.slice(0, limit)),
      omittedText(kinds.length - limit),
      shares.length > 0 && `top writers by bytes: ${shares.join(', ')}`,
    ],
  };
}

function writerOf({ origin }: Row): string | undefined {
  return origin?.kind === undefined ? undefined : origin.writer;
}

/** Returns the last columns of the table. */
function originColumns<Each extends Row>(): readonly Column<Merged<Each>>[] {
  return [
    { title: 'WRITER', value: ({ origin }) => (origin?.kind === undefined ? undefined : origin.writer && safeLine(origin.writer)) },
    { title: 'KEYS', wrap: true, value: keysText },
  ];
}

/** Formats objects in the syntax that the command accepts: `deployments.apps -n shop`. */
function keysText({ origin, spread: { namespaces, apiServers } }: Merged<Row>): string {
  if (origin === undefined) return displayPrefix(undefined);
  if (origin.kind === undefined) return origin.prefix.length === 0 ? displayPrefix(origin.prefix) : displayKey(origin.prefix);
  const { kind, namespace, registry } = origin;
  const flags = [
    namespaces > 1 ? '-A' : namespace !== '' && `-n ${namespace}`,
    apiServers === 1 && registry !== undefined && `--etcd-prefix ${registry || '/'}`,
    namespaces > 1 && `(${namespaces} namespaces, most in ${namespace})`,
    apiServers > 1 && `(${apiServers} API servers, most in ${registry ?? 'the default one'})`,
  ];
  return safeLine([kind, ...flags.filter((flag) => flag !== false)].join(' '));
}

/** Returns the JSON fields that docs/reference/json.md describes. */
function originJson(origin: Origin | undefined): Record<string, unknown> {
  const key = origin === undefined || origin.kind !== undefined ? { key: null, keyEncoding: null } : keyJson(origin.prefix);
  const { kind, namespace, writer, registry } = origin?.kind === undefined ? NO_OBJECT : origin;
  return { ...key, ...nullable({ kind, namespace, writer, etcdPrefix: registry }) };
}

const NO_OBJECT = { kind: undefined, namespace: undefined, writer: undefined, registry: undefined };

function omittedText(omitted: number): Text {
  return omitted > 0 && `(${count(omitted, 'smaller row is', 'smaller rows are')} not shown)`;
}
