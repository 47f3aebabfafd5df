/** Uploads a spool to the stores while it grows. Then writes the manifest, or removes what a failed backup has uploaded. */
import { isPublished } from '../../catalog/removal/remove.ts';
import type { ProgressEvent } from '../../context.ts';
import { awaitStore } from '../../disk/awaited-stores.ts';
import { currentWorkingStores } from '../../disk/disk-timeout.ts';
import { asError, errorDetails, type ErrorDetails } from '../../errors.ts';
import { encodeManifest } from '../../format/manifest.ts';
import { filesKey, manifestKey } from '../../format/object-keys.ts';
import type { Signer } from '../../format/signatures.ts';
import type { Manifest } from '../../format/types.ts';
import { waitForStores } from '../../store/grace-period.ts';
import type { GrowingFile, Store, StoredObject, UploadOptions } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { confirmStored } from './confirm.ts';

export const PROGRESS_INTERVAL_MS = 100;

export interface StoreResult {
  readonly store: string;
  readonly outcome: 'stored' | 'failed';
  readonly error?: ErrorDetails;
}

export type UploadResult = StoreResult & { readonly object?: StoredObject };

interface UploadContext {
  /** The key of the data object. */
  readonly key: string;
  readonly logger: Logger;
  readonly progress: (event: ProgressEvent) => void;
  readonly signal: AbortSignal;
}

/** No upload completes before {@link accept}, so a rejected snapshot never becomes an object in a store. */
export class SpoolUploads {
  readonly #spool: GrowingFile;
  readonly #context: UploadContext;
  readonly #accepted = Promise.withResolvers<void>();
  readonly #proofEnded = Promise.withResolvers<void>();
  readonly #started: Promise<UploadResult>[] = [];
  /** Undefined while the spool grows. */
  #storedBytes: number | undefined;

  constructor(spool: GrowingFile, context: UploadContext) {
    this.#spool = spool;
    this.#context = context;
    this.#accepted.promise.catch(() => {}); // without uploads, no other code handles a rejection
  }

  /** Never rejects. */
  start(store: Store): Promise<UploadResult> {
    const { progress, signal } = this.#context;
    const onProgress = uploadProgress(store.name, () => this.#storedBytes, progress);
    const options = { signal, accepted: this.#accepted.promise, yieldsUntil: this.#proofEnded.promise, onProgress };
    const uploading = upload(store, this.#context, this.#spool, options);
    this.#started.push(uploading);
    // The backup waits for the store also between two requests, as under `maxRate`.
    void this.#proofEnded.promise.then(() => awaitStore(store.name, uploading));
    return uploading;
  }

  setFinalSize(storedBytes: number): void {
    this.#storedBytes = storedBytes;
  }

  accept(): void {
    this.#accepted.resolve();
  }

  /** Until this call, uploads leave a slow link to the stream and the proof. */
  resume(): void {
    this.#proofEnded.resolve();
  }

  /** Has no effect after {@link accept}. */
  reject(reason: Error): void {
    this.#accepted.reject(reason);
  }

  async settled(): Promise<void> {
    await Promise.all(this.#started);
  }
}

/**
 * Reports the progress of an upload only after the stream has ended, and counts from there. An upload may take hours,
 * and the daemon treats a job without progress as stalled.
 */
function uploadProgress(
  store: string,
  storedBytes: () => number | undefined,
  report: (event: ProgressEvent) => void,
): (bytes: number) => void {
  let before = 0;
  let reportedAt = 0;
  return (bytes) => {
    const total = storedBytes();
    const now = performance.now();
    if (total === undefined) before = bytes;
    else if (now - reportedAt >= PROGRESS_INTERVAL_MS) {
      reportedAt = now;
      const message = `uploading the remaining data to ${store}`;
      report({ step: 'upload', message, bytes: bytes - before, totalBytes: total - before, subject: store });
    }
  };
}

/** Never rejects, so that the uploads to the other stores continue. */
export async function upload(
  store: Store,
  { key, logger }: Pick<UploadContext, 'key' | 'logger'>,
  spool: GrowingFile,
  options: UploadOptions,
): Promise<UploadResult> {
  try {
    return { store: store.name, outcome: 'stored', object: await store.upload(key, spool, options) };
  } catch (thrown) {
    const error = errorDetails(thrown);
    if (!options.signal.aborted) {
      currentWorkingStores()?.recordFailure(store.name);
      logger.error({ store: store.name, code: error.code, error: asError(thrown) }, 'failed to upload the backup to the store');
    }
    return { store: store.name, outcome: 'failed', error };
  }
}

// Writes the manifest, which makes the backup visible. Each store gets it as soon as its own data
// is confirmed, so that a slow store does not delay the others.

export interface PublishOptions {
  readonly manifest: Manifest;
  readonly signer: Signer | undefined;
  readonly key: string;
  readonly stores: readonly Store[];
  /** Receives the stores that have the manifest, or may still get it because a request had no clear response. */
  readonly manifestSentTo?: Set<Store>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly progress: (event: ProgressEvent) => void;
  /** Writes what the store must have before the manifest. If this fails, the backup has failed on that store. */
  readonly beforeManifest?: ((store: Store) => Promise<void>) | undefined;
  /** Called when a store turns out to be full, before one more attempt. Throws if nothing can be removed. */
  readonly freeUpSpace?: ((store: Store, message: string, signal: AbortSignal) => Promise<void>) | undefined;
  readonly uploadTo?: ((store: Store) => Promise<UploadResult>) | undefined;
  /** Stores that were dropped before the upload. Retention has already done what it can there. */
  readonly dropped?: readonly Store[];
  /** Called once, after the first store has the backup. */
  readonly onFirstPublished?: (() => Promise<void>) | undefined;
  /** Called for each store that has finally failed. */
  readonly onFailed?: ((store: string) => void) | undefined;
  /** The deadline for the other stores, in ms since the epoch. If the first store finishes after it, they still get a grace period. */
  readonly deadlineMs?: number | undefined;
  /** Aborted when other jobs are waiting. The other stores then get as much time as the first store took. */
  readonly yieldSignal?: AbortSignal | undefined;
  /** Start of the backup, as `performance.now()`. */
  readonly startedMs?: number;
}

/** The minimum grace period for the other stores. A healthy store accepts its manifest much faster. */
export const MIN_GRACE_PERIOD_MS = 5_000;

/**
 * Never throws for a store failure. Data without a manifest is completed by a later copy or removed by a sweep.
 * @returns the results of the stores that finished in time
 */
export async function publishEach(uploads: readonly Promise<UploadResult>[], options: PublishOptions): Promise<StoreResult[]> {
  const { onFirstPublished, yieldSignal } = options;
  const body = encodeManifest(options.manifest, options.signer);
  const timedOut = new AbortController();
  const signal = AbortSignal.any([options.signal, timedOut.signal]);
  const results = new Map<number, StoreResult>();
  let firstDone: Promise<void> | undefined;
  const published = uploads.map(async (upload, index) => {
    const result = await publishOrMakeRoom(await upload, body, { ...options, signal });
    if (!timedOut.signal.aborted) results.set(index, result);
    if (result.outcome === 'stored') firstDone ??= onFirstPublished?.();
    else options.onFailed?.(result.store);
    return result.outcome === 'stored';
  });
  await waitForStores(published, { untilMs: createWaitLimit(options), changed: yieldSignal });
  timedOut.abort();
  await firstDone;
  crashPoint('after-manifest');
  return uploads.flatMap((_, index) => results.get(index) ?? []);
}

/** Returns the rule for how long the other stores get once the first has the backup. Its times are `performance.now()`. */
function createWaitLimit(options: PublishOptions): (firstPublishedMs: number) => number {
  const { yieldSignal, startedMs = performance.now() } = options;
  const deadlineMs = performance.now() + (options.deadlineMs ?? Infinity) - Date.now();
  return (firstPublishedMs) => {
    const graceEndMs = firstPublishedMs + Math.max(MIN_GRACE_PERIOD_MS, firstPublishedMs - startedMs);
    if (firstPublishedMs >= deadlineMs) return graceEndMs;
    const areJobsWaiting = yieldSignal?.aborted === true;
    return areJobsWaiting ? Math.min(deadlineMs, graceEndMs) : deadlineMs;
  };
}

/** Frees up space and retries once if the store is full. A quota on bytes, objects or inodes shows only when a write fails. */
async function publishOrMakeRoom(uploaded: UploadResult, body: Buffer, options: PublishOptions): Promise<StoreResult> {
  const { stores, freeUpSpace, uploadTo, signal } = options;
  const result = await publishOne(uploaded, body, options);
  const store = stores.find(({ name }) => name === result.store);
  if (result.error?.code !== 'disk-full' || store === undefined || freeUpSpace === undefined || uploadTo === undefined) return result;
  if (options.dropped?.includes(store) === true) return result;
  try {
    await freeUpSpace(store, result.error.message, signal);
  } catch (thrown) {
    return { ...result, error: errorDetails(thrown) };
  }
  if (uploaded.object !== undefined) return publishOne(uploaded, body, options);
  const uploadedAgain = await uploadTo(store);
  return publishOne(uploadedAgain, body, options);
}

async function publishOne(
  { object, ...result }: UploadResult,
  body: Buffer,
  { manifest, key, stores, logger, signal, progress, beforeManifest, manifestSentTo }: PublishOptions,
): Promise<StoreResult> {
  const store = stores.find((candidate) => candidate.name === result.store);
  if (object === undefined || store === undefined) return result;
  try {
    await confirmStored(object, key, manifest.stored, store, { signal, progress });
    await beforeManifest?.(store);
    crashPoint('before-manifest');
    signal.throwIfAborted();
    manifestSentTo?.add(store);
    await store.put(manifestKey(manifest.cluster, manifest.id, manifest.revision), body, { signal });
    return result;
  } catch (thrown) {
    const error = errorDetails(thrown);
    const isRejected = error.code === 'store-denied' || error.code === 'disk-full';
    if (isRejected) manifestSentTo?.delete(store);
    if (!signal.aborted) logger.error({ store: store.name, code: error.code, error: asError(thrown) }, 'failed to publish the backup');
    return { store: result.store, outcome: 'failed', error };
  }
}

// Removes what a failed backup has uploaded. A sweep waits for a newer backup, so repeated failures would fill the store.

/** The backup may have failed because the process must stop, or because a store hangs. */
const DISCARD_TIMEOUT_MS = 3_000;

interface FailedBackup {
  readonly cluster: string;
  /** This run has chosen the ID, so its objects have no other owner. */
  readonly id: string;
  /** The key of the data object. */
  readonly key: string;
}

/** Call this only after the uploads have ended, and if no manifest can still arrive in any store. Never rejects. */
export async function discardUploads(stores: readonly Store[], backup: FailedBackup, logger: Logger): Promise<void> {
  const discarding = stores.map(async (store) => {
    try {
      await raceTimeout(DISCARD_TIMEOUT_MS, undefined, (signal) => discardFrom(store, backup, signal));
    } catch (error) {
      logger.info({ store: store.name, id: backup.id, error: asError(error) }, 'any data of the failed backup stays until a later sweep');
    }
  });
  await Promise.all(discarding);
}

async function discardFrom(store: Store, { cluster, id, key }: FailedBackup, signal: AbortSignal): Promise<void> {
  if (await isPublished(store, cluster, id, signal)) return;
  for (const uploaded of [key, filesKey(cluster, id)]) {
    // In a versioned bucket, deleting an absent object would leave a delete marker.
    const object = await store.head(uploaded, { signal });
    if (object !== undefined) await store.delete(uploaded, { signal });
  }
}
