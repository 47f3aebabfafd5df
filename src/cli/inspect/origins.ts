/** Formats the origin of writes for `changes --summary`. */
import { displayKey, safeLine } from '../../inspect/display/text.ts';
import { displayPrefix } from '../../inspect/summary.ts';
import type { Origin } from '../../writers/origin.ts';
import { nullable } from '../output/json.ts';
import type { Column } from '../output/table.ts';
import type { Text } from '../output/text.ts';
import { keyJson } from './shared.ts';

/** Returns the last columns of the table. */
export function originColumns<Row extends { readonly origin: Origin | undefined }>(): readonly Column<Row>[] {
  return [
    { title: 'WRITER', value: ({ origin }) => (origin?.kind === undefined ? undefined : origin.writer && safeLine(origin.writer)) },
    { title: 'KEYS', wrap: true, value: ({ origin }) => keysText(origin) },
  ];
}

/** Formats objects in the syntax that the command accepts: `deployments.apps -n shop`. */
function keysText(origin: Origin | undefined): string {
  if (origin === undefined) return displayPrefix(undefined);
  if (origin.kind === undefined) return origin.prefix.length === 0 ? displayPrefix(origin.prefix) : displayKey(origin.prefix);
  return safeLine(`${origin.kind}${origin.namespace === '' ? '' : ` -n ${origin.namespace}`}`);
}

/** Returns the JSON fields that docs/json.md describes. */
export function originJson(origin: Origin | undefined): Record<string, unknown> {
  const key = origin === undefined || origin.kind !== undefined ? { key: null, keyEncoding: null } : keyJson(origin.prefix);
  const { kind, namespace, writer } = origin?.kind === undefined ? NO_OBJECT : origin;
  return { ...key, ...nullable({ kind, namespace, writer }) };
}

const NO_OBJECT = { kind: undefined, namespace: undefined, writer: undefined };

export function omittedText(omitted: number): Text {
  return omitted > 0 && `(${omitted} smaller ${omitted === 1 ? 'row is' : 'rows are'} not shown)`;
}
