/** Builds the database for a point in time in scratch files, from a backup and the change log after it. */
import { createHash, randomInt } from 'node:crypto';
import { createSweeper } from '../../archive/free-memory.ts';
import { type Bolt, type Bucket, openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { compareFingerprints, fingerprintOf, saltOf } from '../../catalog/history/fingerprints.ts';
import type { Backup } from '../../catalog/types.ts';
import { buildDatabaseAt, type BuildOptions, createScratchDatabase, type HashEntry } from '../../changes/build-database.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import { readSegmentBlocks } from '../../changes/segments/read-segments.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { WardenError } from '../../errors.ts';
import { parseFingerprint } from '../../format/history-comparison.ts';
import { inspectScratch } from '../../inspect/scratch.ts';
import { hashKv } from '../../mvcc/hash-kv.ts';
import { openRecords } from '../../mvcc/records.ts';
import { release } from '../../store/release-buffer.ts';
import type { Store } from '../../store/types.ts';
import { pushAll } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { createPlainScratch, type PlainScratch, readAhead } from '../build/database/build.ts';
import { sourceOfBackup, type SourceContext } from '../build/snapshot-source.ts';
import type { DatabaseRead, InPlaceBuildResult, InPlaceDatabase, RestoreSource } from '../build/types.ts';
import { resolveOverlaps } from './overlapping-segments.ts';
import { ChangesError, type RecoveryPoint } from './recovery-point.ts';

export interface RecoveryPointInputs {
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
async function buildRecoveryPointInto(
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
    const historyDoubts = [otherHistory, history.unlinked(provedAt)].filter((each) => each !== undefined);
    pushAll(doubts, historyDoubts);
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

// Checks that a backup and the changes after it belong to the same history. After a rollback, etcd reuses revision
// numbers for different writes, and an older change log may have both histories under one generation.

/** How many later backups have their fingerprints compared. A backup's samples are densest near its own revision. */
const MAX_LATER_BACKUPS = 8;

export class HistoryContinuityCheck {
  readonly #point: RecoveryPoint;
  readonly #salt: string;
  /** Maps the fingerprint of each record that the changes continue from to the last revision before those changes. */
  readonly #links = new Map<string, bigint>();
  /** The last revision before each segment, and whether the segment identifies the records that it continues from. */
  readonly #segments: { readonly after: bigint; readonly isComparable: boolean; linked: boolean }[] = [];
  #reached: bigint;

  constructor(point: RecoveryPoint) {
    this.#point = point;
    this.#salt = saltOf(point.backup.manifest);
    this.#reached = BigInt(point.backup.manifest.revision);
  }

  /** The last complete revision of the build. */
  get reached(): bigint {
    return this.#reached;
  }

  get callbacks(): Required<Pick<BuildOptions, 'onComplete' | 'onSegment' | 'onEarlier' | 'onCommon'>> {
    return {
      onComplete: (revision) => (this.#reached = revision),
      onSegment: (header) => void this.#segments.push({ after: this.#reached, isComparable: saltOf(header) === this.#salt, linked: false }),
      onEarlier: (records) => (this.#segments.at(-1)?.isComparable === false ? undefined : this.#link(records)),
      onCommon: (record) => this.#link([fingerprintOf(record, this.#salt)]),
    };
  }

  #link(records: readonly string[]): void {
    for (const record of records) this.#links.set(record, this.#reached);
    const segment = this.#segments.at(-1);
    if (segment !== undefined) segment.linked = true;
  }

  /**
   * An older change log may continue after a rollback, without a trace of it.
   * @param provedAt the last revision at which a member had the same data
   */
  unlinked(provedAt: bigint | undefined): string | undefined {
    const first = this.#segments.find(({ after, linked }) => !linked && (provedAt === undefined || after >= provedAt));
    return (
      first &&
      `cannot determine whether the changes after revision ${first.after} continue the same history, because an older release recorded them, or etcd had compacted the preceding revisions: spot-check some values`
    );
  }

  /**
   * @param db the database that was built
   * @param provedAt the last revision at which a member had the same data. This outweighs the records of a backup
   * @returns a warning for the user if it is unknown whether later backups continue this history
   * @throws WardenError `changes-damaged`
   */
  async check(db: Bolt, provedAt: bigint | undefined, signal: AbortSignal): Promise<string | undefined> {
    const { backup, revision, later = [] } = this.#point;
    const records = await db.bucket('key', signal);
    if (records === undefined) return undefined;
    const head = { revision, compactRevision: BigInt(backup.manifest.compactRevision) };
    // A hash does not prove the changes after its revision.
    const unproved = [...this.#links].filter(([, after]) => provedAt === undefined || after >= provedAt).map(([text]) => text);
    const links = await compareFingerprints(unproved, records, head, { salt: this.#salt, signal });
    if (links.kind === 'other') throw this.#mixedHistoriesError(links.reason);
    const nearest = later
      .filter(({ manifest }) => BigInt(manifest.revision) > BigInt(backup.manifest.revision))
      .slice(0, MAX_LATER_BACKUPS);
    let warning: string | undefined;
    for (const each of nearest) {
      const { newest, same, reason } = await this.#compareLater(each, records, head, signal);
      if (reason === undefined) continue;
      // The newer records belong to the history of the later backup, but the older records do not.
      if (newest === 'same' && (provedAt === undefined || same! > provedAt))
        throw this.#mixedHistoriesError(`${reason} as in backup ${each.id}`);
      warning ??=
        newest === 'same'
          ? `${reason} as in backup ${each.id}, but a member had the same data as this restore: verify that backup`
          : `backup ${each.id} has a different history: ${reason}. The cluster was rolled back to an earlier state between them`;
    }
    return warning;
  }

  /** @returns whether the newest common record is the same, its revision if so, and a difference if there is one */
  async #compareLater(
    { manifest }: Backup,
    records: Bucket,
    head: { readonly revision: bigint; readonly compactRevision: bigint },
    signal: AbortSignal,
  ): Promise<{ readonly newest?: 'same' | 'other' | undefined; readonly same?: bigint | undefined; readonly reason?: string }> {
    const texts = (manifest.history?.records ?? []).toSorted((a, b) => Number(mainOf(b) - mainOf(a)));
    let newest: 'same' | 'other' | undefined;
    let same: bigint | undefined;
    for (const text of texts) {
      const compared = await compareFingerprints([text], records, head, { salt: saltOf(manifest), signal });
      if (compared.kind === 'unknown') continue;
      newest ??= compared.kind;
      if (compared.kind === 'same') same ??= mainOf(text);
      if (compared.kind === 'other') return { newest, same, reason: compared.reason };
    }
    return { newest };
  }

  #mixedHistoriesError(reason: string): ChangesError {
    const { backup, revision, later = [] } = this.#point;
    const holder = later.find(({ manifest }) => firstRevision(manifest) <= revision && revision <= BigInt(manifest.revision));
    return new ChangesError(
      'changes-damaged',
      `the changes after backup ${backup.id} up to revision ${revision} mix two histories of the cluster: ${reason}`,
      holder === undefined
        ? `restore a backup without the change log, such as ${backup.id}`
        : `backup ${holder.id} has revision ${revision} in its own history: specify that backup with --revision ${revision}`,
    );
  }
}

function mainOf(text: string): bigint {
  return parseFingerprint(text)?.main ?? 0n;
}

// Provides a point in time between two backups as a source for restores and exports.

const BLOCK_BYTES = 2 ** 20;

/** Kubernetes changes compress about as well as a Kubernetes database. The exact length is known only after the build. */
const PLAIN_PER_STORED = 5;

export interface RecoveryPointSource extends RestoreSource {
  readonly backup: Backup;
  /** Builds the database on first use, and keeps it until `close`. */
  database(): Promise<RecoveryPointDatabase>;
}

export function sourceOfRecoveryPoint(
  point: RecoveryPoint,
  inputs: RecoveryPointInputs,
  context: SourceContext,
  kubernetes: boolean | undefined,
): RecoveryPointSource {
  const { backup, segments, revision } = point;
  let building: Promise<RecoveryPointDatabase> | undefined;
  const database = (): Promise<RecoveryPointDatabase> => (building ??= buildRecoveryPoint(point, inputs, context));
  return {
    name: backup.id,
    backup: backupAt(point),
    // Every host must derive the same token, regardless of how the command specified the point in time.
    identity: `${backup.manifest.plain.databaseSha256}@${revision}`,
    databaseBytes: segments.reduce((sum, { bytes }) => sum + PLAIN_PER_STORED * bytes, backup.manifest.plain.bytes),
    proof: undefined,
    encrypted: isEncrypted(point),
    // This is only for the plan. If the change log adds the first Kubernetes keys, the restore detects them in the data.
    kubernetes,
    database,
    async readInto(sink, signal) {
      const { file, store, provedAt, doubts } = await database();
      const sha256 = createHash('sha256');
      const sweep = createSweeper();
      for (let at = 0; at < file.size; at += BLOCK_BYTES) {
        const block = await file.read(at, Math.min(BLOCK_BYTES, file.size - at), signal);
        sha256.update(block);
        await sink.write(block);
        sweep(block.length);
        release(block);
      }
      return { databaseBytes: file.size, databaseSha256: sha256.digest('hex'), compared: true, store, provedAt, doubts };
    },
    buildInto: (file, signal) => buildRecoveryPointInto(file, point, inputs, { ...context, signal }),
    close: async () => (await building?.catch(() => undefined))?.close(),
  };
}

/** Describes the backup as if it had been taken at the point in time. Omits the fields that the changes invalidate. */
export function backupAt({ backup, revision }: Pick<RecoveryPoint, 'backup' | 'revision'>): Backup {
  const { keyCount: _keyCount, scan: _scan, proof: _proof, ...manifest } = backup.manifest;
  return { ...backup, proof: undefined, manifest: { ...manifest, revision: String(revision) } };
}
