/** Uploads a spool to the stores while it grows. */
import type { ProgressEvent } from '../../../context.ts';
import { asError, errorDetails, type ErrorDetails } from '../../../errors.ts';
import type { GrowingFile, Store, StoredObject, UploadOptions } from '../../../store/types.ts';
import { currentWorkingStores } from '../../../disk/disk-timeout.ts';
import type { Logger } from '../../../telemetry/logger.ts';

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
