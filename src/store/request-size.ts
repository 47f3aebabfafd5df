/** Finds a limit on the size of requests, which would stop the first backup that is large enough. */
import { abortAfter } from '../util/timeouts.ts';
import { formatBytes } from '../util/units.ts';
import { CallFault, type Calls, type CallSettings } from './calls.ts';
import type { CallOptions, Store } from './types.ts';

export interface RequestSizeOptions extends CallOptions {
  /** The size of the backup. Default: large enough to be uploaded in parts. */
  readonly backupBytes?: number | undefined;
}

/** A store that is reached over HTTP. */
export interface RemoteStore extends Store {
  /** Stores nothing. @throws WardenError if the store or a proxy rejects requests as large as those of a backup */
  readonly checkRequestSize?: ((options: RequestSizeOptions) => Promise<void>) | undefined;
}

/** A proxy rejects a request by its Content-Length, so a slow link need not carry the whole body. */
const PROBE_TIMEOUT_MS = 10_000;
const CONTENT_TOO_LARGE = 413;

/** The name has no meaning, because nothing is stored under it. */
export const PROBE_KEY = 'etcd-warden-check-size';

/**
 * Sends one part of an upload. Any other failure than a size limit is ignored: the store is meant to reject the request,
 * and may close the connection to do so.
 * @param send makes a request that the store cannot store, so that nothing remains in a locked or append-only bucket
 * @throws WardenError if the part is too large
 */
export async function probeRequestSize(
  calls: Pick<Calls, 'tuning' | 'errorOf'>,
  send: (what: string, body: Buffer, settings: CallSettings) => Promise<unknown>,
  { signal, backupBytes = Infinity }: RequestSizeOptions,
): Promise<void> {
  const bytes = Math.min(backupBytes, calls.tuning.partBytes);
  const what = `a request of ${formatBytes(bytes)}, as in the upload of a backup,`;
  try {
    await send(what, Buffer.alloc(bytes), {
      signal: abortAfter(PROBE_TIMEOUT_MS, signal),
      expects: ['proxy', 'permanent', 'transient'],
    });
  } catch (error) {
    signal.throwIfAborted();
    const isTooLarge = error instanceof CallFault && error.diagnosis.status === CONTENT_TOO_LARGE;
    if (isTooLarge) throw calls.errorOf(error.diagnosis, what, 1, error.cause);
  }
}
