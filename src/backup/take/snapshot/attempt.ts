/**
 * One attempt to take a backup from one member. The stream goes through the spool to all stores concurrently. The data
 * becomes visible in a store only after the snapshot has passed the history check and the integrity scan.
 */
import { join } from 'node:path';
import { writeSnapshotStream, TRAILER_LENGTH, type ReceivedSnapshot } from '../../../archive/snapshot-receiver.ts';
import { openFinishedSpool, type OpenArchive } from '../../../archive/open.ts';
import { createArchiveWriter, type ArchiveSummary, type ArchiveWriter } from '../../../archive/archive-writer.ts';
import { type Bolt, openBolt } from '../../../boltdb/bolt.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import type { ProgressEvent } from '../../../context.ts';
import { asError, WardenError } from '../../../errors.ts';
import type { MemberClient } from '../../../etcd/client/member-client.ts';
import type { CollectedRecords } from '../../../inspect/index/collect.ts';
import { readHead, type Head } from '../../../mvcc/head.ts';
import type { Store } from '../../../store/types.ts';
import type { Logger } from '../../../telemetry/logger.ts';
import type { KeyEstimate } from '../../../verify/proof/history.ts';
import { isSnapshotError, type ScanOptions, type ScanOutcome, SnapshotScan, withoutHashData } from './snapshot-scan.ts';
import { PROGRESS_INTERVAL_MS, SpoolUploads, type UploadResult } from '../stores/uploads.ts';
import { memberText } from '../../../util/names.ts';

export interface ReceiveOptions extends ScanOptions {
  readonly client: MemberClient;
  readonly member: string;
  /** The key of the data object. */
  readonly key: string;
  readonly spoolName: string;
  readonly stores: readonly Store[];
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
  /** Call it when the backup needs nothing more from the members. */
  readonly resumeUploads: () => void;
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
  readonly scanResult: ScanOutcome;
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
  const scan = await SnapshotScan.start(options);
  const writer = await createArchiveWriter({
    spoolPath: join(options.spoolDirectory, options.spoolName),
    maxPlainBytes: options.expectedBytes,
    recipients: options.recipients,
    signal,
    onPlain: (block) => scan.write(block),
  });
  const uploads = new SpoolUploads(writer.spool, { ...options, signal });
  const startedUploads = options.stores.map((store) => uploads.start(store));
  let file: OpenArchive | undefined;

  async function dispose(reason: Error = new WardenError('interrupted', 'the backup ended before this upload')): Promise<void> {
    uploads.reject(reason);
    stop.abort(reason);
    // The uploads read the spool, so they must finish before it is removed.
    await uploads.settled();
    await scan.close();
    await file?.close();
    await writer.abort(reason);
  }

  try {
    const { databaseSha256, storageVersion } = await readStream(options, writer, signal);
    const summary = await writer.finish();
    uploads.setFinalSize(summary.storedBytes);
    const streamMs = performance.now() - started;

    options.progress({ step: 'check', message: 'checking the snapshot' });
    file = await openFinishedSpool(writer.finishedSpool());
    const db = await openDatabase(file, signal);
    // Read the revision from the database. The one in a response header is older: it was current when the member sent it.
    const head = await readHead(db, signal);
    const spooled: SpooledSnapshot = {
      encoded: { ...summary, databaseSha256 },
      db,
      head,
      keys: { since: scan.keysSince, bytes: summary.plainBytes },
      file,
      storageVersion: storageVersion ?? head.storageVersion,
      uploads: startedUploads,
      uploadTo: (store) => uploads.start(store),
      resumeUploads: () => uploads.resume(),
      streamMs,
      async scan(lastResort) {
        const outcome = await scan.finish(spooled.file, lastResort, signal);
        uploads.accept();
        return attemptResultOf(spooled, scan, outcome);
      },
      dispose,
    };
    return spooled;
  } catch (error) {
    await dispose(asError(error));
    throw error;
  }
}

function attemptResultOf(spooled: SpooledSnapshot, scan: SnapshotScan, scanResult: ScanOutcome): AttemptResult {
  const attempt = {
    ...spooled,
    scanResult,
    async endScan(): Promise<CollectedRecords | undefined> {
      const records = await scan.release(attempt.scanResult);
      attempt.scanResult = withoutHashData(attempt.scanResult);
      return records;
    },
  };
  return attempt;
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
    report({ step: 'stream', message: `streaming from ${memberText(member)}`, bytes, totalBytes });
  };
  try {
    return await writeSnapshotStream(client.snapshot({ signal, maxRate }), writer, { signal, onTotal: requireSpace, onProgress });
  } catch (error) {
    if (callerSignal.aborted) throw callerSignal.reason;
    if (error instanceof WardenError && LOCAL_ERROR_CODES.has(error.code)) throw error;
    throw new StreamFailed(asError(error));
  }
}
