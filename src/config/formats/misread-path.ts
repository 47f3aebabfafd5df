/** Recognizes text that is a valid relative path, but evidently means something else. `./NAME` is always a path. */

export interface Misreading {
  /** Completes "TEXT looks like". */
  readonly looksLike: string;
  /** What works for a store. */
  readonly storeAdvice: string;
}

const BUCKET = 'write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX';
const EXPORT = 'back up to a directory, and pipe `etcd-warden export latest - --from DIRECTORY`';
const MOUNT = `mount the remote directory and give its path, or ${EXPORT} to that host; for a bucket, ${BUCKET}`;
const PROVIDERS = 'amazonaws|googleapis|windows|cloudflarestorage|digitaloceanspaces|backblazeb2|wasabisys|linodeobjects|aliyuncs|myqcloud';

/** The first match applies. */
const MISREADINGS: readonly (readonly [pattern: RegExp, looksLike: string, storeAdvice: string])[] = [
  [/^-$/, 'standard output', `a store cannot be a pipe: ${EXPORT}`],
  [/^[-\u2013\u2014]/, 'a flag', 'the value is missing: check whether its environment variable is set'],
  [/^\s*\\?["'`\u2018-\u201f]|["'`\u2018-\u201f]$/, 'a value with leftover quotes', 'remove the quotes'],
  [/^arn:/i, 'an ARN', 'write s3://BUCKET/PREFIX'],
  [
    /^\W*(?:s3a?|gc?s|az|azure|https?|s?ftp|ssh|nfs|file)\s*(?:[:;\uff1a]|\.?\/\/|\\)/i,
    'a mistyped URL',
    `${BUCKET}, or the path of a directory`,
  ],
  [new RegExp(`^[\\w.-]+\\.(?:${PROVIDERS})\\.(?:com|net)(?:\\.cn)?(?:[:/]|$)`, 'i'), "a bucket's host name", BUCKET],
  [
    /^(?:[\w-]+\.)*(?:s3|minio)(?:\.[a-z][\w-]*){2,}(?:[:/]|$)|^[\w.-]+:\d{3,5}\//i,
    "a server's host name",
    `${BUCKET}, and name an S3 server with --s3-endpoint`,
  ],
  [/^\\\\/, 'a Windows share', MOUNT],
  [/^(?:[^/@]+@)?(?:\[[\da-f:]+\]:|\d+(?:\.\d+){3}:)/i, 'a path on another host', MOUNT],
  // The colon of a clock time, as in etcd-10:30, does not follow a host.
  [/^(?![^:]*\d:[0-5]\d(?!\d))[\w.@-]*:/, 'a remote of scp, rsync, rclone or restic', MOUNT],
];

export function misreadingOf(text: string): Misreading | undefined {
  if (/^\.{0,2}\//.test(text)) return undefined;
  const found = MISREADINGS.find(([pattern]) => pattern.test(text));
  return found && { looksLike: found[1], storeAdvice: found[2] };
}

/** Quotes such a text without what may be a secret: a password before `@`, a query, or the value of a flag. */
export function showMisread(text: string): string {
  return JSON.stringify(text.replace(/:[^:@]*@/, ':********@').replace(/(?<=.[?=]).+/s, '********'));
}

/** @param path what the text resolves to */
export function misreadWarningOf(text: string, path: string, { looksLike }: Misreading): string {
  return `${showMisread(text)} looks like ${looksLike}, but is used as the local path ${showMisread(path)}`;
}
