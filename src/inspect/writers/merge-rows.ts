/** Merges the rows of a summary, because a client that writes a little to many places would otherwise rank last. */
import type { Origin } from './origin.ts';

interface Row {
  readonly origin: Origin | undefined;
}

/** The sum of several rows, with the origin of the largest. */
export type Merged<Each> = Each & {
  /** How many different kinds, namespaces and API servers the rows had. */
  readonly spread: Readonly<Record<'kinds' | 'namespaces' | 'apiServers', number>>;
};

/**
 * Returns one row per writer and kind.
 * @param rows sorted by size, largest first
 */
export function mergeByKind<Each extends Row>(rows: readonly Each[], sizeOf: (row: Each) => number): Merged<Each>[] {
  return merge(rows, sizeOf, (row) => (row.origin?.kind === undefined ? row : JSON.stringify([row.origin.kind, row.origin.writer])));
}

/** Like {@link mergeByKind}, with one row per known writer. */
export function mergeByWriter<Each extends Row>(rows: readonly Each[], sizeOf: (row: Each) => number): Merged<Each>[] {
  const writerOf = ({ origin }: Row): string | undefined => (origin?.kind === undefined ? undefined : origin.writer);
  return merge(
    rows.filter((row) => writerOf(row) !== undefined),
    sizeOf,
    writerOf,
  );
}

function merge<Each extends Row>(rows: readonly Each[], sizeOf: (row: Each) => number, groupOf: (row: Each) => unknown): Merged<Each>[] {
  return Array.from(Map.groupBy(rows, groupOf).values(), (group): Merged<Each> => {
    const objects = group.flatMap(({ origin }) => (origin?.kind === undefined ? [] : [origin]));
    const distinct = (field: 'kind' | 'namespace' | 'registry'): number => new Set(objects.map((origin) => origin[field])).size;
    const counters = Object.keys(group[0]!).filter((name) => name !== 'origin') as (keyof Each)[];
    const sums = counters.map((name) => [name, group.reduce((sum, row) => sum + Number(row[name]), 0)] as const);
    const spread = { kinds: distinct('kind'), namespaces: distinct('namespace'), apiServers: distinct('registry') };
    return { ...group[0]!, ...Object.fromEntries(sums), spread };
  }).sort((a, b) => sizeOf(b) - sizeOf(a));
}
