/** Lists one cluster on one store, and reads its small objects. The content of an object must match its key. */
import { createHash } from 'node:crypto';
import { asError, WardenError } from '../errors.ts';
import { ACCEPTANCE_MAX_BYTES, decodeAcceptance, decodeCheck, FACT_MAX_BYTES } from '../format/facts.ts';
import { type DecodedManifest, decodeManifest, MANIFEST_READ_BYTES, serialize } from '../format/manifest.ts';
import { clusterPrefix, manifestKey, type ParsedKey, parseKey } from '../format/object-keys.ts';
import { signerOfJson } from '../format/signatures.ts';
import type { Acceptance, Manifest, StoredCheck, StoreIdentity } from '../format/types.ts';
import { readBudget } from '../store/read/budget.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import type { CachedObject, CachedObjects, CacheFile, CatalogCache } from './cache.ts';
import { addressIdentityOf, readStoreIdentity } from './store-identity.ts';
import type { Anomaly } from './types.ts';

type NewerSchema = Extract<DecodedManifest, { readonly kind: 'newer-schema' }>;

export interface FoundManifest {
  readonly info: ObjectInfo;
  readonly status: 'present' | 'unreadable' | 'newer-schema';
  /** Defined if the status is `present`. */
  readonly manifest: Manifest | undefined;
  /** The manifest is unreadable only because it is in an archive tier. */
  readonly isArchived?: boolean;
}

export interface FoundCheck {
  readonly key: string;
  readonly modified: Date;
  readonly id: string;
  readonly kind: StoredCheck['kind'];
  readonly timeMs: number;
  /** Undefined if the check is unreadable. The catalog then assumes the worst case that the object key allows. */
  readonly check: StoredCheck | undefined;
  /** Signatures are checked, and no trusted key has signed this check. */
  readonly isUntrusted?: true;
}

export interface StoreScan {
  readonly store: string;
  /** It names the directory only if the store has drill records, because nothing else is compared with that. */
  readonly identity: StoreIdentity;
  readonly manifests: ReadonlyMap<string, FoundManifest>;
  /** Data objects by key. */
  readonly data: ReadonlyMap<string, ObjectInfo>;
  readonly indexes: readonly ObjectInfo[];
  /** Archives of host files, by object key. */
  readonly files: ReadonlyMap<string, ObjectInfo>;
  readonly checks: readonly FoundCheck[];
  readonly acceptances: readonly Acceptance[];
  readonly anomalies: readonly Anomaly[];
  /** The valid manifests, checks and acceptances, by object key. */
  readonly cacheable: CachedObjects;
}

interface Listed<T extends ParsedKey['type']> {
  readonly info: ObjectInfo;
  readonly parsed: Extract<ParsedKey, { readonly type: T }>;
}

export interface ScanOptions extends ReaderOptions {
  readonly cache?: CatalogCache | undefined;
  /**
   * The manifests that are read from the store even if they are cached, because a listing does not show bit rot: ID
   * prefixes, or `latest` for the newest.
   */
  readonly reread?: readonly string[] | undefined;
  /** The objects of the cluster, if they have already been listed. */
  readonly listed?: readonly ObjectInfo[] | undefined;
}

/** @throws the store's error if the store cannot be listed */
export async function scanStore(store: Store, cluster: string, options: ScanOptions): Promise<StoreScan> {
  const { cache, reread = [], onResponse = () => {}, listed } = options;
  // The objects of a store that has stopped responding are unknown, and must not count as unreadable.
  const signal = store.lateSignal === undefined ? options.signal : AbortSignal.any([options.signal, store.lateSignal]);
  const anomalies: Anomaly[] = [];
  const report = ({ key, modified }: ObjectInfo, kind: Anomaly['kind'], detail: string): void =>
    void anomalies.push({ store: store.name, key, kind, detail, modified });

  const data = new Map<string, ObjectInfo>();
  const indexes: ObjectInfo[] = [];
  const files = new Map<string, ObjectInfo>();
  const listedManifests: Listed<'manifest'>[] = [];
  const listedChecks: Listed<'check'>[] = [];
  const listedAcceptances: Listed<'acceptance'>[] = [];
  for await (const info of listed ?? store.list(clusterPrefix(cluster), { signal, onResponse })) {
    onResponse();
    const parsed = parseKey(info.key);
    if (parsed === undefined) report(info, 'foreign', 'etcd-warden does not use this object name and ignores the object');
    else if (parsed.type === 'data') data.set(info.key, info);
    else if (parsed.type === 'index') indexes.push(info);
    else if (parsed.type === 'files') files.set(info.key, info);
    else if (parsed.type === 'manifest') listedManifests.push({ info, parsed });
    else if (parsed.type === 'check') listedChecks.push({ info, parsed });
    else if (parsed.type === 'acceptance') listedAcceptances.push({ info, parsed });
  }

  const small = new Map<string, ObjectInfo>();
  for (const some of [listedManifests, listedChecks, listedAcceptances]) for (const { info } of some) small.set(info.key, info);
  const reader = await openReader(store, small, cache?.open(store, cluster, small.size), { ...options, signal });
  const { read, objects: cacheable } = reader;
  const prefixes = reread.flatMap((each) => (each === 'latest' ? (listedManifests.at(-1)?.parsed.id ?? []) : each));
  const isReread = ({ parsed }: Listed<'manifest'>): boolean => prefixes.some((prefix) => parsed.id.startsWith(prefix));
  const readAll = async () => {
    try {
      return await Promise.all([
        read(listedManifests, MANIFEST_READ_BYTES, readManifest, isReread),
        read(listedChecks, FACT_MAX_BYTES, decodeCheck),
        read(listedAcceptances, ACCEPTANCE_MAX_BYTES, decodeAcceptance),
      ]);
    } finally {
      // A scan that times out saves its progress too. Otherwise a large, slow store would never be cached.
      await reader.save();
    }
  };
  const [readManifests, readChecks, readAcceptances] = await readAll();

  const manifests = new Map<string, FoundManifest>();
  for (const { info, parsed, result } of readManifests) {
    const { anomaly, status, manifest } = classifyManifest(result, info.key, cluster);
    if (anomaly !== undefined) report(info, anomaly.kind, anomaly.detail);
    const earlier = manifests.get(parsed.id)?.info;
    if (earlier === undefined) manifests.set(parsed.id, { info, status, manifest, isArchived: isArchived(result) });
    else {
      // The object keys differ only in the revision. An operator or a tool added one of the two, and either may be wrong.
      report(info, 'unreadable-manifest', `${earlier.key} is another manifest for the same backup`);
      manifests.set(parsed.id, { info: earlier, status: 'unreadable', manifest: undefined });
    }
  }

  const checks: FoundCheck[] = [];
  for (const { info, parsed, result } of readChecks) {
    const { id, kind, timeMs } = parsed;
    // An unreadable result would count as a failure. An archived one is merely old.
    if (isArchived(result) && (kind === 'verify' || kind === 'drill')) continue;
    if (result instanceof Error) report(info, 'unreadable-check', result.message);
    checks.push({ key: info.key, modified: info.modified, id, kind, timeMs, check: result instanceof Error ? undefined : result });
  }

  const acceptances: Acceptance[] = [];
  for (const { info, result } of readAcceptances) {
    if (result instanceof Error) report(info, 'unreadable-check', result.message);
    else acceptances.push(result);
  }
  signal.throwIfAborted();
  const hasDrills = checks.some(({ kind }) => kind === 'drill');
  const identity = hasDrills ? await readStoreIdentity(store, cluster, signal) : addressIdentityOf(store);
  return { store: store.name, identity, manifests, data, indexes, files, checks, acceptances, anomalies, cacheable };
}

function isArchived(result: object): boolean {
  return result instanceof WardenError && result.code === 'object-frozen';
}

/** Returns a manifest unwrapped, because the cache needs a value that serializes to the stored bytes. */
function readManifest(body: Buffer): Manifest | NewerSchema {
  const decoded = decodeManifest(body);
  return decoded.kind === 'manifest' ? decoded.manifest : decoded;
}

function classifyManifest(
  result: Manifest | NewerSchema | Error,
  key: string,
  cluster: string,
): Omit<FoundManifest, 'info'> & { readonly anomaly?: Pick<Anomaly, 'kind' | 'detail'> } {
  const unreadable = { status: 'unreadable', manifest: undefined } as const;
  if (result instanceof Error) return { ...unreadable, anomaly: { kind: 'unreadable-manifest', detail: result.message } };
  if ('kind' in result) {
    const detail = `a newer etcd-warden wrote this manifest with schema ${result.schema}; upgrade etcd-warden to read it`;
    return { status: 'newer-schema', manifest: undefined, anomaly: { kind: 'newer-schema', detail } };
  }
  const manifest = result;
  const expected = manifestKey(manifest.cluster, manifest.id, manifest.revision);
  if (expected === key) return { status: 'present', manifest };
  const kind = manifest.cluster === cluster ? 'unreadable-manifest' : 'manifest-of-another-cluster';
  return { ...unreadable, anomaly: { kind, detail: `contains the manifest for ${expected}: the object was copied or renamed` } };
}

// Reads the manifests and checks of one store, from the cache where possible.

/** This is low enough for a disk. An object store adapts its own limit. */
const DIRECTORY_CONCURRENCY = 8;

interface ReaderOptions {
  readonly signal: AbortSignal;
  /** Called after every response from the store. */
  readonly onResponse?: (() => void) | undefined;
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
async function openReader(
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
