/** Fetches the metadata of an object, and compares it with what was sent. */
import { crc32 } from 'node:zlib';
import { HeadObjectCommand, type HeadObjectOutput } from '@aws-sdk/client-s3';
import { WardenError } from '../../errors.ts';
import { backoffMs } from '../../util/backoff.ts';
import { alreadyExists } from '../object-errors.ts';
import type { Slot } from '../limiter.ts';
import type { CallOptions, ObjectInfo, StoredObject, StoreReadOptions } from '../types.ts';
import { wait } from '../../util/waiting.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { CallFault } from '../calls.ts';

export interface Head extends ObjectInfo {
  /** The CRC32 of the entire object. */
  readonly crc32: string | undefined;
  /** For a multipart object, the CRC32 of the CRC32s of its parts. */
  readonly composite: string | undefined;
  /** When a lifecycle rule will remove the object. */
  readonly expiresMs?: number | undefined;
  readonly lock: { readonly until: Date | undefined; readonly reason: string } | undefined;
}

export interface SentObject {
  readonly key: string;
  readonly size: number;
  readonly crc32: string;
  /** Like {@link Head.composite}. Undefined for a single-part object, or one without a CRC32. */
  readonly composite?: string | undefined;
  /** The service has confirmed a checksum of the body, or of every part, during the upload. */
  readonly hasReceipt?: boolean;
}

/** Undefined when the object does not exist. */
export async function headObject(
  bucket: Bucket,
  key: string,
  { signal, version }: Omit<StoreReadOptions, 'range'>,
  slot?: Slot,
): Promise<Head | undefined> {
  const input = { ...bucket.toUse(key), VersionId: version };
  const attempt: Attempt<HeadObjectOutput> = (send, { checksum }) =>
    send(new HeadObjectCommand({ ...input, ...(checksum === 'crc32' ? { ChecksumMode: 'ENABLED' } : {}) }));
  const isListed = version === undefined ? (inner: AbortSignal): Promise<boolean> => bucket.isListed(key, inner) : undefined;
  try {
    const head = await bucket.call(`HEAD of ${key}`, attempt, { signal, slot, expects: ['missing'], bodyless: true, isListed });
    const checksum = crcOf(head.ChecksumCRC32);
    const isComposite = head.ChecksumType === 'COMPOSITE' || head.ChecksumCRC32?.includes('-') === true;
    return {
      key,
      size: head.ContentLength ?? 0,
      modified: head.LastModified ?? new Date(0),
      crc32: isComposite ? undefined : checksum,
      composite: isComposite ? checksum : undefined,
      expiresMs: expiryDateOf(head.Expiration),
      lock: lockOf(head),
    };
  } catch (error) {
    if (error instanceof CallFault) return undefined;
    throw error;
  }
}

function lockOf(head: HeadObjectOutput): Head['lock'] {
  if (head.ObjectLockLegalHoldStatus === 'ON') return { until: undefined, reason: 'legal hold' };
  // Until the hold is released, S3 reports a date that moves on every day.
  if (head.ObjectLockEventHold === 'ON') return { until: undefined, reason: 'event hold' };
  const { ObjectLockRetainUntilDate: until, ObjectLockMode: mode } = head;
  return until === undefined || mode === undefined ? undefined : { until, reason: `object lock (${mode})` };
}

/** Implements `find` for {@link createObject}. */
export async function findObject(bucket: Bucket, sent: SentObject, options: CallOptions): Promise<'ours' | 'other' | undefined> {
  const head = await headObject(bucket, sent.key, options);
  return head === undefined ? undefined : storedAs(sent, head) === undefined ? 'other' : 'ours';
}

/** Avoids unnecessary work, and is the only protection on servers without If-None-Match. */
export async function refuseExisting(bucket: Bucket, key: string, options: CallOptions): Promise<void> {
  if ((await headObject(bucket, key, options)) !== undefined) throw alreadyExists(bucket.location, key);
}

/** Some services are eventually consistent for new objects. These retries take 16 s in total. */
const MAX_VISIBILITY_RETRIES = 6;

/** @throws WardenError `verification-failed` if the store has a different object than was sent, or none */
export async function confirmObject(bucket: Bucket, sent: SentObject, options: CallOptions): Promise<StoredObject> {
  let head = await headObject(bucket, sent.key, options);
  for (let polls = 0; head === undefined && polls < Math.min(bucket.retries, MAX_VISIBILITY_RETRIES); polls++) {
    await wait(backoffMs(polls + 1, { firstMs: bucket.tuning.initialBackoffMs }), options.signal);
    head = await headObject(bucket, sent.key, options);
  }
  const stored = storedAs(sent, head);
  if (stored !== undefined) return stored;
  const checksum = head?.crc32 ?? head?.composite;
  const found = head === undefined ? 'nothing' : `${head.size} bytes${checksum === undefined ? '' : ` with CRC32 ${checksum}`}`;
  throw new WardenError(
    'verification-failed',
    `${bucket.location}: ${sent.key} was sent with ${sent.size} bytes and CRC32 ${sent.composite ?? sent.crc32}, but the store has ${found}`,
  );
}

/** Returns undefined if the store has a different object, or none. */
export function storedAs(
  { key, size, crc32, composite, hasReceipt = false }: SentObject,
  head: Head | undefined,
): StoredObject | undefined {
  if (head === undefined || head.size !== size) return undefined;
  const found = head.crc32 ?? (composite === undefined ? undefined : head.composite);
  // Some services return the composite checksum without marking it.
  if (found !== undefined && found !== composite && found !== crc32) return undefined;
  return { key, size, crc32, confirmed: found !== undefined || hasReceipt ? 'checksum' : 'size' };
}

/** @param parts the part checksums in base64, as S3 returns them */
export function compositeOf(parts: readonly string[]): string {
  return bytesOf(crc32(Buffer.concat(parts.map((part) => Buffer.from(part, 'base64'))))).toString('hex');
}

/** Encodes a CRC32 in the S3 format. */
export function toBase64(crc: number): string {
  return bytesOf(crc).toString('base64');
}

function bytesOf(crc: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(crc);
  return bytes;
}

function crcOf(base64: string | undefined): string | undefined {
  // A composite checksum ends with "-<number of parts>".
  const bytes = Buffer.from(base64?.replace(/-\d+$/, '') ?? '', 'base64');
  return bytes.length === 4 ? bytes.toString('hex') : undefined;
}

/** Parses the header x-amz-expiration. */
function expiryDateOf(header = ''): number | undefined {
  const timeMs = Date.parse(/expiry-date="([^"]+)"/.exec(header)?.[1] ?? '');
  return Number.isNaN(timeMs) ? undefined : timeMs;
}
