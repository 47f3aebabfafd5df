/**
 * Copies backups from a store that has them to a store that lacks them. The SHA-256 is checked during the copy, and the
 * manifest is written last, so that no store lists a backup without its hold.
 */
import { join } from 'node:path';
import { hashStored } from '../../archive/decode.ts';
import { createSpool } from '../../archive/spool.ts';
import { hasCompleteCopy, possibleSourcesOf, sourcesOf, verifyHint } from '../../catalog/copies.ts';
import { type Gate, openGate } from '../../catalog/encryption-gate.ts';
import { idOfManifest } from '../../catalog/unsigned.ts';
import { isPublished, removeDamaged } from '../../catalog/removal/remove.ts';
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import { copySignatures } from '../../catalog/sign-existing.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails, WardenError, type ErrorDetails } from '../../errors.ts';
import { allBackupsPrefix, backupPrefix, dataKey, manifestKey } from '../../format/object-keys.ts';
import { countLaterFields } from '../../format/later-fields.ts';
import { decodeManifest, encodeManifest, MANIFEST_READ_BYTES } from '../../format/manifest.ts';
import type { Manifest } from '../../format/types.ts';
import { recordCopy } from '../../runs/write.ts';
import { command } from '../../util/quote.ts';
import { StoreFull } from '../../disk/free-space.ts';
import { withStores } from '../../store/stores.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { confirmStored } from '../take/confirm.ts';
import { copyFiles, lacksFiles } from '../files/copy.ts';
import { prepareSpoolDirectory } from '../take/spool-directory.ts';
import { tryParseJson } from '../../util/values.ts';
import { copyFacts, missingChecksOf } from './copy-facts.ts';
import { copySegments, type SegmentCopyLine } from './copy-segments.ts';
import { hasDamagedBytes, pendingCopiesFor } from './missing.ts';

export interface CopyLine {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  readonly outcome: 'copied' | 'present' | 'failed';
  readonly bytes: number;
  readonly error?: ErrorDetails;
}

/** The job stops after this time, and the next job starts again with the newest backup. */
const MAX_ROUND_MS = 15 * 60_000;
/** While a newer backup waits, the change log still gets this much time, so that it catches up too. */
const SEGMENTS_TURN_MS = 10_000;
/** Errors that affect only one backup. After any other error, the store would reject the next backup too. */
const PER_BACKUP_ERROR_CODES: ReadonlySet<string> = new Set(['verification-failed', 'object-missing', 'object-exists', 'nothing-found']);

const LOCKED_COPY_HINT =
  'another store has an intact copy. If an object lock protects the damaged copy, rerun the copy after the lock expires';

/**
 * Copies the backups and change log segments that each store lacks, newest first, to all stores concurrently. Stops
 * early for a backup that was taken in the meantime, with which the next job starts.
 */
export async function copyMissing(cluster: ClusterConfig, context: JobContext): Promise<CopyLine[]> {
  const { name, retention } = cluster;
  return withStores(context.config, cluster.backup.stores, context.logger, async (stores) => {
    const listed = await loadCatalog(stores, name, context, { isRecurring: true });
    const { catalog, changes } = await readChangesAndBases(stores, listed, context);
    const gate = await openGate({ settings: cluster, catalog, stores }, context);
    const endMs = performance.now() + MAX_ROUND_MS;
    const reachable = stores.filter((store) => catalog.unreachable.every((each) => each.store !== store.name));
    const copyTo = async (to: Store): Promise<CopyLine[]> => {
      const lines: CopyLine[] = [];
      if (!reachable.includes(to)) return lines;
      const others = reachable.filter((store) => store !== to);
      let segmentsEndMs = endMs;
      for (const backup of pendingCopiesFor(catalog, to.name, retention).toReversed()) {
        const line = (await tryGate(gate, backup, to, context)) ?? (await tryCopy(backup, stores, to, context, cluster));
        lines.push(line);
        if ((line.error !== undefined && !PER_BACKUP_ERROR_CODES.has(line.error.code)) || performance.now() >= endMs) break;
        if (await hasNewerBackup(others, catalog, context.signal)) {
          segmentsEndMs = performance.now() + SEGMENTS_TURN_MS;
          break;
        }
      }
      const segments = await copySegments({ catalog, changes, sources: stores, to, gate, endMs: segmentsEndMs }, context);
      return segments === undefined ? lines : [...lines, asCopyLine(segments)];
    };
    return (await Promise.all(stores.map(copyTo))).flat();
  });
}

/**
 * @returns the line of the failed copy, if the backup is plain and the store must not get it
 * @throws only when the signal aborts
 */
export async function tryGate(gate: Gate, backup: Backup, to: Store, { signal }: JobContext): Promise<CopyLine | undefined> {
  try {
    if (!isEncrypted(backup)) await gate.admitPlainData(to, signal);
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    return failedCopyLine(backup, to, error);
  }
}

function failedCopyLine({ id }: Backup, to: Store, error: unknown): CopyLine {
  return { id, from: '', to: to.name, outcome: 'failed', bytes: 0, error: errorDetails(error) };
}

/** Whether a backup has been published since the listing. A store that does not respond has none. */
async function hasNewerBackup(stores: readonly Store[], { cluster, backups, anomalies }: Catalog, signal: AbortSignal): Promise<boolean> {
  const newest = backups.at(-1);
  if (newest === undefined) return false;
  const known = new Set([...backups.map(({ id }) => id), ...anomalies.map(({ key }) => idOfManifest(key))]);
  const options = {
    signal: abortAfter(SLOW_STORE_TIMEOUT_MS, signal),
    startAfter: backupPrefix(cluster, newest.id),
  };
  const listings = await Promise.allSettled(stores.map((store) => Array.fromAsync(store.list(allBackupsPrefix(cluster), options))));
  signal.throwIfAborted();
  const objects = listings.flatMap((listing) => (listing.status === 'fulfilled' ? listing.value : []));
  return objects.flatMap(({ key }) => idOfManifest(key) ?? []).some((id) => !known.has(id));
}

/** Shows the segments of a store next to its backups. */
export function asCopyLine(line: SegmentCopyLine): CopyLine {
  return { id: 'change log', from: '', ...line };
}

/** @throws WardenError when no store could deliver an intact copy, or the upload to `to` failed */
export async function copyBackup(backup: Backup, stores: readonly Store[], to: Store, context: JobContext): Promise<CopyLine> {
  const { id, manifest } = backup;
  await to.requireModifiable?.(context.signal);
  const isDamaged = hasDamagedBytes(backup, to.name);
  const checks = missingChecksOf(backup, stores, to);
  if (hasCompleteCopy(backup, to.name) && !isDamaged) {
    const filesSource = lacksFiles(backup, to.name) ? backup.copies.find(({ files }) => files === 'present') : undefined;
    const checkBytes = await copyFacts(checks, stores, to, context.signal);
    const filesBytes = filesSource === undefined ? 0 : await copyFiles(backup, stores, to, context);
    const from = filesSource?.store ?? checks[0]?.holders[0] ?? '';
    return { id, from, to: to.name, outcome: 'copied', bytes: checkBytes + filesBytes };
  }
  let lastError: Error | undefined;
  for (const name of sourcesToCopyFrom(backup)) {
    const from = stores.find((store) => store.name === name);
    if (from === undefined || from.name === to.name) continue;
    const fields = { id, from: from.name, to: to.name };
    try {
      if (isDamaged) await discardDamaged(manifest, from, to, context);
      await copyData(manifest, from, to, context);
      await copyFiles(backup, stores, to, context).catch((error: unknown) => {
        context.signal.throwIfAborted();
        context.logger.warn({ ...fields, error: asError(error) }, 'failed to copy the files of the backup');
      });
      if (!(await isPublished(from, manifest.cluster, id, context.signal)))
        throw new WardenError('nothing-found', `${id} was removed from ${from.name} during the copy, so it is not published on ${to.name}`);
      const [body] = await Promise.all([
        readStoredManifest(manifest, from, context.signal),
        copySignatures(from, to, manifest, context.signal),
      ]);
      await copyFacts(checks, stores, to, context.signal);
      await putManifest(manifest, body, to, context.signal);
      await recordCopy(manifest, from, to, context);
      // The copy is valid without its key index, which the daemon builds later.
      const { copyIndex } = await import('../key-index.ts');
      await copyIndex(manifest, from, to, context).catch((error: unknown) => {
        context.signal.throwIfAborted();
        context.logger.warn({ ...fields, error: asError(error) }, 'failed to copy the key index');
      });
      context.logger.info(fields, 'copy completed');
      return { ...fields, outcome: 'copied', bytes: manifest.stored.bytes };
    } catch (thrown) {
      context.signal.throwIfAborted();
      lastError = asError(thrown);
      context.logger.warn({ ...fields, error: lastError }, 'the copy failed');
    }
  }
  if (lastError instanceof WardenError) throw lastError;
  if (lastError !== undefined) throw new WardenError('failed', lastError.message, { cause: lastError });
  throw new WardenError('nothing-found', `no other store has a complete copy of ${id}`, {
    hint: `\`${command('etcd-warden', 'show', id)}\` lists its copies`,
  });
}

/** A source whose failure may have been synced comes last, and only if the SHA-256 check of the copy would find that damage. */
function sourcesToCopyFrom(backup: Backup): string[] {
  const mayBeIntact = possibleSourcesOf(backup).filter((name) => hasDamagedBytes(backup, name));
  return [...sourcesOf(backup), ...mayBeIntact];
}

/**
 * Like {@link copyBackup}, but returns failures in the result.
 * @param cluster allows removing from a full store what the retention rules of this cluster do not keep
 * @throws only when the signal aborts
 */
export async function tryCopy(
  backup: Backup,
  stores: readonly Store[],
  to: Store,
  context: JobContext,
  cluster?: ClusterConfig,
): Promise<CopyLine> {
  try {
    return await copyBackup(backup, stores, to, context).catch(async (error: unknown) => {
      // The spool of a local store is inside the store.
      const isFull =
        error instanceof WardenError && error.code === 'disk-full' && (error instanceof StoreFull || to.spoolDirectory !== undefined);
      if (!isFull || cluster === undefined) throw error;
      const full = error instanceof StoreFull ? error : new StoreFull(error.message, undefined);
      const all = [...new Set([...stores, to])];
      // Copies that this run has made can allow more removals.
      const catalog = await loadCatalog(all, backup.cluster, context);
      const neededBytes = full.missingBytes === undefined ? undefined : backup.manifest.stored.bytes;
      const { freeUpSpace } = await import('../cleanup/free-space.ts');
      await freeUpSpace(to, full, { stores: all, catalog, cluster, neededBytes, copyOf: backup.id, context });
      return copyBackup(backup, stores, to, context);
    });
  } catch (thrown) {
    context.signal.throwIfAborted();
    return failedCopyLine(backup, to, thrown);
  }
}

/** Removes a damaged copy so that it can be replaced. Checks the source first, because two damaged copies are better than one. */
async function discardDamaged(manifest: Manifest, from: Store, to: Store, { signal, progress }: JobContext): Promise<void> {
  const { id, cluster, stored } = manifest;
  const key = dataKey(cluster, id, stored.encryption);
  const message = `checking ${id} on ${from.name}`;
  const onProgress = (bytes: number): void => progress({ step: 'read', message, bytes, totalBytes: stored.bytes, subject: from.name });
  const { storedSha256 } = await hashStored(from, key, { signal, onProgress });
  if (storedSha256 !== stored.sha256)
    throw new WardenError('verification-failed', `${key} on ${from.name} has SHA-256 ${storedSha256}, but ${stored.sha256} was written`, {
      hint: `both copies are damaged, and both were kept: \`${command('etcd-warden', 'verify', id)}\``,
    });
  const [kept] = await removeDamaged(to, key, { cluster, id, signal, intactStore: from });
  if (kept !== undefined)
    throw new WardenError('object-exists', `the damaged ${key} on ${to.name} cannot be replaced: ${kept.reason}`, {
      hint: LOCKED_COPY_HINT,
    });
}

async function copyData(manifest: Manifest, from: Store, to: Store, context: JobContext): Promise<void> {
  const { id, cluster, stored } = manifest;
  const { progress } = context;
  const key = dataKey(cluster, id, stored.encryption);
  const present = await to.head(key, { signal: context.signal });
  if (present !== undefined) {
    // A killed run may have left the data without a manifest.
    if (await matchesStored(present, to, key, stored, context)) return;
    await discardDamaged(manifest, from, to, context);
  }
  await to.check(stored.bytes, { signal: context.signal, wasListed: true });
  const directory = await prepareSpoolDirectory([to], context);
  const stop = new AbortController();
  const signal = AbortSignal.any([context.signal, stop.signal]);
  const spool = await createSpool(join(directory, temporaryName()), stored.bytes);
  const accepted = Promise.withResolvers<void>();
  accepted.promise.catch(() => {}); // the upload may fail before it waits for this
  let bytes = 0;
  let sentBefore = 0;
  // Progress counts the incoming bytes first and then the rest of the upload, because the daemon treats a job without
  // progress as stalled.
  const onProgress = (sent: number): void => {
    if (bytes < stored.bytes) sentBefore = sent;
    else {
      const message = `uploading the rest of ${id} to ${to.name}`;
      progress({ step: 'copy', message, bytes: sent - sentBefore, totalBytes: stored.bytes - sentBefore });
    }
  };
  const upload = to.upload(key, spool, { signal, accepted: accepted.promise, onProgress });
  upload.catch(() => {}); // awaited below
  try {
    const message = `copying ${id} from ${from.name} to ${to.name}`;
    for await (const block of from.stream(key, { signal })) {
      await spool.append([block]);
      bytes += block.length;
      progress({ step: 'copy', message, bytes, totalBytes: stored.bytes });
    }
    const { length, sha256 } = spool.end();
    await spool.sync();
    if (length !== stored.bytes || sha256 !== stored.sha256) {
      throw new WardenError(
        'verification-failed',
        `${from.name} delivered ${length} bytes of ${key} with SHA-256 ${sha256}, but the manifest records ${stored.bytes} bytes and ${stored.sha256}`,
        { hint: verifyHint(id) },
      );
    }
    accepted.resolve();
    const object = await upload;
    await confirmStored(object, key, stored, to, { signal, progress }).catch(async (error: unknown) => {
      // If the removal fails, a later sweep removes the object.
      await to.delete(key, { signal }).catch(() => undefined);
      throw error;
    });
  } catch (error) {
    accepted.reject(spool.fail(asError(error)));
    stop.abort(error);
    await upload.catch(() => {}); // it fails for the same reason
    throw error;
  } finally {
    await spool.remove();
  }
}

/** Reads the object if the store has no checksum of it. */
async function matchesStored(
  present: { readonly size: number; readonly crc32?: string | undefined },
  to: Store,
  key: string,
  stored: Manifest['stored'],
  { signal, progress }: JobContext,
): Promise<boolean> {
  if (present.size !== stored.bytes) return false;
  if (present.crc32 !== undefined) return present.crc32 === stored.crc32;
  const message = `checking the data on ${to.name}`;
  const onProgress = (bytes: number): void => progress({ step: 'read', message, bytes, totalBytes: stored.bytes, subject: to.name });
  return (await hashStored(to, key, { signal, onProgress })).storedSha256 === stored.sha256;
}

/** Returns the manifest bytes as they were signed. A newer release may have written fields that this release does not know. */
export async function readStoredManifest(manifest: Manifest, from: Store, signal: AbortSignal): Promise<Buffer> {
  const key = manifestKey(manifest.cluster, manifest.id, manifest.revision);
  const body = await from.get(key, { signal, maxLength: MANIFEST_READ_BYTES });
  const decoded = decodeManifest(body, key);
  // The catalog may have more fields, because a copy of a manifest may lack optional ones.
  const isComplete = decoded.kind === 'manifest' && countLaterFields(decoded.manifest) >= countLaterFields(manifest);
  return isComplete ? body : encodeManifest(manifest);
}

async function putManifest(manifest: Manifest, body: Buffer, to: Store, signal: AbortSignal): Promise<void> {
  const key = manifestKey(manifest.cluster, manifest.id, manifest.revision);
  try {
    await to.put(key, body, { signal });
  } catch (error) {
    if (!(error instanceof WardenError && error.code === 'object-exists')) throw error;
    const present = await to.get(key, { signal, maxLength: MANIFEST_READ_BYTES });
    if (present.equals(body)) return;
    // A truncated manifest says nothing, so nothing is lost with it. Of two complete ones, either may be right.
    const isJson = tryParseJson(present.toString()) !== undefined;
    if (!isJson) return replaceManifest(key, body, to, signal);
    throw new WardenError('verification-failed', `${to.name} has a different manifest under ${key}`, {
      hint: 'etcd-warden never overwrites objects: inspect that object, remove it manually, and rerun the copy',
      cause: error,
    });
  }
}

async function replaceManifest(key: string, body: Buffer, to: Store, signal: AbortSignal): Promise<void> {
  const result = await to.delete(key, { signal });
  if (result.outcome === 'kept')
    throw new WardenError('object-exists', `the damaged ${key} on ${to.name} cannot be replaced: ${result.reason}`, {
      hint: LOCKED_COPY_HINT,
    });
  await to.put(key, body, { signal });
}
