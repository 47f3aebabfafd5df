/** Attributes a write: in Kubernetes to a kind, a namespace and a writer, otherwise to its key prefix. */
import { prefixOf } from '../summary.ts';
import { type ObjectLocation, locationOfKey } from '../../kubernetes/resources.ts';
import { writerOf } from '../../kubernetes/writes.ts';
import { Registries } from './registries.ts';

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
