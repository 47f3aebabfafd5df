/**
 * Lists objects and checks the order of the pages, because repeated or unsorted pages would show backups twice or hide some.
 */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { crc32 } from 'node:zlib';
import { ListObjectsV2Command, type ListObjectVersionsCommand } from '@aws-sdk/client-s3';
import { WardenError } from '../../errors.ts';
import { compareKeys, validPrefix } from '../keys.ts';
import type { ListOptions, ObjectInfo } from '../types.ts';
import type { Bucket } from './bucket.ts';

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

// Parses the entries of a listing before the SDK sees the response, because the SDK's generic XML parser takes ten times
// as long. The SDK still parses the rest of the page, and every page with an entry that is not plain.

interface ListedEntry {
  readonly Key?: string | undefined;
  readonly Size?: number | undefined;
  readonly LastModified?: Date | undefined;
  readonly ETag?: string | undefined;
  readonly StorageClass?: string | undefined;
  readonly VersionId?: string | undefined;
  readonly IsLatest?: boolean | undefined;
}

type Element = 'Contents' | 'Version';

/** Printable ASCII without markup, references or surrounding spaces. */
const PLAIN = /^(?! )[ -%'-;=-~]*(?<! )$/;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{3})?Z$/;

/** @returns a list that receives the entries which are missing from the result of the command */
export function takeEntries(command: ListObjectsV2Command | ListObjectVersionsCommand, element: Element): readonly ListedEntry[] {
  const taken: ListedEntry[] = [];
  // The overloads of the two commands have no common signature.
  const { middlewareStack }: Pick<ListObjectsV2Command, 'middlewareStack'> = command;
  middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { readonly statusCode: number; body: unknown };
      if (response.statusCode !== 200 || !(response.body instanceof Readable)) return result;
      const body = await buffer(response.body);
      const { entries = [], rest = body } = splitPage(body, element) ?? {};
      taken.length = 0;
      for (const entry of entries) taken.push(entry);
      response.body = Readable.from([rest], { objectMode: false });
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'takeEntries' },
  );
  return taken;
}

/** Returns undefined unless all entries are plain. */
function splitPage(body: Buffer, element: Element): { readonly entries: ListedEntry[]; readonly rest: Buffer } | undefined {
  // With one character for each byte, positions in the text are positions in the body.
  const xml = body.toString('latin1');
  if (xml.includes('<!')) return undefined;
  const [opening, closing] = [`<${element}>`, `</${element}>`];
  const entries: ListedEntry[] = [];
  let [rest, end] = ['', 0];
  for (let start = xml.indexOf(opening); start !== -1; start = xml.indexOf(opening, end)) {
    rest += xml.slice(end, start);
    end = xml.indexOf(closing, start) + closing.length;
    const entry = end < start + closing.length ? undefined : entryOf(xml.slice(start, end), body.subarray(start, end), element);
    if (entry === undefined) return undefined;
    entries.push(entry);
  }
  rest += xml.slice(end);
  // An entry with attributes would change its position in the list.
  return rest.includes(closing) ? undefined : { entries, rest: Buffer.from(rest, 'latin1') };
}

function entryOf(xml: string, bytes: Buffer, element: Element): ListedEntry | undefined {
  const field = (opening: string): string | undefined => {
    const start = xml.indexOf(opening);
    // A slice of the text would keep the whole page in memory.
    return start === -1 ? undefined : bytes.toString('latin1', start + opening.length, xml.indexOf('</', start));
  };
  const [Key = '', size = '', time = '', StorageClass] = [
    field('<Key>'),
    field('<Size>'),
    field('<LastModified>'),
    field('<StorageClass>'),
  ];
  const ETag = field('<ETag>')?.replace(/^&(?:quot|#34);(.*)&(?:quot|#34);$/, '"$1"');
  const LastModified = new Date(TIME.test(time) ? time : NaN);
  if (Key === '' || !PLAIN.test(Key) || !PLAIN.test(ETag ?? '') || !/^\d+$/.test(size) || Number.isNaN(LastModified.getTime()))
    return undefined;
  const entry = { Key, Size: Number(size), LastModified, ETag, StorageClass };
  if (element === 'Contents') return entry;
  const [VersionId, latest] = [field('<VersionId>'), field('<IsLatest>')];
  if (VersionId === undefined || !PLAIN.test(VersionId) || (latest !== 'true' && latest !== 'false')) return undefined;
  return Object.assign(entry, { VersionId, IsLatest: latest === 'true' });
}
