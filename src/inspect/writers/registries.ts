/** Learns the custom prefixes of API servers from a stream of keys and values. */
import { decodeStored, isProtobuf } from '../../kubernetes/decode.ts';
import { resourceOfKey, RESOURCES } from '../../kubernetes/resources.ts';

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
