/**
 * One attempt to take a backup from one member. The stream goes through the spool to all stores concurrently. The data
 * becomes visible in a store only after the snapshot has passed the history check and the integrity scan.
 */
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { collectGarbage } from '../../archive/free-memory.ts';
import { writeSnapshotStream, TRAILER_LENGTH, type ReceivedSnapshot } from '../../archive/snapshot-receiver.ts';
import { openFinishedSpool, type OpenArchive } from '../../archive/open.ts';
import { createScratch } from '../../archive/scratch.ts';
import { createArchiveWriter, type ArchiveSummary, type ArchiveWriter } from '../../archive/archive-writer.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { ProgressEvent } from '../../context.ts';
import { asError, errorDetails, WardenError, type ErrorDetails } from '../../errors.ts';
import type { MemberClient } from '../../etcd/client/member-client.ts';
import { type CollectedRecords, RecordCollector } from '../../inspect/index/collect.ts';
import { createIntegrityScan } from '../../mvcc/integrity-scan/integrity-scan.ts';
import type { IntegrityScan, IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { readHead, type Head } from '../../mvcc/head.ts';
import type { GrowingFile, Store, StoredObject, UploadOptions } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { KeyEstimate } from '../../verify/proof/history.ts';

const PROGRESS_INTERVAL_MS = 100;

export interface ReceiveOptions {
  readonly client: MemberClient;
  readonly member: string;
  /** The key of the data object. */
  readonly key: string;
  readonly spoolDirectory: string;
  readonly spoolName: string;
  readonly stores: readonly Store[];
  readonly recipients: readonly string[];
  /** The scratch space for the records of the key index. Undefined if this job builds no index. */
  readonly indexScratch?: { readonly directory: string; readonly maxBytes: number } | undefined;
  /** Approximate size of the plain file, from Status. */
  readonly expectedBytes: number;
  /** Bytes per second; 0 means no limit. */
  readonly maxRate: number;
  /** Called with the exact size after the first message. Throws if the disk has too little free space. */
  readonly requireSpace: (plainBytes: number) => Promise<void>;
  readonly progress: (event: ProgressEvent) => void;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export interface EncodedSnapshot extends ArchiveSummary {
  /** From the trailer of the snapshot, in hex. */
  readonly databaseSha256: string;
}

export interface StoreResult {
  readonly store: string;
  readonly outcome: 'stored' | 'failed';
  readonly error?: ErrorDetails;
}

export type UploadResult = StoreResult & { readonly object?: StoredObject };

/** A complete snapshot in the spool. It is not visible in any store until {@link SpooledSnapshot.scan} has accepted it. */
export interface SpooledSnapshot {
  readonly encoded: EncodedSnapshot;
  readonly db: Bolt;
  readonly head: Head;
  /** The input for predicting how long HashKV takes on a member. */
  readonly keys: KeyEstimate;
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
  readonly scan: (lastResort: boolean) => Promise<AttemptResult>;
  /** Aborts running uploads and removes the spool. */
  readonly dispose: (reason?: Error) => Promise<void>;
}

export interface AttemptResult extends SpooledSnapshot {
  /** Holds a failure only for a last-resort snapshot. Reads the spool, so do not use it after `dispose`. */
  readonly scanResult: IntegrityScanResult | { readonly failure: WardenError };
  /**
   * Frees the memory used for computing hashes. Call it once no more hashes are needed.
   * @returns the records for the key index, if all were collected. They are valid until `dispose`.
   */
  readonly endScan: () => Promise<CollectedRecords | undefined>;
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
export function memberFailureOf(error: unknown): Error | undefined {
  if (error instanceof StreamFailed) return error.cause;
  return isSnapshotError(error) ? error : undefined;
}

/** @throws StreamFailed, or a WardenError for an invalid file or a failure on this host */
export async function receiveSnapshot(options: ReceiveOptions): Promise<SpooledSnapshot> {
  const started = performance.now();
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const accepted = Promise.withResolvers<void>();
  accepted.promise.catch(() => {}); // without uploads, no other code handles a rejection
  const { indexScratch } = options;
  const encrypted = options.recipients.length > 0;
  const collector = indexScratch && new RecordCollector(createScratch(indexScratch.directory, { encrypted }), indexScratch.maxBytes);
  let scan: IntegrityScan | undefined = await createIntegrityScan({
    scratch: createScratch(options.spoolDirectory, { encrypted }),
    onLeaf: collector?.addLeaf,
    seed: randomInt(2 ** 32),
    freeMemory: collectGarbage,
    // Yield, so that the HashKV request and the uploads make progress during the scan.
    yieldToEventLoop: () => setImmediate(),
  });
  const writer = await createArchiveWriter({
    spoolPath: join(options.spoolDirectory, options.spoolName),
    maxPlainBytes: options.expectedBytes,
    recipients: options.recipients,
    signal,
    onPlain: (block) => scan?.write(block),
  });
  let archive: OpenArchive | undefined;
  let storedBytes: number | undefined;
  const uploads: Promise<UploadResult>[] = [];
  function uploadTo(store: Store): Promise<UploadResult> {
    const onProgress = uploadProgress(store.name, () => storedBytes, options.progress);
    const uploading = upload(store, options, writer.spool, { signal, accepted: accepted.promise, onProgress });
    uploads.push(uploading);
    return uploading;
  }
  async function dispose(reason: Error = new WardenError('interrupted', 'the backup ended before this upload')): Promise<void> {
    accepted.reject(reason);
    stop.abort(reason);
    // The uploads read the spool, so they must finish before it is removed.
    await Promise.all(uploads);
    await scan?.close();
    await collector?.close();
    await archive?.close();
    await writer.abort(reason);
  }
  for (const store of options.stores) void uploadTo(store);
  try {
    const intake = await readStream(options, writer, signal);
    const encoded = { ...(await writer.finish()), databaseSha256: intake.databaseSha256 };
    storedBytes = encoded.storedBytes;
    const streamMs = performance.now() - started;
    options.progress({ step: 'check', message: 'checking the snapshot' });
    const file = (archive = await openFinishedSpool(writer.finishedSpool()));
    const db = await openDatabase(file, signal);
    // The revision in a response header is older: it was current when the member sent it.
    const head = await readHead(db, signal);
    const received = {
      encoded,
      db,
      head,
      keys: { since: scan.keysSince, bytes: encoded.plainBytes },
      file,
      storageVersion: intake.storageVersion ?? head.storageVersion,
      uploads: [...uploads],
      uploadTo,
      streamMs,
      dispose,
    };
    const finishScan = async (lastResort: boolean): Promise<AttemptResult> => {
      const result: { -readonly [Field in keyof AttemptResult]: AttemptResult[Field] } = {
        ...received,
        scan: finishScan,
        scanResult: await checkContent(lastResort, scan!, file, signal),
        async endScan() {
          const records = 'failure' in result.scanResult ? undefined : await collector?.finish(result.scanResult);
          await scan?.close();
          scan = undefined;
          if ('hashKv' in result.scanResult)
            result.scanResult = { ...result.scanResult, hashKv: () => Promise.reject(new Error('the hash data was already released')) };
          return records;
        },
      };
      accepted.resolve();
      return result;
    };
    return { ...received, scan: finishScan };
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
  scan: IntegrityScan,
  archive: OpenArchive,
  signal: AbortSignal,
): Promise<AttemptResult['scanResult']> {
  try {
    return await scan.finish(archive, signal);
  } catch (error) {
    if (!isSnapshotError(error) || !lastResort) throw error;
    return { failure: error };
  }
}

function isSnapshotError(error: unknown): error is WardenError {
  return error instanceof WardenError && SNAPSHOT_ERROR_CODES.has(error.code);
}

const SNAPSHOT_ERROR_CODES: ReadonlySet<string> = new Set([
  'snapshot-wrong-length',
  'not-bolt',
  'not-etcd',
  'bolt-damaged',
  'history-broken',
  'verification-failed',
]);

/** Failures on this host, for which trying another member would not help. */
const LOCAL_ERROR_CODES: ReadonlySet<string> = new Set(['disk-full', 'disk-failed', 'interrupted', 'refused', 'permission-denied']);

async function readStream(
  { client, member, maxRate, requireSpace, progress: report, signal: callerSignal }: ReceiveOptions,
  writer: ArchiveWriter,
  signal: AbortSignal,
): Promise<ReceivedSnapshot> {
  let reportedAt = 0;
  const onProgress = (bytes: number, totalBytes: number): void => {
    const now = performance.now();
    if (now - reportedAt < PROGRESS_INTERVAL_MS) return;
    reportedAt = now;
    report({ step: 'stream', message: `streaming from ${member}`, bytes, totalBytes });
  };
  try {
    return await writeSnapshotStream(client.snapshot({ signal, maxRate }), writer, { signal, onTotal: requireSpace, onProgress });
  } catch (error) {
    if (callerSignal.aborted) throw callerSignal.reason;
    if (error instanceof WardenError && LOCAL_ERROR_CODES.has(error.code)) throw error;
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
