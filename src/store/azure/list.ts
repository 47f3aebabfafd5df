/** Lists the blobs of a container, and fetches the properties of one. */
import { crc32 } from 'node:zlib';
import type { BlobItem, BlobPrefix } from '@azure/storage-blob';
import { WardenError } from '../../errors.ts';
import { CallFault, type CallSettings } from '../calls.ts';
import { compareKeys, validPrefix } from '../keys.ts';
import type { Slot } from '../limiter.ts';
import { alreadyExists } from '../object-errors.ts';
import type { CallOptions, ListOptions, ObjectInfo } from '../types.ts';
import type { Container } from './container.ts';

// Accounts with a hierarchical namespace list directories first, as separate blobs. Other accounts sort by UTF-16. A
// listing is therefore sorted here once it is complete. Azure cannot start after a key either. So a caller that skips
// objects gets one directory at a time, and a directory that exceeds a page is split again.

/** Azure returns some empty pages, but a broken server returns them forever. */
const MAX_EMPTY_PAGES = 1_000;
/** With more, a request for each takes longer than the pages of a flat listing. */
const MAX_DIRECTORIES = 100;

/** The key of a directory ends with a slash. */
type Entry = ObjectInfo | { readonly key: string };

interface Page {
  readonly entries: readonly Entry[];
  /** Empty on the last page. */
  readonly next: string;
}

export async function* listBlobs(container: Container, prefix: string, options: ListOptions): AsyncGenerator<ObjectInfo> {
  yield* listBelow(container, validPrefix(prefix), options);
}

async function* listBelow(container: Container, prefix: string, options: ListOptions): AsyncGenerator<ObjectInfo> {
  const { startAfter = '', unneeded } = options;
  const isWanted = (entry: Entry): entry is ObjectInfo => 'size' in entry && compareKeys(entry.key, startAfter) > 0;
  const isAhead = (entry: Entry): boolean =>
    !('size' in entry) && (compareKeys(entry.key, startAfter) > 0 || startAfter.startsWith(entry.key));
  const isUnneeded = ({ key }: Entry): boolean => key.split('/').at(-2) === unneeded;

  const byDirectory = startAfter !== '' || unneeded !== undefined;
  let entries = await fetchAllPages(container, { ...options, prefix, byDirectory });
  const directories = entries.filter(isAhead);
  if (directories.length > MAX_DIRECTORIES && !directories.some(isUnneeded))
    entries = await fetchAllPages(container, { ...options, prefix, byDirectory: false });

  for (const entry of entries) {
    if (isAhead(entry) && !isUnneeded(entry)) {
      const page = await fetchPage(container, { ...options, prefix: entry.key, byDirectory: false }, '');
      yield* page.next === '' ? sortedByKey(page.entries).filter(isWanted) : listBelow(container, entry.key, options);
    } else if (isWanted(entry)) yield entry;
  }
}

interface PageRequest extends ListOptions {
  readonly prefix: string;
  readonly byDirectory: boolean;
}

async function fetchAllPages(container: Container, request: PageRequest): Promise<Entry[]> {
  const found = new Map<string, Entry>();
  const misbehaves = (how: string): WardenError => new WardenError('store-misbehaves', `${container.location}: LIST ${how}`);
  let marker = '';
  for (let emptyPages = 0; ;) {
    const { entries, next } = await fetchPage(container, request, marker);
    const before = found.size;
    for (const entry of entries) found.set(entry.key, entry);
    if (next === '') return sortedByKey([...found.values()]);
    if (next === marker) throw misbehaves('returned the same page again');
    marker = next;
    emptyPages = found.size === before ? emptyPages + 1 : 0;
    if (emptyPages > MAX_EMPTY_PAGES) throw misbehaves(`does not terminate: ${MAX_EMPTY_PAGES} consecutive pages had no new objects`);
  }
}

function sortedByKey(entries: readonly Entry[]): Entry[] {
  return entries.toSorted((a, b) => compareKeys(a.key, b.key));
}

/** Lists one blob. Unlike HEAD, this returns an error with an explanation. */
export async function probe(container: Container, signal: AbortSignal): Promise<void> {
  await container.call(
    'LIST',
    (client, abortSignal) => client.listBlobsFlat({ prefix: container.prefix, abortSignal }).byPage({ maxPageSize: 1 }).next(),
    { signal },
  );
}

export async function isListed(container: Container, key: string, signal: AbortSignal): Promise<boolean> {
  for await (const blob of listBlobs(container, key, { signal })) if (blob.key === key) return true;
  return false;
}

interface ListResponse {
  readonly segment: { readonly blobItems: readonly BlobItem[]; readonly blobPrefixes?: readonly BlobPrefix[] };
  readonly continuationToken?: string;
}

async function fetchPage(container: Container, request: PageRequest, continuationToken: string): Promise<Page> {
  const prefix = container.prefix + request.prefix;
  const { segment, continuationToken: next = '' } = await container.call(
    'LIST',
    async (client, abortSignal) => {
      const query = { prefix, includeMetadata: true, abortSignal };
      const pages = request.byDirectory ? client.listBlobsByHierarchy('/', query) : client.listBlobsFlat(query);
      const { value } = await pages.byPage(continuationToken === '' ? {} : { continuationToken }).next();
      return value as ListResponse;
    },
    { signal: request.signal },
  );
  request.onResponse?.();

  const keyOf = (name: string): string => name.slice(container.prefix.length);
  const directories = (segment.blobPrefixes ?? []).filter(({ name }) => name.startsWith(prefix) && name !== prefix);
  const entries: Entry[] = directories.map(({ name }) => ({ key: keyOf(name) }));
  for (const { name, properties, metadata } of segment.blobItems) {
    const isMarker = metadata?.['hdi_isfolder'] === 'true' || name.endsWith('/');
    if (!name.startsWith(prefix) || isMarker || keyOf(name) === '') continue;
    // A lifecycle rule that archives a blob changes only its tier. A checksum takes less memory than the texts.
    const etag = crc32(`${properties.etag} ${properties.accessTier}`) | 0;
    const tier = properties.accessTier === 'Archive' && { isArchived: true as const };
    entries.push({ key: keyOf(name), size: properties.contentLength ?? 0, modified: properties.lastModified, etag, ...tier });
  }
  return { entries, next };
}

/** Azure keeps no checksum for a blob uploaded in blocks. This metadata entry is stored atomically when the blob becomes visible. */
const CRC32 = 'crc32';

export interface Head extends ObjectInfo {
  /** Undefined for a blob that another tool wrote. */
  readonly crc32: string | undefined;
  /** The account had versioning when the blob was written. */
  readonly isVersion: boolean;
  readonly lock: { readonly until: Date | undefined; readonly reason: string } | undefined;
}

export interface SentBlob {
  readonly key: string;
  readonly size: number;
  readonly crc32: string;
}

export function metadataOf({ crc32 }: SentBlob): Record<string, string> {
  return { [CRC32]: crc32 };
}

/** Undefined when the blob does not exist. */
export async function headBlob(container: Container, key: string, { signal }: CallOptions, slot?: Slot): Promise<Head | undefined> {
  const name = container.nameOf(key);
  const what = `HEAD of ${key}`;
  const settings: CallSettings = { signal, slot, expects: ['missing'], isListed: (inner) => isListed(container, key, inner) };
  try {
    const found = await container.call(what, (client, abortSignal) => client.getBlobClient(name).getProperties({ abortSignal }), settings);
    const { immutabilityPolicyExpiresOn: until, immutabilityPolicyMode: mode = 'policy' } = found;
    return {
      key,
      size: found.contentLength ?? 0,
      modified: found.lastModified ?? new Date(0),
      crc32: found.metadata?.[CRC32],
      isVersion: found.versionId !== undefined,
      lock:
        found.legalHold === true
          ? { until: undefined, reason: 'legal hold' }
          : until === undefined
            ? undefined
            : { until, reason: `immutability policy (${mode})` },
    };
  } catch (error) {
    if (error instanceof CallFault) return undefined;
    throw error;
  }
}

/** Avoids an unnecessary upload. */
export async function refuseExisting(container: Container, key: string, options: CallOptions): Promise<void> {
  if ((await headBlob(container, key, options)) !== undefined) throw alreadyExists(container.location, key);
}
