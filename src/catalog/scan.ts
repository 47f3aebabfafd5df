/** Lists one cluster on one store, and reads its small objects. The content of an object must match its key. */
import { asError, WardenError } from '../errors.ts';
import { ACCEPTANCE_MAX_BYTES, decodeAcceptance, decodeCheck, FACT_MAX_BYTES } from '../format/facts.ts';
import { clusterPrefix, manifestKey, parseKey, type ParsedKey } from '../format/object-keys.ts';
import { decodeManifest, MANIFEST_READ_BYTES, type DecodedManifest } from '../format/manifest.ts';
import type { Acceptance, Check, Manifest } from '../format/types.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import type { CachedObject, CachedObjects } from './cache.ts';
import type { Anomaly } from './types.ts';

/** This is enough to hide the 50 ms latency of an S3 request, and low enough for a disk. */
const READ_CONCURRENCY = 8;

export interface FoundManifest {
  readonly info: ObjectInfo;
  readonly status: 'present' | 'unreadable' | 'newer-schema';
  /** Defined if the status is `present`. */
  readonly manifest: Manifest | undefined;
}

export interface FoundCheck {
  readonly key: string;
  readonly modified: Date;
  readonly id: string;
  readonly kind: Check['kind'];
  readonly timeMs: number;
  /** Undefined if the check is unreadable. The catalog then assumes the worst case that the object key allows. */
  readonly check: Check | undefined;
}

export interface StoreScan {
  readonly store: string;
  /** Manifests by backup ID. */
  readonly manifests: ReadonlyMap<string, FoundManifest>;
  /** Data objects by key. */
  readonly data: ReadonlyMap<string, ObjectInfo>;
  readonly indexes: readonly ObjectInfo[];
  /** Archives of host files, by object key. */
  readonly files: ReadonlyMap<string, ObjectInfo>;
  readonly checks: readonly FoundCheck[];
  readonly acceptances: readonly Acceptance[];
  readonly anomalies: readonly Anomaly[];
  /** The objects to cache for the next scan. */
  readonly cacheable: CachedObjects;
}

interface Listed<T extends ParsedKey['type']> {
  readonly info: ObjectInfo;
  readonly parsed: Extract<ParsedKey, { readonly type: T }>;
}

export interface ScanOptions {
  readonly cached: CachedObjects;
  readonly signal: AbortSignal;
  /** Called after every response from the store. */
  readonly onResponse?: () => void;
  /** The objects of the cluster, if they have already been listed. */
  readonly listed?: readonly ObjectInfo[] | undefined;
}

/** @throws the store's error if the store cannot be listed */
export async function scanStore(
  store: Store,
  cluster: string,
  { cached, signal, onResponse = () => {}, listed }: ScanOptions,
): Promise<StoreScan> {
  const anomalies: Anomaly[] = [];
  const report = ({ key, modified }: ObjectInfo, kind: Anomaly['kind'], detail: string): void =>
    void anomalies.push({ store: store.name, key, kind, detail, modified });

  const data = new Map<string, ObjectInfo>();
  const indexes: ObjectInfo[] = [];
  const files = new Map<string, ObjectInfo>();
  const listedManifests: Listed<'manifest'>[] = [];
  const listedChecks: Listed<'check'>[] = [];
  const listedAcceptances: Listed<'acceptance'>[] = [];
  for await (const info of listed ?? store.list(clusterPrefix(cluster), { signal })) {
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

  const cacheable = new Map<string, CachedObject>();
  const read = createReader(store, cached, cacheable, signal, onResponse);

  const manifests = new Map<string, FoundManifest>();
  for (const { info, parsed, result } of await read(listedManifests, MANIFEST_READ_BYTES, (body) => decodeManifest(body))) {
    const { anomaly, ...found } = classifyManifest(result, info.key, cluster);
    if (anomaly !== undefined) report(info, anomaly.kind, anomaly.detail);
    const earlier = manifests.get(parsed.id)?.info;
    if (earlier === undefined) manifests.set(parsed.id, { info, ...found });
    else {
      // The object keys differ only in the revision. An operator or a tool added one of the two, and either may be wrong.
      report(info, 'unreadable-manifest', `${earlier.key} is another manifest for the same backup`);
      manifests.set(parsed.id, { info: earlier, status: 'unreadable', manifest: undefined });
    }
  }

  const checks: FoundCheck[] = [];
  for (const { info, parsed, result } of await read(listedChecks, FACT_MAX_BYTES, decodeCheck)) {
    const { id, kind, timeMs } = parsed;
    if (result instanceof Error) report(info, 'unreadable-check', result.message);
    checks.push({ key: info.key, modified: info.modified, id, kind, timeMs, check: result instanceof Error ? undefined : result });
  }

  const acceptances: Acceptance[] = [];
  for (const { info, result } of await read(listedAcceptances, ACCEPTANCE_MAX_BYTES, decodeAcceptance)) {
    if (result instanceof Error) report(info, 'unreadable-check', result.message);
    else acceptances.push(result);
  }
  return { store: store.name, manifests, data, indexes, files, checks, acceptances, anomalies, cacheable };
}

type ReadAll = <T, L extends { readonly info: ObjectInfo }>(
  listed: readonly L[],
  maxLength: number,
  decode: (body: Buffer, key: string) => T,
) => Promise<(L & { readonly result: T | Error })[]>;

/** Creates a function that reads from the cache where possible, and omits objects that were deleted after the listing. */
function createReader(
  store: Store,
  cached: CachedObjects,
  cacheable: Map<string, CachedObject>,
  signal: AbortSignal,
  onResponse: () => void,
): ReadAll {
  async function readOne<T>(info: ObjectInfo, maxLength: number, decode: (body: Buffer, key: string) => T): Promise<T | Error | undefined> {
    const { key, size } = info;
    const entry = cached.get(key);
    const modifiedMs = info.modified.getTime();
    if (entry?.size === size && entry.modifiedMs === modifiedMs) {
      try {
        const value = decode(entry.body, key);
        cacheable.set(key, entry);
        return value;
      } catch {
        // The cache may be damaged, so read the object from the store.
      }
    }
    try {
      if (size > maxLength) throw new WardenError('manifest-invalid', `${key} has ${size} bytes, but at most ${maxLength} are allowed`);
      const body = await store.get(key, { signal, maxLength });
      onResponse();
      const value = decode(body, key);
      cacheable.set(key, { size, modifiedMs, body });
      return value;
    } catch (thrown) {
      signal.throwIfAborted();
      const error = asError(thrown);
      return error instanceof WardenError && error.code === 'object-missing' ? undefined : error;
    }
  }

  return async (listed, maxLength, decode) => {
    const results = await inParallel(listed, READ_CONCURRENCY, signal, ({ info }) => readOne(info, maxLength, decode));
    return listed.flatMap((each, index) => {
      const result = results[index];
      return result === undefined ? [] : [{ ...each, result }];
    });
  };
}

function classifyManifest(
  result: DecodedManifest | Error,
  key: string,
  cluster: string,
): Omit<FoundManifest, 'info'> & { readonly anomaly?: Pick<Anomaly, 'kind' | 'detail'> } {
  const unreadable = { status: 'unreadable', manifest: undefined } as const;
  if (result instanceof Error) return { ...unreadable, anomaly: { kind: 'unreadable-manifest', detail: result.message } };
  if (result.kind === 'newer-schema') {
    const detail = `a newer etcd-warden wrote this manifest with schema ${result.schema}; upgrade etcd-warden to read it`;
    return { status: 'newer-schema', manifest: undefined, anomaly: { kind: 'newer-schema', detail } };
  }
  const { manifest } = result;
  const expected = manifestKey(manifest.cluster, manifest.id, manifest.revision);
  if (expected === key) return { status: 'present', manifest };
  const kind = manifest.cluster === cluster ? 'unreadable-manifest' : 'manifest-of-another-cluster';
  return { ...unreadable, anomaly: { kind, detail: `contains the manifest for ${expected}: the object was copied or renamed` } };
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
