/** Attributes a write: in Kubernetes to a kind, a namespace and a writer, otherwise to its key prefix. */
import { prefixOf } from '../inspect/summary.ts';
import { decodeStored, isProtobuf } from '../kubernetes/decode.ts';
import { type ObjectLocation, locationOfKey, resourceOfKey, RESOURCES } from '../kubernetes/resources.ts';
import { writerOf } from '../kubernetes/last-writer.ts';

export type Origin = { readonly prefix: Buffer; readonly kind?: undefined } | ObjectOrigin;

export interface ObjectOrigin extends ObjectLocation {
  /** The client that probably made the write. Undefined for deletions, encrypted values, and objects without managers. */
  readonly writer: string | undefined;
}

export interface Levels {
  /** See `SummaryOptions`. */
  readonly depth: number;
  readonly separator: Buffer;
}

/** An API server has at least one namespace, so its prefix is found early. */
const MAX_SEARCHED_KEYS = 10_000;

export class Origins {
  readonly #levels: Levels;
  /** The prefix of an API server with a custom `--etcd-prefix`. */
  #registry: string | undefined;
  #searched = 0;

  constructor(levels: Levels) {
    this.#levels = levels;
  }

  /**
   * @param value empty for a deletion
   * @returns the name of a group for {@link originOf}
   */
  of(key: Buffer, value: Buffer): { readonly name: string; readonly isObject: boolean } {
    const location = this.#locationOf(key, value);
    if (location !== undefined)
      return { name: JSON.stringify([location.kind, location.namespace, writerOf(value) ?? null]), isObject: true };
    return { name: `/${prefixOf(key, this.#levels.depth, this.#levels.separator).toString('latin1')}`, isObject: false };
  }

  #locationOf(key: Buffer, value: Buffer): ObjectLocation | undefined {
    const usual = locationOfKey(key);
    if (usual !== undefined) return usual;
    if (this.#registry === undefined && this.#searched < MAX_SEARCHED_KEYS && isProtobuf(value)) {
      this.#searched += 1;
      this.#registry = registryAbove(key, value);
    }
    return this.#registry === undefined ? undefined : locationOfKey(key, this.#registry);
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

/** @param name a group name from {@link Origins} */
export function originOf(name: string): Origin {
  if (name.startsWith('/')) return { prefix: Buffer.from(name.slice(1), 'latin1') };
  const [kind, namespace, writer] = JSON.parse(name) as [string, string, string | null];
  return { kind, namespace, writer: writer ?? undefined };
}
