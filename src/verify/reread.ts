/**
 * Re-reads a stored backup to verify it. Each level reads the object once, sequentially:
 *
 *     stored    SHA-256 and length of the stored object; needs no key
 *     content   also every frame, and SHA-256 and length of the plain snapshot
 *     proved    also pages, records and versions, and HashKV compared with the hashes that members reported
 */
import { randomInt } from 'node:crypto';
import {
  hashContent,
  hashStoredAndDecode,
  hashStored,
  type ContentSummary,
  type PlainSummary,
  type DecodedSummary,
  type StoredSummary,
} from '../archive/decode.ts';
import { createReadRecord, type ReadRecord } from '../archive/zstd/frame-access.ts';
import { reopenObject } from '../archive/open.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { type Backup, hadVerifiedContent } from '../catalog/types.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { isComparable } from '../format/proof.ts';
import type { Manifest, Proof } from '../format/types.ts';
import { inspectScratch } from '../inspect/scratch.ts';
import type { IntegrityScan, IntegrityScanResult } from '../mvcc/integrity-scan/types.ts';
import { newerSchema } from '../mvcc/schema.ts';
import type { Store } from '../store/types.ts';
import { findWrongField } from './recorded-scan.ts';

export type VerifyLevel = 'stored' | 'content' | 'proved';

export interface RereadResult {
  readonly level: VerifyLevel;
  /** Why the level is lower than requested. */
  readonly downgrade?: WardenError;
  readonly keyCount?: number;
  readonly warnings?: readonly string[];
  readonly hash?: Omit<Proof, 'members'>;
}

/**
 * @param identities needed for encrypted backups at levels above `stored`
 * @throws WardenError `verification-failed`, `object-missing`, `not-seekable`, `not-bolt`, `not-etcd` or `bolt-damaged`
 *   for a damaged copy. Other errors, such as `key-missing` and `changed-meanwhile`, do not indicate damage.
 */
export async function reread(
  backup: Backup,
  store: Store,
  level: VerifyLevel,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<RereadResult> {
  const copy = copyOf(backup, store, identities, context);
  const { key, options } = copy;
  if (level === 'stored') {
    compareStored(key, backup.manifest, await hashStored(store, key, options));
    return { level };
  }
  if (level === 'content') {
    await readContent(copy);
    return { level };
  }
  const prove = async (): Promise<RereadResult> => {
    const warnings: string[] = [];
    // Such a backup was marked as suspect when it was taken, so it never justifies pruning.
    const onCleared = backup.suspect === undefined ? undefined : (warning: string): void => void warnings.push(warning);
    return {
      ...(await scanStoredCopy(copy, (scanResult) => checkProof(copy, scanResult), onCleared)),
      ...(warnings.length > 0 && { warnings }),
    };
  };
  try {
    return await prove();
  } catch (error) {
    // Keys are compared by seeded digests, which can collide. A second run with a different seed confirms the mismatch.
    if (!(error instanceof HashMismatchError)) throw error;
    return await prove();
  }
}

/**
 * Reads a copy as the `proved` level does, but does not compare HashKV.
 * @param use receives the scan result and the plain bytes, which can be read until it resolves
 * @throws WardenError the errors of {@link reread}, or the error of `use`
 */
export function scanCopy<Result>(
  backup: Backup,
  store: Store,
  identities: readonly string[] | undefined,
  context: JobContext,
  use: ScanCallback<Result>,
): Promise<Result> {
  return scanStoredCopy(copyOf(backup, store, identities, context), use);
}

interface CopyToRead {
  readonly backup: Backup;
  readonly store: Store;
  readonly key: string;
  readonly context: JobContext;
  readonly options: Parameters<typeof hashContent>[2];
}

function copyOf(backup: Backup, store: Store, identities: readonly string[] | undefined, context: JobContext): CopyToRead {
  const { id, cluster, manifest } = backup;
  const { stored, plain } = manifest;
  const onProgress = (bytes: number): void =>
    context.progress({ step: 'read', message: `reading ${id} on ${store.name}`, bytes, totalBytes: stored.bytes, subject: store.name });
  const options = { signal: context.signal, identities, onProgress, expectedBytes: plain.bytes };
  return { backup, store, key: dataKey(cluster, id, stored.encryption), context, options };
}

async function readContent(
  { backup, store, key, options }: CopyToRead,
  taps: Pick<Parameters<typeof hashContent>[2], 'readRecord' | 'onPlain'> = {},
): Promise<void> {
  const { manifest } = backup;
  // For a 2 GiB backup, hashing the content is half of the work (docs/contributing/decisions/backups-and-proof.md).
  if (hadVerifiedContent(backup)) compareDecoded(key, manifest, await hashStoredAndDecode(store, key, { ...options, ...taps }));
  else compareContent(key, manifest, await hashContent(store, key, { ...options, ...taps }));
}

type ScanCallback<Result> = (scanResult: IntegrityScanResult, file: RandomAccess) => Promise<Result>;

async function scanStoredCopy<Result>(copy: CopyToRead, use: ScanCallback<Result>, onCleared?: (warning: string) => void): Promise<Result> {
  const { backup, store, context } = copy;
  const encrypted = backup.manifest.stored.encryption !== 'none';
  const { createIntegrityScan } = await import('../mvcc/integrity-scan/integrity-scan.ts');
  const scan = await createIntegrityScan({
    scratch: inspectScratch(scratchDirectory(context.config), { encrypted }),
    seed: randomInt(2 ** 32),
    onCleared,
  });
  try {
    const readRecord = createReadRecord();
    const onPlain = (block: Buffer): void | Promise<void> => scan.write(block);
    await readContent(copy, { readRecord, onPlain });
    context.progress({ step: 'check', message: `proving ${backup.id} on ${store.name}`, subject: store.name });
    return await finish(copy, scan, { readRecord, use });
  } finally {
    await scan.close();
  }
}

/**
 * Reads the few pages that the first pass could not keep. The object was intact in that pass, so new damage to its
 * bytes means that another process has modified it since.
 */
async function finish<Result>(
  { backup, store, key, context }: CopyToRead,
  scan: IntegrityScan,
  { readRecord, use }: { readonly readRecord: ReadRecord; readonly use: ScanCallback<Result> },
): Promise<Result> {
  try {
    const file = reopenObject(store, key, backup.manifest.stored.bytes, { readRecord, signal: context.signal });
    return await use(await scan.finish(file, context.signal), file);
  } catch (error) {
    if (!(error instanceof WardenError) || (error.code !== 'verification-failed' && error.code !== 'object-missing')) throw error;
    if (error instanceof ContentDamagedError) throw error;
    throw new WardenError('changed-meanwhile', `${key} was changed while it was read: ${error.message}`, {
      hint: 'find the other process that writes to this store, and rerun the verification',
      cause: error,
    });
  }
}

async function checkProof({ backup, key, context }: CopyToRead, scanResult: IntegrityScanResult): Promise<RereadResult> {
  const { manifest, proof } = backup;
  const { head, keyCount } = scanResult;
  if (String(head.revision) !== manifest.revision)
    throw new ContentDamagedError(`${key} has revision ${head.revision}, but its manifest records ${manifest.revision}`);
  // A newer etcd may count keys or compute hashes differently.
  const newer = newerSchema(head);
  if (newer !== undefined) return { level: 'content', downgrade: new WardenError('newer-schema', `cannot check the proof: ${newer}`) };
  if (manifest.keyCount !== undefined && keyCount !== manifest.keyCount)
    throw new ContentDamagedError(`${key} has ${keyCount} keys, but its manifest records ${manifest.keyCount}`);
  // A restore relies on these fields instead of a scan.
  const wrongField = manifest.scan && (await findWrongField(manifest.scan, scanResult, context.signal));
  if (wrongField !== undefined) throw new HashMismatchError(`the records of ${key} contradict ${wrongField} in its manifest`);
  const unproved = (message: string): RereadResult => ({ level: 'content', downgrade: new WardenError('unproved', message), keyCount });
  if (proof === undefined)
    return unproved(
      `structure and records are intact, but no member has confirmed them: ${manifest.unproved?.reason ?? 'no member was queried'}`,
    );
  const { revision, compactRevision, members } = proof;
  const at = `revision ${revision} with compact revision ${compactRevision}`;
  if (!isComparable(proof, head))
    return unproved(`the recorded hash is for ${at}, but the file has ${head.revision} and ${head.compactRevision}`);
  const hash = await scanResult.hashKv(BigInt(compactRevision), context.signal);
  if (hash !== proof.hash)
    throw new HashMismatchError(`HashKV of ${key} at ${at} is ${hash}, but ${members.join(', ')} reported ${proof.hash}`);
  return { level: 'proved', keyCount, hash: { revision, compactRevision, hash } };
}

/** The stored bytes are unchanged, but the data that they contain is damaged. */
export class ContentDamagedError extends WardenError {
  constructor(message: string) {
    super('verification-failed', message, { hint: DAMAGED_COPY_HINT });
  }
}

class HashMismatchError extends ContentDamagedError {}

/**
 * Compares both the stored bytes and the content with the manifest.
 * @throws WardenError `verification-failed`
 */
export function compareContent(key: string, manifest: Manifest, read: ContentSummary): void {
  compareStored(key, manifest, read);
  comparePlain(key, manifest, read);
}

export function comparePlain(key: string, { plain }: Manifest, read: PlainSummary): void {
  compare(`content of ${key}`, { bytes: read.plainBytes, sha256: read.plainSha256 }, plain);
}

/** For readers that decode the object without hashing its content. */
export function compareDecoded(key: string, manifest: Manifest, read: DecodedSummary): void {
  compareStored(key, manifest, read);
  compare(`content of ${key}`, { bytes: read.plainBytes }, manifest.plain);
}

function compareStored(key: string, { stored }: Manifest, read: Pick<StoredSummary, 'storedBytes' | 'storedSha256'>): void {
  compare(`stored bytes of ${key}`, { bytes: read.storedBytes, sha256: read.storedSha256 }, stored);
}

function compare(
  what: string,
  read: { readonly bytes: number; readonly sha256?: string },
  written: { readonly bytes: number; readonly sha256: string },
): void {
  if (read.bytes !== written.bytes)
    throw new WardenError('verification-failed', `${what}: ${read.bytes} bytes, but ${written.bytes} were written`, {
      hint: DAMAGED_COPY_HINT,
    });
  if (read.sha256 !== undefined && read.sha256 !== written.sha256)
    throw new WardenError('verification-failed', `${what}: SHA-256 ${read.sha256}, but ${written.sha256} was written`, {
      hint: DAMAGED_COPY_HINT,
    });
}

const DAMAGED_COPY_HINT = 'do not use this copy; `etcd-warden copy --missing` replaces it with the copy from another store';
