/** Attributes a write: in Kubernetes to a kind, a namespace and a writer, otherwise to its key prefix. */
import { decodeStored, isProtobuf } from '../../kubernetes/decode.ts';
import { locationOfKey, type ObjectLocation, resourceOfKey, RESOURCES } from '../../kubernetes/resources.ts';
import { writerOf } from '../../kubernetes/writes.ts';
import { prefixOf } from '../summary.ts';

export type Origin = { readonly prefix: Buffer; readonly kind?: undefined } | ObjectOrigin;

export interface ObjectOrigin extends ObjectLocation {
  /** The client that probably made the write. Undefined for deletions, encrypted values, and objects without managers. */
  readonly writer: string | undefined;
  /** The prefix of the API server, unless it is a default one. */
  readonly registry?: string;
}

export interface Levels {
  /** See `SummaryOptions`. */
  readonly depth: number;
  readonly separator: Buffer;
}

export class Origins {
  readonly #levels: Levels;
  readonly #registries = new Registries();

  constructor(levels: Levels) {
    this.#levels = levels;
  }

  /**
   * @param value empty for a deletion
   * @returns the name of a group for {@link originOf}
   */
  of(key: Buffer, value: Buffer): { readonly name: string; readonly isObject: boolean } {
    const usual = locationOfKey(key);
    const registry = usual === undefined ? this.#registries.of(key, value) : undefined;
    const location = registry === undefined ? usual : locationOfKey(key, registry);
    if (location !== undefined)
      return { name: JSON.stringify([location.kind, location.namespace, writerOf(value) ?? null, registry ?? null]), isObject: true };
    return { name: `/${prefixOf(key, this.#levels.depth, this.#levels.separator).toString('latin1')}`, isObject: false };
  }
}

/** @param name a group name from {@link Origins} */
export function originOf(name: string): Origin {
  if (name.startsWith('/')) return { prefix: Buffer.from(name.slice(1), 'latin1') };
  const [kind, namespace, writer, registry] = JSON.parse(name) as [string, string, string | null, string | null];
  return { kind, namespace, writer: writer ?? undefined, ...(registry === null ? {} : { registry }) };
}

// Learns the custom prefixes of API servers from a stream of keys and values.

/** Decoding is slow, so the search stops after this many objects that revealed no prefix. */
const MAX_FAILED_SEARCHES = 10_000;
const MAX_REGISTRIES = 10_000;

export class Registries {
  readonly #known: Set<string>;
  #failed = 0;

  constructor(known: readonly string[] = []) {
    this.#known = new Set(known);
  }

  /** @returns the prefix of the API server that the key belongs to, if an object has revealed it */
  of(key: Buffer, value: Buffer): string | undefined {
    const text = this.#known.size === 0 ? '' : key.toString();
    for (let end = text.lastIndexOf('/'); end > 0; end = text.lastIndexOf('/', end - 1))
      if (this.#known.has(text.slice(0, end))) return text.slice(0, end);
    if (this.#known.has('') && text.startsWith('/')) return '';
    if (this.#failed >= MAX_FAILED_SEARCHES || this.#known.size >= MAX_REGISTRIES || !isProtobuf(value)) return undefined;
    const found = registryAbove(key, value);
    if (found === undefined) this.#failed += 1;
    else this.#known.add(found);
    return found;
  }
}

/** Returns the part of an object's key that precedes the path of its kind. */
function registryAbove(key: Buffer, value: Buffer): string | undefined {
  const stored = decodeStored(value);
  if (stored === undefined || stored.sealed !== undefined) return undefined;
  const parts = key.toString().split('/');
  return parts
    .map((_, length) => parts.slice(0, length).join('/'))
    .find((registry) => {
      const found = resourceOfKey(key, RESOURCES, registry);
      return found?.resource.kind === stored.kind && found.namespace === stored.namespace && found.name === stored.name;
    });
}

// Merges the rows of a summary, because a client that writes a little to many places would otherwise rank last.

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
  const attributed = rows.filter((row) => writerOf(row) !== undefined);
  return merge(attributed, sizeOf, writerOf);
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
