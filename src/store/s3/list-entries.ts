/**
 * Parses the entries of a listing before the SDK sees the response, because the SDK's generic XML parser takes ten times
 * as long. The SDK still parses the rest of the page, and every page with an entry that is not plain.
 */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { ListObjectsV2Command, type ListObjectVersionsCommand } from '@aws-sdk/client-s3';

export interface ListedEntry {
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
