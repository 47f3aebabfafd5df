/**
 * Lists objects and checks the order of the pages, because repeated or unsorted pages would show backups twice or hide some.
 */
import { crc32 } from 'node:zlib';
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { WardenError } from '../../errors.ts';
import { compareKeys, validPrefix } from '../keys.ts';
import type { ListOptions, ObjectInfo } from '../types.ts';
import type { Bucket } from './bucket.ts';
import { type ListedEntry, takeEntries } from './list-entries.ts';

/** AWS returns some empty pages where many versions were deleted, but a broken server returns them forever. */
const MAX_EMPTY_PAGES = 1_000;
const MAX_REPEATS = 3;

/** Sorts each page, and retries a page that repeats earlier objects. */
export async function* listObjects(
  bucket: Bucket,
  prefix: string,
  { startAfter = '', signal, onResponse }: ListOptions,
): AsyncGenerator<ObjectInfo> {
  const fullPrefix = bucket.prefix + validPrefix(prefix);
  // Garage lists nothing if StartAfter lies before the prefix.
  const after = compareKeys(startAfter, prefix) < 0 || startAfter === '' ? '' : bucket.prefix + startAfter;
  const misbehaves = (how: string): WardenError => new WardenError('store-misbehaves', `${bucket.location}: LIST ${how}`);
  let token: string | undefined;
  let last = after;
  let repeats = 0;
  let emptyPages = 0;
  for (;;) {
    const input = {
      Bucket: bucket.Bucket,
      Prefix: fullPrefix,
      ...(token === undefined ? (after === '' ? {} : { StartAfter: after }) : { ContinuationToken: token }),
    };
    const command = new ListObjectsV2Command(input);
    const taken = takeEntries(command, 'Contents');
    const page = await bucket.call('LIST', (send) => send(command), { signal });
    onResponse?.();
    const isLast = page.IsTruncated !== true;
    // Some servers ignore StartAfter.
    const objects = sorted([...taken, ...(page.Contents ?? [])], bucket, fullPrefix).filter(({ full }) => compareKeys(full, after) > 0);
    const fresh = objects.filter(({ full }) => compareKeys(full, last) > 0);
    const hasSameToken = !isLast && token !== undefined && page.NextContinuationToken === token;
    if (fresh.length < objects.length || hasSameToken) {
      if (++repeats > MAX_REPEATS)
        throw misbehaves(`returned duplicates: a page has objects up to ${JSON.stringify(last)}, which were already listed`);
      continue;
    }
    for (const { info } of fresh) yield info;
    if (isLast) return;
    last = fresh.at(-1)?.full ?? last;
    emptyPages = fresh.length === 0 ? emptyPages + 1 : 0;
    if (emptyPages > MAX_EMPTY_PAGES) throw misbehaves(`does not terminate: ${MAX_EMPTY_PAGES} consecutive pages were empty`);
    token = page.NextContinuationToken;
    if (token === undefined) throw misbehaves('is truncated, but has no continuation token');
  }
}

/** Omits the objects that some tools create as directory markers. */
function sorted(entries: readonly ListedEntry[], bucket: Bucket, fullPrefix: string): { full: string; info: ObjectInfo }[] {
  const objects = new Map<string, ObjectInfo>();
  for (const { Key: full = '', Size: size = 0, LastModified: modified = new Date(0), ETag = '', StorageClass = '' } of entries) {
    const key = full.slice(bucket.prefix.length);
    // A lifecycle rule that archives an object changes only its storage class. A checksum takes less memory than the texts.
    const etag = crc32(ETag + StorageClass) | 0;
    if (full.startsWith(fullPrefix) && key !== '' && !full.endsWith('/')) objects.set(full, { key, size, modified, etag });
  }
  return [...objects].map(([full, info]) => ({ full, info })).sort((a, b) => compareKeys(a.full, b.full));
}
