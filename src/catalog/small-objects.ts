/** Reads the manifests and checks of one store, from the cache where possible. */
import { createHash } from 'node:crypto';
import { asError, WardenError } from '../errors.ts';
import { serialize } from '../format/manifest.ts';
import { signerOfJson } from '../format/signed-json.ts';
import { readBudget } from '../store/read/budget.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import type { CachedObject, CachedObjects, CacheFile } from './cache.ts';

/** This is low enough for a disk. An object store adapts its own limit. */
const DIRECTORY_CONCURRENCY = 8;

export interface ReaderOptions {
  readonly signal: AbortSignal;
  /** Called after every response from the store. */
  readonly onResponse?: (() => void) | undefined;
  /** Determine the signer of each object. */
  readonly signatures?: boolean | undefined;
  /** The decoded objects of all stores by digest, so that copies share their memory. */
  readonly shared?: Map<string, object> | undefined;
}

export interface Reader {
  /** The valid objects. It is complete once all listed objects have been read. */
  readonly objects: CachedObjects;
  /**
   * Omits objects that were deleted after the listing.
   * @param isReread selects objects that are read from the store even if they are cached
   */
  readonly read: <T extends object, L extends { readonly info: ObjectInfo }>(
    listed: readonly L[],
    maxLength: number,
    decode: (body: Buffer, key: string) => T,
    isReread?: (listed: L) => boolean,
  ) => Promise<Iterable<L & { readonly result: T | Error }>>;
  /** Never rejects. */
  save(): Promise<void>;
}

/** @param small all objects that will be read, by key */
export async function openReader(
  store: Store,
  small: ReadonlyMap<string, ObjectInfo>,
  cache: CacheFile | undefined,
  { signal, onResponse, signatures = false, shared }: ReaderOptions,
): Promise<Reader> {
  const objects = new Map<string, CachedObject>();
  const added: CachedObject[] = [];
  const concurrency = store.kind === 'local' ? DIRECTORY_CONCURRENCY : readBudget().requests;
  let isWrong = false;

  function keep(object: CachedObject): CachedObject {
    const value = object.body === undefined ? shared?.get(object.digest) : object.value;
    if (value === undefined) shared?.set(object.digest, object.value);
    const kept = value === undefined ? object : { ...object, value };
    objects.set(object.info.key, kept);
    return kept;
  }

  function add(object: CachedObject): object {
    const kept = keep(object);
    added.push(kept);
    return kept.value;
  }

  function drop(key: string): void {
    if (objects.delete(key)) isWrong = true;
  }

  function readCached(key: string, decode: (body: Buffer, key: string) => object): object | undefined {
    let object = objects.get(key);
    if (object === undefined) return undefined;
    try {
      if (object.body !== undefined) object = keep({ ...object, value: decode(bodyOf(object), key) });
    } catch {
      drop(key);
      return undefined;
    }
    return signatures && object.signer === undefined ? add({ ...object, signer: signerOfJson(bodyOf(object)) ?? '' }) : object.value;
  }

  async function readStored(
    info: ObjectInfo,
    maxLength: number,
    decode: (body: Buffer, key: string) => object,
  ): Promise<object | undefined> {
    const { key, size } = info;
    try {
      if (size > maxLength) throw new WardenError('manifest-invalid', `${key} has ${size} bytes, but at most ${maxLength} are allowed`);
      if (info.isArchived === true)
        throw new WardenError('object-frozen', `${key} is archived, and must be restored from the archive tier before it can be read`);
      const bytes = await store.get(key, { signal, maxLength });
      onResponse?.();
      const digest = digestOf(bytes);
      const cached = objects.get(key)?.digest === digest ? readCached(key, decode) : undefined;
      if (cached !== undefined) return cached;
      const value = decode(bytes, key);
      const body = serialize(value).equals(bytes) ? undefined : bytes.toString('base64');
      return add({ info, digest, value, body, signer: signatures ? (signerOfJson(bytes) ?? '') : undefined });
    } catch (thrown) {
      signal.throwIfAborted();
      drop(key);
      const error = asError(thrown);
      return error instanceof WardenError && error.code === 'object-missing' ? undefined : error;
    }
  }

  await cache?.load((key) => small.get(key), keep);
  return {
    objects,
    async read(listed, maxLength, decode, isReread) {
      const results = listed.map((each) => (isReread?.(each) === true ? undefined : readCached(each.info.key, decode)));
      const missing = [...results.keys()].filter((index) => results[index] === undefined);
      await inParallel(missing, concurrency, signal, async (index) => {
        results[index] = await readStored(listed[index]!.info, maxLength, decode);
      });
      return withResults(listed, results as (ReturnType<typeof decode> | Error | undefined)[]);
    },
    save: async () => cache?.save(objects, added, isWrong),
  };
}

function* withResults<L extends object, R>(listed: readonly L[], results: readonly (R | undefined)[]): Generator<L & { result: R }> {
  for (const [index, result] of results.entries()) if (result !== undefined) yield { result, ...listed[index]! };
}

function bodyOf({ body, value }: CachedObject): Buffer {
  return body === undefined ? serialize(value) : Buffer.from(body, 'base64');
}

/** Returns the SHA-256 digest of the entire object, in hex. */
export function digestOf(body: Buffer): string {
  return createHash('sha256').update(body).digest('hex');
}

/** Processes at most `limit` items at a time. No further item is started after an error. */
export async function inParallel<T, R>(
  items: readonly T[],
  limit: number,
  signal: AbortSignal,
  work: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  let next = 0;
  async function worker(): Promise<void> {
    while (next < items.length) {
      signal.throwIfAborted();
      const index = next++;
      try {
        results[index] = await work(items[index]!);
      } catch (error) {
        next = items.length;
        throw error;
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker));
  return results;
}
