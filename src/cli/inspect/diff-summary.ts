/** Implements `diff --summary`, with the groups of `restore --preview`. */
import type { Difference } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { RESOURCES } from '../../kubernetes/resources.ts';
import { type Group, Tally } from '../../restore/preview/tally.ts';
import { nullable } from '../../util/values.ts';
import { type Column, table } from '../output/table.ts';
import type { Text } from '../output/text.ts';
import { kindText, volatileText } from '../restore/preview.ts';

/** The tally names a difference by what a restore of the second side would do to the first. */
const EFFECTS = { added: 'back', removed: 'gone', changed: 'changed' } as const;

const COLUMNS: readonly Column<Group>[] = [
  { title: 'ADDED', type: 'number', value: EFFECTS.added },
  { title: 'REMOVED', type: 'number', value: EFFECTS.removed },
  { title: 'CHANGED', type: 'number', value: EFFECTS.changed },
  { title: 'NAMESPACE', value: 'namespace' },
  { title: 'KIND', wrap: true, value: kindText },
];

export async function summarizeDifferences(
  differences: AsyncIterable<Difference>,
): Promise<{ readonly json: object; readonly text: Text }> {
  const tally = new Tally(RESOURCES, 0);
  for await (const { kind, key, before, after } of differences) tally.add(key, EFFECTS[kind], (before ?? after).lease !== 0n);
  const { groups, restless } = tally.result();
  return { json: { groups: groups.map(groupJson), restless }, text: [table(COLUMNS, groups), volatileText(restless)] };
}

function groupJson({ kind, resource, namespace, prefix, back, gone, changed }: Group): object {
  return nullable({ kind, resource, namespace, prefix: prefix && displayKey(prefix), added: back, removed: gone, changed });
}
