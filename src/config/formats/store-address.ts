/** Parses a store address: a configured name, a directory, `s3://bucket/prefix`, `gs://bucket/prefix` or `azure://container/prefix`. */
import { resolve } from 'node:path';
import { orUndefined } from '../../util/values.ts';

export type StoreAddress =
  | { readonly kind: 'name'; readonly name: string }
  | { readonly kind: 'local'; readonly path: string }
  | { readonly kind: 's3' | 'gs'; readonly bucket: string; readonly prefix: string }
  | { readonly kind: 'azure'; readonly container: string; readonly prefix: string; readonly endpoint?: string };

export interface BadAddress {
  readonly kind: 'bad';
  readonly expected: string;
  readonly suggestion?: string | undefined;
}

/** Cluster and store names become part of object keys and metrics. */
export const NAME = /^[a-z0-9][a-z0-9-]{0,39}$/;
export const NAME_EXPECTED = 'a name of 1 to 40 lower-case letters, digits and hyphens that starts with a letter or digit';

export const STORE_ADDRESSES = 'a path, s3://bucket/prefix, gs://bucket/prefix or azure://container/prefix';

/** An object key has at most 1024 bytes. The cluster name, backup ID and file name need up to 130 of them. */
const MAX_PREFIX_BYTES = 800;

/**
 * @param directory the base directory for relative paths
 * @returns a name for a single word such as `offsite`. If no store has this name, the word is a directory.
 */
export function parseStoreAddress(text: string, directory: string): StoreAddress | BadAddress {
  if (hasControlCharacters(text)) return bad('an address without control characters');
  if (/^s3:/i.test(text)) return parseBucketAddress('s3', text);
  if (/^gs:/i.test(text)) return parseBucketAddress('gs', text);
  if (/^azure:/i.test(text)) return parseAzure(text);
  if (isBlobAddress(text)) return parseBlobAddress(new URL(text));
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(text)) return bad(STORE_ADDRESSES, otherAzureSpelling(text) ?? otherGoogleSpelling(text));
  if (text.trim() === '') return bad(`a store name, ${STORE_ADDRESSES}`);
  if (text.startsWith('~'))
    return bad('a path without ~, which only a shell expands', 'use the full path, or ./~ for a directory of that name');
  if (NAME.test(text)) return { kind: 'name', name: text };
  return { kind: 'local', path: resolve(directory, text) };
}

const ACCESS_POINT = /^arn:[\w-]+:s3[\w-]*:[\w-]*:\d{12}:accesspoint[:/][\w-]+$/;

/**
 * Accepts any name that some S3 service accepts: some allow upper case and underscores, and Ceph allows
 * `tenant:bucket`.
 * @returns what was expected instead
 */
export function checkBucket(bucket: string): string | undefined {
  if (bucket.endsWith('--x-s3')) return 'a bucket that is not an S3 Express directory bucket (--x-s3), because those list objects unsorted';
  if (ACCESS_POINT.test(bucket)) return undefined;
  const valid = /^(?:[\w.-]+:)?[A-Za-z0-9][\w.-]{1,253}\w$/.test(bucket) && !bucket.includes('..') && !/^\d+\.\d+\.\d+\.\d+$/.test(bucket);
  return valid ? undefined : AMAZON_BUCKET_EXPECTED;
}

const AMAZON_BUCKET_EXPECTED = 'a bucket name of 3 to 63 lower-case letters, digits, dots and hyphens';

/**
 * Checks the bucket naming rules of Amazon S3.
 * @returns what was expected instead
 */
export function checkAmazonBucket(bucket: string): string | undefined {
  return ACCESS_POINT.test(bucket) || /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket) ? undefined : AMAZON_BUCKET_EXPECTED;
}

/**
 * Only a name with dots may have more than 63 characters.
 * @returns what was expected instead
 */
export function checkGoogleBucket(bucket: string): string | undefined {
  const isValid = /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/.test(bucket) && bucket.split('.').every((part) => /^.{1,63}$/.test(part));
  return isValid ? undefined : 'a bucket name of 3 to 63 lower-case letters, digits, dots, hyphens and underscores';
}

/** Removes leading, trailing and double slashes. */
export function normalizePrefix(prefix: string): { readonly prefix: string } | BadAddress {
  if (hasControlCharacters(prefix) || !prefix.isWellFormed()) return bad('a prefix without control characters');
  const segments = prefix.split('/').filter((segment) => segment !== '');
  // Servers and proxies may resolve `..`, so the object could end up outside of the prefix.
  if (segments.includes('..') || segments.includes('.')) return bad('a prefix without . or .. path segments');
  const normalized = segments.join('/');
  return Buffer.byteLength(normalized) > MAX_PREFIX_BYTES ? bad(`a prefix of at most ${MAX_PREFIX_BYTES} bytes`) : { prefix: normalized };
}

/** As in the AWS CLI, `%`, `?` and `#` have no special meaning. */
function parseBucketAddress(kind: 's3' | 'gs', text: string): StoreAddress | BadAddress {
  const afterScheme = text.slice(`${kind}:`.length);
  if (!text.startsWith(`${kind}://`)) return bad(`${kind}://bucket/prefix`, `did you mean ${kind}://${afterScheme.replace(/^\/*/, '')}?`);
  const [bucket = '', ...path] = afterScheme.slice('//'.length).split('/');
  const problem = kind === 'gs' ? checkGoogleBucket(bucket) : checkBucket(bucket);
  if (problem !== undefined)
    return bad(`${kind}://bucket/prefix with ${problem}`, bucket === '' ? `put the bucket name directly after ${kind}://` : undefined);
  const prefix = normalizePrefix(path.join('/'));
  return 'kind' in prefix ? prefix : { kind, bucket, prefix: prefix.prefix };
}

/** @returns what was expected instead */
export function checkContainer(container: string): string | undefined {
  return /^(?:[a-z0-9](?:-?[a-z0-9]){2,62}|\$root|\$web)$/.test(container) && container.length <= 63
    ? undefined
    : 'a container name of 3 to 63 lower-case letters, digits and single hyphens';
}

function parseAzure(text: string): StoreAddress | BadAddress {
  const match = /^azure:\/\/([^/]*)(?:\/(.*))?$/su.exec(text);
  if (match === null) return bad('azure://container/prefix', `did you mean azure://${text.replace(/^azure:\/*/i, '')}?`);
  return azureAddress(match[1]!, match[2] ?? '');
}

function azureAddress(container: string, path: string, endpoint?: string): StoreAddress | BadAddress {
  const problem = checkContainer(container);
  if (problem !== undefined) {
    const lower = container.toLowerCase();
    const suggestion = checkContainer(lower) === undefined ? `did you mean ${lower}?` : undefined;
    return bad(
      `azure://container/prefix with ${problem}`,
      container === '' ? 'put the container name directly after azure://' : suggestion,
    );
  }
  const prefix = normalizePrefix(path);
  if ('kind' in prefix) return prefix;
  return { kind: 'azure', container, prefix: prefix.prefix, ...(endpoint === undefined ? {} : { endpoint }) };
}

export function azureEndpoint(account: string): string {
  return `https://${account}.blob.core.windows.net`;
}

/** Matches the URL that the Azure portal shows: `https://ACCOUNT.blob.core.windows.net/container`. */
export function isBlobAddress(text: string): boolean {
  return /^https?:\/\/[a-z0-9-]+\.blob\.[^/]/i.test(text) && URL.canParse(text);
}

function parseBlobAddress(url: URL): StoreAddress | BadAddress {
  if (url.searchParams.has('sig'))
    return bad(
      'a URL without its SAS token, because other users on this host can read the command line',
      'save the text after ? in a file, and add --azure-sas-token-file',
    );
  const [container = '', ...prefix] = url.pathname.slice(1).split('/');
  const path = orUndefined(() => decodeURIComponent(prefix.join('/')));
  if (path === undefined) return bad('a URL in which % is encoded as %25');
  return azureAddress(container, path, url.origin);
}

/** Other tools write `az://container`, `wasbs://container@account…` and so on. */
function otherAzureSpelling(text: string): string | undefined {
  const [, container = '', rest = ''] = /^(?:az|azblob|wasbs?|abfss?):\/\/([^/@]+)(?:@[^/]*)?(.*)$/i.exec(text) ?? [];
  return container === '' ? undefined : `did you mean azure://${container}${rest}?`;
}

export const GOOGLE_ENDPOINT = 'https://storage.googleapis.com';

/** Regional endpoints and those of Private Service Connect have the same domain. */
export function isGoogleEndpoint(endpoint: string | undefined): boolean {
  return URL.parse(endpoint ?? '')?.hostname.endsWith('.googleapis.com') === true;
}

/** Other tools write `gcs://bucket`, and the console shows URLs. Their query is not repeated, because it may be a signature. */
function otherGoogleSpelling(text: string): string | undefined {
  const spelling =
    /^(?:gcs:\/|https:\/\/(?:storage\.(?:googleapis|cloud\.google)\.com|console\.cloud\.google\.com\/storage\/browser))\/([^?;]+)/i;
  const path = spelling.exec(text)?.[1];
  return path === undefined ? undefined : `did you mean gs://${path}?`;
}

function hasControlCharacters(text: string): boolean {
  return /[\p{Cc}\p{Zl}\p{Zp}]/u.test(text);
}

function bad(expected: string, suggestion?: string): BadAddress {
  return { kind: 'bad', expected, suggestion };
}
