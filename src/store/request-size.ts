/** Finds a limit on the size of requests, which would stop the first backup that is large enough. */
import { abortAfter, isTimeUp } from '../util/timeouts.ts';
import { formatBytes, formatDurationShort } from '../util/units.ts';
import { CallFault, type Calls, type CallSettings } from './calls.ts';
import type { CallOptions, Store, StoredObject, StoreNote } from './types.ts';
import { STALL_CAUSES } from './upload-watch.ts';

export interface RequestSizeOptions extends CallOptions {
  /** The size of the backup. Default: large enough to be uploaded in parts. */
  readonly backupBytes?: number | undefined;
}

/** A store that is reached over HTTP. */
export interface RemoteStore extends Store {
  /**
   * Stores nothing.
   * @returns a warning if the request got no response
   * @throws WardenError if the store or a proxy rejects requests as large as those of a backup
   */
  readonly checkRequestSize?: ((options: RequestSizeOptions) => Promise<StoreNote | undefined>) | undefined;
  /** Stores a small object as it would a large backup: in parts, and in the storage class for data. */
  readonly putInParts?: ((key: string, body: Buffer, options: CallOptions) => Promise<StoredObject>) | undefined;
}

/** A proxy rejects a request by its Content-Length, so a slow link need not carry the whole body. */
const PROBE_TIMEOUT_MS = 10_000;
const CONTENT_TOO_LARGE = 413;

/** The name has no meaning, because nothing is stored under it. */
export const PROBE_KEY = 'etcd-warden-check-size';

/**
 * Sends one part of an upload. Any other failure than a size limit or a timeout is ignored: the store is meant to reject
 * the request, and may close the connection to do so.
 * @param send makes a request that the store cannot store, so that nothing remains in a locked or append-only bucket
 * @throws WardenError if the part is too large
 */
export async function probeRequestSize(
  calls: Pick<Calls, 'tuning' | 'location' | 'requestTimeoutMs' | 'deadlineFor' | 'errorOf'>,
  send: (what: string, body: Buffer, settings: CallSettings) => Promise<unknown>,
  { signal, backupBytes = Infinity }: RequestSizeOptions,
): Promise<StoreNote | undefined> {
  const bytes = Math.min(backupBytes, calls.tuning.partBytes);
  const what = `a request of ${formatBytes(bytes)}, as in the upload of a backup,`;
  const timeoutMs = Math.min(PROBE_TIMEOUT_MS, calls.requestTimeoutMs);
  const limited = abortAfter(timeoutMs, signal);
  try {
    await send(what, Buffer.alloc(bytes), {
      signal: limited,
      deadlineMs: calls.deadlineFor(bytes),
      expects: ['proxy', 'permanent', 'transient'],
    });
  } catch (error) {
    signal.throwIfAborted();
    const isTooLarge = error instanceof CallFault && error.diagnosis.status === CONTENT_TOO_LARGE;
    if (isTooLarge) throw calls.errorOf(error.diagnosis, what, 1, error.cause);
  }
  if (!isTimeUp(limited)) return undefined;
  const stall = `${calls.location}: ${what} got no response within ${formatDurationShort(timeoutMs)}`;
  return { code: 'upload-slow', message: `uploads may stall: ${stall}. ${STALL_CAUSES}` };
}
