/**
 * One attempt to take a backup from one member. The stream goes through the spool to all stores concurrently. The data
 * becomes visible in a store only after the snapshot has passed the history check and the integrity scan.
 */
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { collectGarbage } from '../archive/free-memory.ts';
import { takeSnapshot, TRAILER_LENGTH, type Intake } from '../archive/intake.ts';
import { openSealed, type OpenArchive } from '../archive/open.ts';
import { createScratch } from '../archive/scratch.ts';
import { createSealer, type SealedFigures, type Sealer } from '../archive/sealer.ts';
import { type Bolt, openBolt } from '../boltdb/bolt.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { ProgressEvent } from '../context.ts';
import { asError, errorDetails, WardenError, type ErrorDetails } from '../errors.ts';
import type { MemberClient } from '../etcd/member.ts';
import { createExamination } from '../mvcc/examination/examination.ts';
import type { Examination, Examined } from '../mvcc/examination/types.ts';
import { readHead, type Head } from '../mvcc/head.ts';
import type { GrowingFile, Store, StoredObject, UploadOptions } from '../store/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Keys } from '../verify/proof/history.ts';

const PROGRESS_INTERVAL_MS = 100;

export interface ReceiveOptions {
  readonly client: MemberClient;
  readonly member: string;
  /** The key of the data object. */
  readonly key: string;
  readonly spoolFolder: string;
  readonly spoolName: string;
  readonly stores: readonly Store[];
  readonly recipients: readonly string[];
  /** Approximate size of the plain file, from Status. */
  readonly expectedBytes: number;
  /** Bytes per second; 0 means no limit. */
  readonly maxRate: number;
  /** Called with the exact size after the first message. Throws if the disk has too little free space. */
  readonly requireRoom: (plainBytes: number) => Promise<void>;
  readonly progress: (event: ProgressEvent) => void;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export interface Sealed extends SealedFigures {
  /** From the trailer of the snapshot, in hex. */
  readonly databaseSha256: string;
}

export interface StoreResult {
  readonly store: string;
  readonly outcome: 'stored' | 'failed';
  readonly error?: ErrorDetails;
}

export type UploadResult = StoreResult & { readonly object?: StoredObject };

/** A complete snapshot in the spool. It is not visible in any store until {@link Received.examine} has accepted it. */
export interface Received {
  readonly sealed: Sealed;
  readonly db: Bolt;
  readonly head: Head;
  /** The input for predicting how long HashKV takes on a member. */
  readonly keys: Keys;
  /** The plain bytes from the spool. Do not use it after `dispose`. */
  readonly file: RandomAccess;
  readonly storageVersion: string | undefined;
  /** Uploads to slow stores may still be running. */
  readonly uploads: readonly Promise<UploadResult>[];
  /** Starts an upload to a store that was unavailable at first. */
  readonly uploadTo: (store: Store) => Promise<UploadResult>;
  readonly streamMs: number;
  /**
   * Scans the whole file, and then allows the uploads to complete.
   * @param lastResort no other member is left, so even a damaged snapshot is kept
   */
  readonly examine: (lastResort: boolean) => Promise<AttemptResult>;
  /** Aborts running uploads and removes the spool. */
  readonly dispose: (reason?: Error) => Promise<void>;
}

export interface AttemptResult extends Received {
  /** Holds a failure only for a last-resort snapshot. Reads the spool, so do not use it after `dispose`. */
  readonly examined: Examined | { readonly failure: WardenError };
  /** Frees the memory used for computing hashes. Call it once no more hashes are needed. */
  readonly forget: () => Promise<void>;
}

/** The stream failed, so another member may succeed. */
export class StreamFailed extends Error {
  override readonly cause: Error;
  constructor(cause: Error) {
    super(cause.message, { cause });
    this.cause = cause;
  }
}

/** @returns why this member delivered no usable snapshot, or undefined if trying another member would not help */
export function faultOfMember(error: unknown): Error | undefined {
  if (error instanceof StreamFailed) return error.cause;
  return isOfTheFile(error) ? error : undefined;
}

/** @throws StreamFailed, or a WardenError for an invalid file or a failure on this host */
export async function receiveSnapshot(options: ReceiveOptions): Promise<Received> {
  const started = performance.now();
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const accepted = Promise.withResolvers<void>();
  accepted.promise.catch(() => {}); // without uploads, no other code handles a rejection
  let examination: Examination | undefined = await createExamination({
    scratch: createScratch(options.spoolFolder, { encrypted: options.recipients.length > 0 }),
    seed: randomInt(2 ** 32),
    freeMemory: collectGarbage,
    // Yield, so that the HashKV request and the uploads make progress during the scan.
    rest: () => setImmediate(),
  });
  const sealer = await createSealer({
    spoolPath: join(options.spoolFolder, options.spoolName),
    maxPlainBytes: options.expectedBytes,
    recipients: options.recipients,
    signal,
    onPlain: (block) => examination?.write(block),
  });
  let archive: OpenArchive | undefined;
  let storedBytes: number | undefined;
  const uploads: Promise<UploadResult>[] = [];
  function uploadTo(store: Store): Promise<UploadResult> {
    const onProgress = uploadProgress(store.name, () => storedBytes, options.progress);
    const uploading = upload(store, options, sealer.spool, { signal, accepted: accepted.promise, onProgress });
    uploads.push(uploading);
    return uploading;
  }
  async function dispose(reason: Error = new WardenError('interrupted', 'the backup ended before this upload')): Promise<void> {
    accepted.reject(reason);
    stop.abort(reason);
    // The uploads read the spool, so they must finish before it is removed.
    await Promise.all(uploads);
    await examination?.close();
    await archive?.close();
    await sealer.abort(reason);
  }
  for (const store of options.stores) void uploadTo(store);
  try {
    const intake = await takeStream(options, sealer, signal);
    const sealed = { ...(await sealer.finish()), databaseSha256: intake.databaseSha256 };
    storedBytes = sealed.storedBytes;
    const streamMs = performance.now() - started;
    options.progress({ step: 'check', message: 'checking the snapshot' });
    const file = (archive = await openSealed(sealer.sealed()));
    const db = await openDatabase(file, signal);
    // The revision in a response header is older: it was current when the member sent it.
    const head = await readHead(db, signal);
    const received = {
      sealed,
      db,
      head,
      keys: { since: examination.keysSince, bytes: sealed.plainBytes },
      file,
      storageVersion: intake.storageVersion ?? head.storageVersion,
      uploads: [...uploads],
      uploadTo,
      streamMs,
      dispose,
    };
    const examine = async (lastResort: boolean): Promise<AttemptResult> => {
      const result: { -readonly [Field in keyof AttemptResult]: AttemptResult[Field] } = {
        ...received,
        examine,
        examined: await checkContent(lastResort, examination!, file, signal),
        async forget() {
          await examination?.close();
          examination = undefined;
          if ('hashKv' in result.examined)
            result.examined = { ...result.examined, hashKv: () => Promise.reject(new Error('the hash data was already released')) };
        },
      };
      accepted.resolve();
      return result;
    };
    return { ...received, examine };
  } catch (error) {
    await dispose(asError(error));
    throw error;
  }
}

async function openDatabase(archive: OpenArchive, signal: AbortSignal): Promise<Bolt> {
  const db = await openBolt(archive, signal);
  // The stream had the announced length. The database also records its own length: all pages up to the last used one.
  if (db.length + TRAILER_LENGTH === archive.size) return db;
  throw new WardenError(
    'snapshot-wrong-length',
    `the snapshot has ${archive.size} bytes, but its database and trailer have ${db.length} + ${TRAILER_LENGTH}`,
    { hint: 'this member did not send its complete database; back up a different member with --member' },
  );
}

/** On the last available member, a damaged backup is better than none. */
async function checkContent(
  lastResort: boolean,
  examination: Examination,
  archive: OpenArchive,
  signal: AbortSignal,
): Promise<AttemptResult['examined']> {
  try {
    return await examination.finish(archive, signal);
  } catch (error) {
    if (!isOfTheFile(error) || !lastResort) throw error;
    return { failure: error };
  }
}

function isOfTheFile(error: unknown): error is WardenError {
  return error instanceof WardenError && OF_THE_FILE.has(error.code);
}

const OF_THE_FILE: ReadonlySet<string> = new Set([
  'snapshot-wrong-length',
  'not-bolt',
  'not-etcd',
  'bolt-damaged',
  'history-broken',
  'verification-failed',
]);

/** Failures on this host, for which trying another member would not help. */
const OF_THIS_MACHINE: ReadonlySet<string> = new Set(['disk-full', 'disk-failed', 'interrupted', 'refused', 'permission-denied']);

async function takeStream(
  { client, member, maxRate, requireRoom, progress: report, signal: callerSignal }: ReceiveOptions,
  sealer: Sealer,
  signal: AbortSignal,
): Promise<Intake> {
  let reportedAt = 0;
  const onProgress = (bytes: number, totalBytes: number): void => {
    const now = performance.now();
    if (now - reportedAt < PROGRESS_INTERVAL_MS) return;
    reportedAt = now;
    report({ step: 'stream', message: `streaming from ${member}`, bytes, totalBytes });
  };
  try {
    return await takeSnapshot(client.snapshot({ signal, maxRate }), sealer, { signal, onTotal: requireRoom, onProgress });
  } catch (error) {
    if (callerSignal.aborted) throw callerSignal.reason;
    if (error instanceof WardenError && OF_THIS_MACHINE.has(error.code)) throw error;
    throw new StreamFailed(asError(error));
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
    const all = storedBytes();
    const now = performance.now();
    if (all === undefined) before = bytes;
    else if (now - reportedAt >= PROGRESS_INTERVAL_MS) {
      reportedAt = now;
      const message = `uploading the remaining data to ${store}`;
      report({ step: 'upload', message, bytes: bytes - before, totalBytes: all - before, subject: store });
    }
  };
}

/** Never rejects, so that the uploads to the other stores continue. */
export async function upload(
  store: Store,
  { key, logger }: Pick<ReceiveOptions, 'key' | 'logger'>,
  spool: GrowingFile,
  options: UploadOptions,
): Promise<UploadResult> {
  try {
    return { store: store.name, outcome: 'stored', object: await store.upload(key, spool, options) };
  } catch (thrown) {
    const error = errorDetails(thrown);
    if (!options.signal.aborted)
      logger.error({ store: store.name, code: error.code, err: asError(thrown) }, 'failed to upload the backup to the store');
    return { store: store.name, outcome: 'failed', error };
  }
}
