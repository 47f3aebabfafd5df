/**
 * Writes the manifest, which makes the backup visible. Each store gets it as soon as its own data
 * is confirmed, so that a slow store does not delay the others.
 */
import { crashPoint } from '../../../util/runtime/crash-points.ts';
import { asError, errorDetails } from '../../../errors.ts';
import { manifestKey } from '../../../format/object-keys.ts';
import { encodeManifest } from '../../../format/manifest.ts';
import type { Signer } from '../../../format/signatures.ts';
import type { Manifest } from '../../../format/types.ts';
import { waitForStores } from '../../../store/grace-period.ts';
import type { Store } from '../../../store/types.ts';
import type { Logger } from '../../../telemetry/logger.ts';
import type { ProgressEvent } from '../../../context.ts';
import type { StoreResult, UploadResult } from './uploads.ts';
import { confirmStored } from './confirm.ts';

export interface PublishOptions {
  readonly manifest: Manifest;
  /** Undefined if the backup is not signed. */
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
