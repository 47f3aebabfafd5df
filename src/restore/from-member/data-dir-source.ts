/**
 * Provides the data directory of a stopped member as a restore source: its database, plus every entry that its raft log
 * still has. The directory is never modified.
 */
import { createHash } from 'node:crypto';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { refused, type WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { identifyProcessUsing, type UsingProcess } from '../../data-dir/in-use.ts';
import { historyBroken } from '../../mvcc/errors.ts';
import { releaseOf } from '../../mvcc/head.ts';
import { plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { readAhead } from '../build/database/build.ts';
import type { SnapshotSummary, SourceContext } from '../build/snapshot-source.ts';
import type { RestoreSource } from '../build/types.ts';
import { auditDatabase, type ShortLog } from './audit.ts';
import { type EtcdSearch, findBinarySupply, findLogEtcd, type SuppliedEtcd } from './binary-supply.ts';
import { checkContinuity, type NewestWrites, readNewestWrites } from './continuity.ts';
import {
  type DataDirectory,
  lastPoint,
  inspectMemberData,
  inspectRaftLog,
  ownerText,
  UnusableDatabase,
  walDirectoryIn,
} from './inspect.ts';
import { writesOf } from './entry-writes.ts';
import { type Survivor } from './survivor.ts';
import { type LogPoint, type RaftLog, readEntries, readRaftLog } from './raft-log.ts';
import { readApplied, readFile, type DataDirReadOptions, scanFile } from './read-database.ts';
import type { Loss, Reconstruction } from './reconstruction.ts';
import type { ValueCheckOptions } from './value-check.ts';
import { ACCEPT_MISSING_WRITES, type LossPolicy, sameCommandWith } from './loss-policy.ts';

export interface DataDirOptions extends DataDirReadOptions, LossPolicy, ValueCheckOptions {
  /** The `--wal-dir` directory, if etcd used one. */
  readonly walDir: string | undefined;
  /** The etcd binary that applies the log. Defaults to the one on the PATH, or else that of a unit or static pod. */
  readonly etcd: string | undefined;
  /** A missing binary is an error, even if the log has no further writes. If `etcd` is set too, no other binary is used. */
  readonly etcdRequired?: boolean;
  /** Set in the helper pods of `recover --statefulset`, which has no --etcd. */
  readonly isEtcdFromPodImage?: boolean;
  /** The ID of a backup to use instead of the database. */
  readonly onto?: string | undefined;
  /** Set if data may be lost, should no exact base exist. */
  readonly salvage?:
    | {
        /** Added to the revision, unless a restore bumps it afterwards. */
        readonly bump?: bigint;
        /** The operator has accepted this loss, and no other. */
        readonly confirmed?: Loss;
      }
    | undefined;
  /** Where a salvage leaves its file of older versions. The default is the scratch directory. */
  readonly olderVersionsDirectory?: string;
  /** Only a plan is being created, so etcd may still be running on the directory. */
  readonly planned: boolean;
}

/** The etcd binary that applies a member's raft log, its scratch directory, and whether data may be lost. */
export type LogApplier = Pick<
  DataDirOptions,
  'etcd' | 'etcdRequired' | 'isEtcdFromPodImage' | 'directory' | 'salvage' | 'olderVersionsDirectory' | keyof LossPolicy
>;

export interface DataDirSource extends RestoreSource {
  readonly summary: SnapshotSummary;
  readonly directory: DataDirectory;
  /** The process that is currently writing to the directory. */
  readonly usedBy: UsingProcess | undefined;
  readonly noEtcd: Survivor['noEtcd'];
  readonly etcdOrigin: Survivor['etcdOrigin'];
  readonly lostEntries: number;
  /** Set if those entries have writes, and the operator has not accepted their loss. Only a `planned` source is opened with it. */
  readonly refusal?: WardenError | undefined;
  readonly shortLog?: ShortLog | undefined;
  /** Set if the member's database is damaged, and another base was found. */
  readonly reconstruction?: Reconstruction;
  readonly notes: readonly string[];
}

const IN_USE_TIMEOUT_MS = 30_000;

/** A backup that replaces a damaged database. */
export interface BaseBackup {
  readonly source: RestoreSource;
  readonly summary: SnapshotSummary;
  readonly newest: NewestWrites;
}

type DirectoryWithLog = DataDirectory & { readonly log: RaftLog };

/** A database, and a raft log that continues it. */
interface CheckedData {
  readonly directory: DirectoryWithLog;
  readonly readOptions: DataDirReadOptions;
  readonly shortLog?: ShortLog | undefined;
  /** Reads the database without the rest of the log. */
  readonly readDatabase: RestoreSource['readInto'];
}

/** The result of the search for an etcd binary that can apply the log. */
type LogEtcd =
  | { readonly kind: 'not-needed' }
  | { readonly kind: 'found'; readonly supplied: SuppliedEtcd }
  | { readonly kind: 'missing'; readonly noEtcd: NonNullable<Survivor['noEtcd']> };

/** @throws WardenError `refused` if a process is using the directory, or no binary can apply the writes in its log, and the errors of {@link inspectDataDir} */
export async function openDataDirSource(options: DataDirOptions, context: SourceContext, base?: BaseBackup): Promise<DataDirSource> {
  const { signal } = context;
  const usedBy = await findUser(options, signal);
  if (usedBy !== undefined && !options.planned) throw inUseError(options.path, usedBy);

  const data = base === undefined ? await checkOwnData(options, usedBy, context) : await checkLogOnBackup(options, base, signal);
  const { directory, readOptions } = data;
  const { log, summary } = directory;
  const etcd = await findEtcdIfNeeded(options, directory, usedBy, signal);
  const appliesLog = etcd.kind === 'found' && log.entries.length > 0;
  const lastEntry = appliesLog ? lastPoint(directory) : directory.applied;
  const missing = etcd.kind === 'missing' && (await hasWrites(log, signal)) ? missingEntriesText(log, etcd.noEtcd.reason) : undefined;
  const isRefused = missing !== undefined && options.acceptsMissingWrites !== true;
  const refusal = isRefused ? missingWritesError(options, missing, releaseOf(summary.head)) : undefined;
  if (refusal !== undefined && !options.planned) throw refusal;

  return {
    name: options.path,
    backup: undefined,
    clusterId: hex(log.clusterId),
    raftIndex: BigInt(log.last.index),
    identity: identityOf(log, lastEntry, summary),
    databaseBytes: directory.databaseBytes,
    proof: undefined,
    encrypted: false,
    kubernetes: summary.kubernetes,
    summary,
    directory,
    usedBy,
    noEtcd: etcd.kind === 'missing' ? etcd.noEtcd : undefined,
    etcdOrigin: etcd.kind === 'found' ? etcd.supplied.origin : undefined,
    lostEntries: etcd.kind === 'missing' ? log.entries.length : 0,
    refusal,
    shortLog: data.shortLog,
    notes: notesOf(options, directory, missing),
    readInto(sink, readSignal) {
      if (!appliesLog) return data.readDatabase(sink, readSignal);
      const readContext = { ...context, signal: readSignal };
      return etcd.supplied.use(
        (binary) => readApplied(directory, { etcd: binary, options: readOptions, base: base?.source }, sink, readContext),
        readSignal,
      );
    },
    close: async () => base?.source.close(),
  };
}

function inUseError(path: string, usedBy: UsingProcess): WardenError {
  return refused(
    `${path} is in use: ${usedBy.description}`,
    'first back up that member as a safety copy: `etcd-warden backup`. Then stop etcd on that member and rerun this command',
  );
}

/** Entries also record elections and members, which a restore does not need. */
async function hasWrites(log: RaftLog, signal: AbortSignal): Promise<boolean> {
  for await (const { bytes } of readEntries(log, {}, signal)) {
    const { puts, deletions, grantedLease, revokedLease, changesAccess } = writesOf(bytes);
    if (puts.length > 0 || deletions.length > 0 || grantedLease !== undefined || revokedLease !== undefined || changesAccess) return true;
  }
  return false;
}

function missingEntriesText({ entries }: RaftLog, reason: string): string {
  return `the last ${plural(entries.length, 'raft log entry', `${entries.length} raft log entries`)} cannot be applied, because ${reason}`;
}

function missingWritesError(options: DataDirOptions, missing: string, release: string): WardenError {
  return refused(
    `${options.path} has writes that are not in its database yet: ${missing}`,
    `${howToSupplyEtcd(options, release)}. To give up those writes, which clients may rely on, run ${sameCommandWith(options, ACCEPT_MISSING_WRITES)}`,
  );
}

async function checkOwnData(options: DataDirOptions, usedBy: UsingProcess | undefined, context: SourceContext): Promise<CheckedData> {
  const inspected = await inspectMemberData(options.path, options.walDir, context.signal);
  const directory = requireLog(inspected);
  // Skip the scan while etcd is running, because it reuses the pages that a long read has yet to reach.
  const scansNow = usedBy === undefined || options.scanFirst === true;
  const shortLog = scansNow ? await checkDatabase(options, directory, context) : undefined;
  const lostEnd = `the raft log is readable only up to entry ${directory.log.last.index}, and the database ends at entry ${directory.applied.index}, so later writes may be lost`;
  const readOptions = scansNow ? { ...options, scanFirst: undefined } : options;
  return {
    directory: shortLog === undefined ? directory : { ...directory, warnings: [...directory.warnings, lostEnd] },
    shortLog,
    readOptions,
    readDatabase: (sink, signal) => readFile(directory.database, readOptions, sink, { ...context, signal }),
  };
}

async function checkLogOnBackup(options: DataDirOptions, base: BaseBackup, signal: AbortSignal): Promise<CheckedData> {
  const { source, summary } = base;
  const inspected = await inspectRaftLog(options.path, options.walDir, { summary, databaseBytes: source.databaseBytes }, signal);
  const directory = requireLog(inspected);
  await requireLogAfterBackup(options, directory, base, signal);
  return { directory, readOptions: options, readDatabase: (sink, readSignal) => source.readInto(sink, readSignal) };
}

function requireLog<Directory extends DataDirectory>(directory: Directory): Directory & DirectoryWithLog {
  const { log } = directory;
  if (log === undefined) throw missingLogError(directory);
  return { ...directory, log };
}

/** @throws WardenError `refused` if `--etcd` was given, and no binary can be used */
async function findEtcdIfNeeded(
  options: DataDirOptions,
  { log, summary }: DirectoryWithLog,
  usedBy: UsingProcess | undefined,
  signal: AbortSignal,
): Promise<LogEtcd> {
  const isRequired = options.etcdRequired === true;
  // By the time a running member is stopped, its log may have more entries.
  const mayHaveEntries = log.entries.length > 0 || usedBy !== undefined;
  // A plan passes a configured binary on as --etcd.
  const isNamedInPlan = options.planned && options.etcd !== undefined;
  if (!isRequired && !mayHaveEntries && !isNamedInPlan) return { kind: 'not-needed' };

  const release = releaseOf(summary.head);
  const found = await findLogEtcd(etcdSearchOf(options, release), signal);
  if (typeof found !== 'string') return { kind: 'found', supplied: found };
  if (isRequired)
    throw refused(
      `cannot use --etcd: ${found}`,
      `specify an etcd ${release} binary on a file system without noexec. Without one, the end of the raft log cannot be applied`,
    );
  const supply = await findBinarySupply(usedBy?.pid, release);
  return { kind: 'missing', noEtcd: { reason: found, ...supply } };
}

export function etcdSearchOf({ etcd, etcdRequired, path }: DataDirOptions, release: string): EtcdSearch {
  return { configured: etcd, isExclusive: etcdRequired === true && etcd !== undefined, release, dataDir: path };
}

export function howToSupplyEtcd({ isEtcdFromPodImage }: DataDirOptions, release: string): string {
  // A database stores its release as `3.6.0`, but any patch release will do.
  const minor = release.split('.').slice(0, 2).join('.');
  if (isEtcdFromPodImage === true) return `give the StatefulSet an image with etcd ${minor} on its PATH`;
  return `specify an etcd ${minor} binary with --etcd`;
}

function notesOf(options: DataDirOptions, { log, warnings }: DirectoryWithLog, missing: string | undefined): string[] {
  const owner = `${options.path} belongs to ${ownerText(log)}, whose raft log ends at entry ${log.last.index} of term ${log.last.term}`;
  const notes = [owner, ...warnings];
  // A plan says how to get a binary instead.
  if (missing !== undefined && !options.planned) notes.push(`${missing}. Writes that clients rely on may be lost`);
  return notes;
}

/**
 * Copies of the same directory restore to the same cluster, unless a copy is only partly usable.
 * @param salvage what a salvage has lost, and the backup that has filled its holes
 */
export function identityOf(
  { clusterId, memberId }: RaftLog,
  last: LogPoint,
  { head }: SnapshotSummary,
  { loss, backup }: Pick<Reconstruction, 'loss' | 'backup'> = {},
): string {
  const position = [clusterId, memberId, last.term, last.index, head.revision].map(String);
  const parts = loss === undefined ? position : [...position, backup, loss.holes, loss.doubtfulKeys];
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}

/** @throws WardenError `refused` */
export async function requireLogAfterBackup(
  options: DataDirOptions,
  directory: DataDirectory,
  base: BaseBackup,
  signal: AbortSignal,
): Promise<void> {
  if (directory.log === undefined) throw missingLogError(directory);
  requireContinued(base.source, directory, directory.log);
  if (directory.log.entries.length > 0) await requireLogOfBackup(walDirectoryIn(options), directory, base, signal);
}

function requireContinued({ name, backup }: RestoreSource, { path, applied }: DataDirectory, log: RaftLog): void {
  const { clusterId = '' } = backup?.manifest ?? {};
  if (clusterId !== hex(log.clusterId))
    throw refused(
      `${path} belongs to cluster ${hex(log.clusterId)}, but ${name} belongs to cluster ${clusterId}`,
      'use a backup of the same cluster, or restore the backup alone',
    );
  if (log.last.index < applied.index)
    throw refused(`the raft log in ${path} ends before ${name}, so it has nothing to add`, `restore ${name} alone`);
}

async function requireLogOfBackup(wal: string, { applied }: DataDirectory, base: BaseBackup, signal: AbortSignal): Promise<void> {
  const found = await checkContinuity(wal, applied.index, base, signal);
  if (found.kind === 'same') return;
  const { name } = base.source;
  throw refused(
    `the raft log in ${wal} ${found.kind === 'other' ? 'belongs to a different history than' : 'cannot be shown to continue'} backup ${name}: ${found.reason}`,
    'a manual restore or a rollback of the disks keeps the cluster ID. Give --onto a backup that was taken since then (`etcd-warden list`), or restore a backup alone. Nothing was changed',
  );
}

/**
 * The database may be damaged or replaced, or --from-wal-dir may be wrong. Database and log normally belong together, so
 * only a contradiction counts.
 */
async function checkDatabase(
  options: DataDirOptions,
  directory: DirectoryWithLog & { readonly database: string },
  context: SourceContext,
): Promise<ShortLog | undefined> {
  const { summary, log, database } = directory;
  const { signal } = context;
  const wal = walDirectoryIn(options);
  const applied = directory.applied.index;
  // If its database is missing, etcd creates an empty one.
  if (summary.head.revision === 1n && (summary.head.consistentIndex ?? 0n) === 0n && log.snapshot.index > 0)
    throw historyBroken(`it is empty, but the member has a raft snapshot at entry ${log.snapshot.index}`);
  await scanFile(database, context, options.path);
  return withFile(database, async (file) => {
    const db = await openBolt(readAhead(file), signal);
    const newest = await readNewestWrites(db.file, signal);
    const found = log.entries.length === 0 ? undefined : await checkContinuity(wal, applied, { summary, newest }, signal);
    if (found?.kind === 'other')
      throw new UnusableDatabase('refused', `the raft log in ${wal} belongs to a different history than ${database}: ${found.reason}`, {
        hint: `check --from-wal-dir, apply the log to a backup with --onto, or restore the database alone (\`${command('etcd-warden', 'restore', database)}\`). Nothing was changed`,
      });
    const wholeLog = await readRaftLog(wal, 0, signal);
    return typeof wholeLog === 'string' ? undefined : await auditDatabase({ db, summary, applied, newest }, wholeLog, signal);
  });
}

/** Refuses the restore, because the latest writes would be lost silently if the log is in a separate directory. */
function missingLogError({ path, database, warnings }: DataDirectory): WardenError {
  return new UnusableDatabase('refused', warnings.at(-1)!, {
    hint: `if etcd ran with --wal-dir, specify that directory with --from-wal-dir. Otherwise restore ${database === undefined ? 'the backup alone' : `the database alone (\`${command('etcd-warden', 'restore', database)}\`)`}, or what \`etcd-warden recover --plan\` finds. Nothing was changed in ${path}`,
  });
}

export function findUser({ path, walDir }: DataDirOptions, signal: AbortSignal): Promise<UsingProcess | undefined> {
  const paths = [path, ...(walDir === undefined ? [] : [walDir])];
  return identifyProcessUsing(paths, abortAfter(IN_USE_TIMEOUT_MS, signal));
}
