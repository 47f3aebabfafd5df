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
  hashSealed,
  hashStored,
  type ContentFigures,
  type PlainFigures,
  type DecodedFigures,
  type StoredFigures,
} from '../archive/decode.ts';
import { createNotes, type Notes } from '../archive/notes.ts';
import { reopenObject } from '../archive/open.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { type Backup, hadSoundContent } from '../catalog/types.ts';
import { scratchFolder } from '../config/scratch-folder.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { dataKey } from '../format/keys.ts';
import { isComparable } from '../format/proof.ts';
import type { Manifest, Proof } from '../format/types.ts';
import { inspectScratch } from '../inspect/scratch.ts';
import type { Examination, Examined } from '../mvcc/examination/types.ts';
import { newerSchema } from '../mvcc/schema.ts';
import type { Store } from '../store/types.ts';

export type VerifyLevel = 'stored' | 'content' | 'proved';

export interface Reread {
  readonly level: VerifyLevel;
  /** Why the level is lower than requested. */
  readonly shallow?: WardenError;
  readonly keyCount?: number;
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
): Promise<Reread> {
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
  const prove = (): Promise<Reread> => examine(copy, (examined) => judge(copy, examined));
  try {
    return await prove();
  } catch (error) {
    // Keys are compared by seeded digests, which can collide. A second run with a different seed confirms the mismatch.
    if (!(error instanceof HashDiffers)) throw error;
    return await prove();
  }
}

/**
 * Reads a copy as the `proved` level does, but does not compare HashKV.
 * @param use receives the scan result and the plain bytes, which can be read until it resolves
 * @throws WardenError the errors of {@link reread}, or the error of `use`
 */
export function examineCopy<Result>(
  backup: Backup,
  store: Store,
  identities: readonly string[] | undefined,
  context: JobContext,
  use: UseExamined<Result>,
): Promise<Result> {
  return examine(copyOf(backup, store, identities, context), use);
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
  taps: Pick<Parameters<typeof hashContent>[2], 'notes' | 'onPlain'> = {},
): Promise<void> {
  const { manifest } = backup;
  // For a 2 GiB backup, hashing the content is half of the work (docs/decisions/backups-and-proof.md).
  if (hadSoundContent(backup)) compareSealed(key, manifest, await hashSealed(store, key, { ...options, ...taps }));
  else compareContent(key, manifest, await hashContent(store, key, { ...options, ...taps }));
}

type UseExamined<Result> = (examined: Examined, file: RandomAccess) => Promise<Result>;

async function examine<Result>(copy: CopyToRead, use: UseExamined<Result>): Promise<Result> {
  const { backup, store, context } = copy;
  const encrypted = backup.manifest.stored.encryption !== 'none';
  const { createExamination } = await import('../mvcc/examination/examination.ts');
  const examination = await createExamination({
    scratch: inspectScratch(scratchFolder(context.config), { encrypted }),
    seed: randomInt(2 ** 32),
  });
  try {
    const notes = createNotes();
    const onPlain = (block: Buffer): void | Promise<void> => examination.write(block);
    await readContent(copy, { notes, onPlain });
    context.progress({ step: 'check', message: `proving ${backup.id} on ${store.name}`, subject: store.name });
    return await finish(copy, examination, { notes, use });
  } finally {
    await examination.close();
  }
}

/**
 * Reads the few pages that the first pass could not keep. The object was intact in that pass, so new damage to its
 * bytes means that another process has modified it since.
 */
async function finish<Result>(
  { backup, store, key, context }: CopyToRead,
  examination: Examination,
  { notes, use }: { readonly notes: Notes; readonly use: UseExamined<Result> },
): Promise<Result> {
  try {
    const file = reopenObject(store, key, backup.manifest.stored.bytes, { notes, signal: context.signal });
    return await use(await examination.finish(file, context.signal), file);
  } catch (error) {
    if (!(error instanceof WardenError) || (error.code !== 'verification-failed' && error.code !== 'object-missing')) throw error;
    if (error instanceof OfTheContent) throw error;
    throw new WardenError('changed-meanwhile', `${key} was changed while it was read: ${error.message}`, {
      hint: 'find the other process that writes to this store, and rerun the verification',
      cause: error,
    });
  }
}

async function judge({ backup, key, context }: CopyToRead, examined: Examined): Promise<Reread> {
  const { manifest, proof } = backup;
  const { head, keyCount } = examined;
  if (String(head.revision) !== manifest.revision)
    throw new OfTheContent(`${key} has revision ${head.revision}, but its manifest records ${manifest.revision}`);
  // A newer etcd may count keys or compute hashes differently.
  const newer = newerSchema(head);
  if (newer !== undefined) return { level: 'content', shallow: new WardenError('newer-schema', `cannot check the proof: ${newer}`) };
  if (manifest.keyCount !== undefined && keyCount !== manifest.keyCount)
    throw new OfTheContent(`${key} has ${keyCount} keys, but its manifest records ${manifest.keyCount}`);
  const unproved = (sentence: string): Reread => ({ level: 'content', shallow: new WardenError('unproved', sentence), keyCount });
  if (proof === undefined)
    return unproved(
      `structure and records are intact, but no member has confirmed them: ${manifest.unproved?.reason ?? 'no member was queried'}`,
    );
  const { revision, compactRevision, members } = proof;
  const at = `revision ${revision} with compact revision ${compactRevision}`;
  if (!isComparable(proof, head))
    return unproved(`the recorded hash is for ${at}, but the file has ${head.revision} and ${head.compactRevision}`);
  const hash = await examined.hashKv(BigInt(compactRevision), context.signal);
  if (hash !== proof.hash) throw new HashDiffers(`HashKV of ${key} at ${at} is ${hash}, but ${members.join(', ')} reported ${proof.hash}`);
  return { level: 'proved', keyCount, hash: { revision, compactRevision, hash } };
}

/** The stored bytes are unchanged, but the data that they contain is damaged. */
export class OfTheContent extends WardenError {
  constructor(sentence: string) {
    super('verification-failed', sentence, { hint: HINT });
  }
}

class HashDiffers extends OfTheContent {}

/**
 * Compares both the stored bytes and the content with the manifest.
 * @throws WardenError `verification-failed`
 */
export function compareContent(key: string, manifest: Manifest, read: ContentFigures): void {
  compareStored(key, manifest, read);
  comparePlain(key, manifest, read);
}

export function comparePlain(key: string, { plain }: Manifest, read: PlainFigures): void {
  compare(`content of ${key}`, { bytes: read.plainBytes, sha256: read.plainSha256 }, plain);
}

/** For readers that decode the object without hashing its content. */
export function compareSealed(key: string, manifest: Manifest, read: DecodedFigures): void {
  compareStored(key, manifest, read);
  compare(`content of ${key}`, { bytes: read.plainBytes }, manifest.plain);
}

function compareStored(key: string, { stored }: Manifest, read: Pick<StoredFigures, 'storedBytes' | 'storedSha256'>): void {
  compare(`stored bytes of ${key}`, { bytes: read.storedBytes, sha256: read.storedSha256 }, stored);
}

function compare(
  what: string,
  read: { readonly bytes: number; readonly sha256?: string },
  written: { readonly bytes: number; readonly sha256: string },
): void {
  if (read.bytes !== written.bytes)
    throw new WardenError('verification-failed', `${what}: ${read.bytes} bytes, but ${written.bytes} were written`, { hint: HINT });
  if (read.sha256 !== undefined && read.sha256 !== written.sha256)
    throw new WardenError('verification-failed', `${what}: SHA-256 ${read.sha256}, but ${written.sha256} was written`, { hint: HINT });
}

const HINT = 'do not use this copy; `etcd-warden copy --missing` replaces it with the copy from another store';
