/** Builds the database for a point in time in scratch files, from a backup and the change log after it. */
import { randomInt } from 'node:crypto';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { Backup } from '../../catalog/types.ts';
import { buildDatabaseAt, type HashEntry } from '../../changes/build-database.ts';
import { readSegmentBlocks } from '../../changes/segments/read-segments.ts';
import { createScratchDatabase } from '../../changes/scratch-database.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { WardenError } from '../../errors.ts';
import { inspectScratch } from '../../inspect/scratch.ts';
import { hashKv } from '../../mvcc/hash-kv.ts';
import { openRecords } from '../../mvcc/records.ts';
import type { Store } from '../../store/types.ts';
import { createPlainScratch, type PlainScratch, readAhead } from '../build/database/rewrite.ts';
import { sourceOfBackup, type SourceContext } from '../build/snapshot-source.ts';
import type { InPlaceDatabase, InPlaceBuildResult, DatabaseRead } from '../build/types.ts';
import { ChangesError } from './errors.ts';
import { HistoryContinuityCheck } from './history-continuity.ts';
import { resolveOverlaps } from './overlapping-segments.ts';
import type { RecoveryPoint } from './types.ts';
import { pushAll } from '../../util/arrays.ts';
import { command } from '../../util/quote.ts';

export interface RecoveryPointInputs {
  /** The stores that contain the backups. */
  readonly stores: readonly Store[];
  readonly changeStores: readonly Store[];
  readonly identities: readonly string[] | undefined;
  /** Read the backup only from this store. */
  readonly store?: string | undefined;
  readonly note?: ((message: string) => void) | undefined;
}

export interface RecoveryPointDatabase {
  /** Each read returns a new buffer. */
  readonly file: RandomAccess;
  readonly encrypted: boolean;
  /** The store from which the backup was read. */
  readonly store: string | undefined;
  /** See `DatabaseRead`. */
  readonly provedAt: bigint | undefined;
  /** See `DatabaseRead`. */
  readonly doubts: readonly string[];
  close(): Promise<void>;
}

export function isEncrypted({ backup, segments }: RecoveryPoint): boolean {
  return backup.manifest.stored.encryption !== 'none' || segments.some(({ encrypted }) => encrypted);
}

/**
 * Builds the database in a scratch file.
 * @throws WardenError as {@link buildRecoveryPointInto}
 */
export async function buildRecoveryPoint(
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
): Promise<RecoveryPointDatabase> {
  const encrypted = isEncrypted(point);
  const scratch = inspectScratch(scratchDirectory(context.config), { encrypted });
  const file = await createScratchDatabase(scratch);
  try {
    const { store, provedAt, doubts = [], databaseBytes } = await buildRecoveryPointInto(file, point, inputs, context);
    return { file: file.access(databaseBytes), encrypted, store, provedAt, doubts, close: () => file.close() };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** @throws WardenError the errors of the backup; `changes-damaged`, `verification-failed`, `key-missing`, `disk-full` */
export async function buildRecoveryPointInto(
  file: InPlaceDatabase,
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
): Promise<InPlaceBuildResult> {
  const readOptions = { ...inputs, stores: inputs.changeStores, trust: point.trust, signal: context.signal };
  const segments = await resolveOverlaps(point, readOptions, async (some, revision) => {
    const built = await buildRecoveryPoint({ ...point, revision, segments: some, others: [] }, { ...inputs, note: undefined }, context);
    await built.close();
    return built.provedAt;
  });
  return build(file, { ...point, segments }, inputs, context);
}

async function build(
  file: InPlaceDatabase,
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
): Promise<InPlaceBuildResult> {
  const { backup, segments, revision } = point;
  const { signal, progress, config } = context;
  const scratch = inspectScratch(scratchDirectory(config), { encrypted: isEncrypted(point) });
  const plain = await createPlainScratch(scratch);
  try {
    const { databaseBytes: baseBytes, store } = await readBase(plain, backup, inputs, context);
    let hash: HashEntry | undefined;
    const doubts: string[] = [];
    const history = new HistoryContinuityCheck(point);
    const databaseBytes = await buildDatabaseAt({
      base: await openBolt(plain.access(baseBytes), signal),
      from: BigInt(backup.manifest.revision),
      to: revision,
      blocks: readSegmentBlocks(segments, { ...inputs, stores: inputs.changeStores, trust: point.trust, signal }),
      sink: file,
      signal,
      onRecords: (count) => progress({ step: 'build', message: `replaying the change log up to revision ${revision}: ${count} records` }),
      onHash: (entry) => (hash = entry),
      onDamageAfterTarget: (error) =>
        doubts.push(`the changes after revision ${revision} are damaged, so some leases may lack their TTL: ${error.message}`),
      ...history.callbacks,
    }).catch((error: unknown) => {
      throw isDamage(error) ? damagedAfter(point, history.reached, error) : error;
    });
    const db = await openBolt(readAhead(file.access(databaseBytes)), signal);
    const isProvable = hash !== undefined && isComparable(hash, backup);
    if (isProvable) progress({ step: 'check', message: `comparing the data with a member's HashKV at revision ${hash!.revision}` });
    const failure = isProvable ? await checkRecordedHash(db, hash!, point, { scratch, signal }) : undefined;
    const provedAt = isProvable && failure === undefined ? hash!.revision : undefined;
    // Check this first, because mixed histories would explain a hash mismatch.
    const otherHistory = await history.check(db, provedAt, signal);
    if (failure !== undefined) throw failure;
    pushAll(
      doubts,
      [otherHistory, history.unlinked(provedAt)].filter((each) => each !== undefined),
    );
    // A command that prints notes immediately does not need them in the result.
    if (inputs.note !== undefined) for (const doubt of doubts.splice(0)) inputs.note(doubt);
    return { databaseBytes, store, provedAt, doubts };
  } finally {
    await plain.close();
  }
}

function readBase(
  plain: PlainScratch,
  backup: Backup,
  { stores, identities, store }: RecoveryPointInputs,
  context: SourceContext,
): Promise<DatabaseRead> {
  let at = 0;
  return sourceOfBackup(backup, stores, identities, context, { store }).readInto(
    {
      write(block) {
        at += block.length;
        return plain.write(at - block.length, block);
      },
      restart() {
        at = 0;
        return plain.clear();
      },
    },
    context.signal,
  );
}

/** A member that has never compacted reports -1, while its backup records 0. */
function isComparable({ compactRevision }: HashEntry, { manifest }: Backup): boolean {
  return (compactRevision > 0n ? compactRevision : 0n) >= BigInt(manifest.compactRevision);
}

/** @returns an error if the data differs from what a member had */
async function checkRecordedHash(
  db: Bolt,
  { revision, compactRevision, hash }: HashEntry,
  { backup }: RecoveryPoint,
  options: Pick<Parameters<typeof hashKv>[1], 'scratch' | 'signal'>,
): Promise<ChangesError | undefined> {
  const found = await hashKv(await openRecords(db, options.signal), { ...options, revision, compactRevision, seed: randomInt(2 ** 32) });
  if (found === hash) return undefined;
  return new ChangesError(
    'verification-failed',
    `HashKV at revision ${revision} is ${found}, but a member of the cluster reported ${hash}`,
    `the change log does not match the cluster's data: restore a backup without the change log, such as ${backup.id}`,
  );
}

function isDamage(error: unknown): error is WardenError {
  return error instanceof WardenError && error.code === 'changes-damaged' && !(error instanceof ChangesError);
}

/** @param reached the last revision before the damage */
function damagedAfter({ backup }: RecoveryPoint, reached: bigint, error: WardenError): ChangesError {
  const { id, manifest } = backup;
  const recoveryPoint =
    reached > BigInt(manifest.revision)
      ? `${id} up to revision ${reached}, as in \`${command('etcd-warden', 'restore', id, '--revision', String(reached), '--plan')}\``
      : `${id}, at revision ${manifest.revision}`;
  return new ChangesError('changes-damaged', error.message, `the newest data before the damage is backup ${recoveryPoint}`, error);
}
