/** Receives a snapshot from one member, and scans it for damage while it streams by. */
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { type ArchiveSummary, type ArchiveWriter, createArchiveWriter } from '../../archive/archive-writer.ts';
import { collectGarbage } from '../../archive/free-memory.ts';
import { type OpenArchive, openFinishedSpool } from '../../archive/open.ts';
import { createScratch } from '../../archive/scratch.ts';
import { type ReceivedSnapshot, TRAILER_LENGTH, writeSnapshotStream } from '../../archive/snapshot-receiver.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import { CONTENT_ERROR_CODES } from '../../boltdb/errors.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { JobContext, ProgressEvent } from '../../context.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import { asError, WardenError } from '../../errors.ts';
import { MemberClient } from '../../etcd/client/member-client.ts';
import type { Candidate, ClusterAccess } from '../../etcd/types.ts';
import type { Warn } from '../../format/backup-warnings.ts';
import type { RevisionMark } from '../../format/types.ts';
import { type CollectedRecords, RecordCollector } from '../../inspect/index/collect.ts';
import { type Head, readHead } from '../../mvcc/head.ts';
import { createIntegrityScan } from '../../mvcc/integrity-scan/integrity-scan.ts';
import type { IntegrityScan, IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import type { Store } from '../../store/types.ts';
import { LOG_MESSAGES, type Logger } from '../../telemetry/logger.ts';
import { clusterText, memberText } from '../../util/names.ts';
import type { KeyEstimate } from '../../verify/proof/history.ts';
import { PROGRESS_INTERVAL_MS, SpoolUploads, type UploadResult } from './uploads.ts';

/** What the member reports after its stream has ended. */
interface StreamEnd {
  /** The revision before and after the stream. */
  readonly marks: readonly [RevisionMark, RevisionMark];
  readonly clusterIdAtEnd: bigint;
  /** 0 if the member has no leader. */
  readonly leaderAtEnd: bigint;
}

export interface StreamedSnapshot extends StreamEnd {
  readonly candidate: Candidate;
  readonly attempt: AttemptResult;
}

/** Where the snapshots go. */
export interface SnapshotTarget extends Pick<
  ReceiveOptions,
  'key' | 'spoolDirectory' | 'stores' | 'recipients' | 'indexScratch' | 'maxRate' | 'requireSpace'
> {
  readonly access: ClusterAccess;
  readonly warn: Warn;
}

/** @returns the snapshot, and `end`, which never rejects. Await `end` before closing the cluster client */
export async function receiveFrom(
  { status, drawbacks }: Candidate,
  target: SnapshotTarget,
  { signal, logger, now, progress }: JobContext,
): Promise<{ readonly received: SpooledSnapshot; readonly end: Promise<StreamEnd> }> {
  const { name, endpoint, role, revision } = status;
  for (const reason of drawbacks) target.warn('second-rate-member', reason);
  if (status.alarms.some((alarm) => alarm.type === 'NOSPACE'))
    target.warn('nospace-armed', 'the NOSPACE alarm is active: the cluster rejects writes');
  const markOf = (seen: bigint): RevisionMark => ({ time: now().toISOString(), revision: String(seen) });
  const before = markOf(revision);
  logger.info({ member: name, endpoint, role, revision: before.revision }, LOG_MESSAGES.memberChosen);
  const client = new MemberClient(target.access, endpoint);
  try {
    const received = await receiveSnapshot({
      ...target,
      client,
      member: name || endpoint,
      spoolName: temporaryName(),
      expectedBytes: status.dbSize,
      progress,
      logger,
      signal,
    });
    // Query the status now, because a member that is computing its hash for the proof would respond only afterwards.
    const end = client
      .status(signal)
      .catch((error: unknown) => {
        if (!signal.aborted) target.warn('member-gone', `${endpoint} did not respond after the stream: ${asError(error).message}`);
        return status;
      })
      .then((after): StreamEnd => ({ marks: [before, markOf(after.revision)], clusterIdAtEnd: after.clusterId, leaderAtEnd: after.leader }))
      .finally(() => client.close());
    return { received, end };
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Builds the error for the case that every member has failed. */
export function noSnapshotError(cluster: string, failures: readonly { readonly endpoint: string; readonly error: Error }[]): WardenError {
  const hint = 'run `etcd-warden status`; this run stored nothing';
  const last = failures.at(-1)?.error;
  if (last === undefined) return new WardenError('failed', `no member of ${clusterText(cluster)} is available for a snapshot`, { hint });
  const known = last instanceof WardenError ? last : undefined;
  const details = failures.map(({ endpoint, error }) => `${endpoint}: ${error.message}`).join('; ');
  return new WardenError(known?.code ?? 'failed', `no member delivered a complete snapshot: ${details}`, {
    hint: known?.hint ?? hint,
    cause: last,
  });
}

// One attempt to take a backup from one member. The stream goes through the spool to all stores concurrently. The data
// becomes visible in a store only after the snapshot has passed the history check and the integrity scan.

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
interface SpooledSnapshot {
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

// Scans a snapshot for damage while it streams by, and collects the records for the key index in the same pass.

interface ScanOptions {
  readonly spoolDirectory: string;
  readonly recipients: readonly string[];
  /** The scratch space for the records of the key index. Undefined if this job builds no index. */
  readonly indexScratch?: { readonly directory: string; readonly maxBytes: number } | undefined;
}

type ScanOutcome = IntegrityScanResult | { readonly failure: WardenError };

export class SnapshotScan {
  readonly #collector: RecordCollector | undefined;
  /** Undefined after {@link release}, so that its memory can be collected. */
  #scan: IntegrityScan | undefined;
  readonly keysSince: IntegrityScan['keysSince'];

  private constructor(scan: IntegrityScan, collector: RecordCollector | undefined) {
    this.#scan = scan;
    this.#collector = collector;
    this.keysSince = scan.keysSince;
  }

  static async start({ spoolDirectory, recipients, indexScratch }: ScanOptions): Promise<SnapshotScan> {
    const encrypted = recipients.length > 0;
    const collector = indexScratch && new RecordCollector(createScratch(indexScratch.directory, { encrypted }), indexScratch.maxBytes);
    const scan = await createIntegrityScan({
      scratch: createScratch(spoolDirectory, { encrypted }),
      onLeaf: collector?.addLeaf,
      seed: randomInt(2 ** 32),
      freeMemory: collectGarbage,
      // Yield, so that the HashKV request and the uploads make progress during the scan.
      yieldToEventLoop: () => setImmediate(),
    });
    return new SnapshotScan(scan, collector);
  }

  write(block: Buffer): void {
    this.#scan?.write(block);
  }

  /** @param lastResort return damage instead of throwing it: on the last available member, a damaged backup is better than none */
  async finish(file: RandomAccess, lastResort: boolean, signal: AbortSignal): Promise<ScanOutcome> {
    if (this.#scan === undefined) throw new Error('the scan was already released');
    try {
      return await this.#scan.finish(file, signal);
    } catch (error) {
      if (!isSnapshotError(error) || !lastResort) throw error;
      return { failure: error };
    }
  }

  /** Frees the memory of the scan. @returns the records for the key index, which are valid until {@link close} */
  async release(outcome: ScanOutcome): Promise<CollectedRecords | undefined> {
    const records = 'failure' in outcome ? undefined : await this.#collector?.finish(outcome);
    await this.#scan?.close();
    this.#scan = undefined;
    return records;
  }

  async close(): Promise<void> {
    await this.#scan?.close();
    await this.#collector?.close();
  }
}

/** Drops the `hashKv` of a released scan, because it holds on to the scan's memory. */
function withoutHashData(outcome: ScanOutcome): ScanOutcome {
  if ('failure' in outcome) return outcome;
  return { ...outcome, hashKv: () => Promise.reject(new Error('the hash data was already released')) };
}

function isSnapshotError(error: unknown): error is WardenError {
  return error instanceof WardenError && SNAPSHOT_ERROR_CODES.has(error.code);
}

const SNAPSHOT_ERROR_CODES: ReadonlySet<string> = new Set([...CONTENT_ERROR_CODES, 'snapshot-wrong-length', 'verification-failed']);
