/**
 * Provides the data directory of a stopped member as a restore source: its database, plus every entry that its raft log
 * still has. The directory is never modified.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { openFile } from '../../archive/file-access.ts';
import { WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { identifyProcessUsing, type UsingProcess } from '../../local-data/in-use.ts';
import { releaseOf } from '../../mvcc/head.ts';
import { command } from '../../util/quote.ts';
import { provesDamage } from '../../verify/verify.ts';
import { refused } from '../errors.ts';
import type { SnapshotSummary } from '../snapshot-summary.ts';
import type { SourceContext } from '../snapshot-source.ts';
import type { RestoreSource } from '../types.ts';
import { findBinarySupply, findLogEtcd } from './binary-supply.ts';
import { checkContinuity, type NewestWrites, readNewestWrites } from './continuity.ts';
import { type DataDirectory, lastPoint, inspectDataDir, inspectRaftLog, ownerText } from './inspect.ts';
import { SAVED_DATA, type Survivor } from './plan.ts';
import type { RaftLog } from './raft-log.ts';
import { readApplied, readFile, type DataDirReadOptions } from './read-database.ts';

export interface DataDirOptions extends DataDirReadOptions {
  /** The `--wal-dir` directory, if etcd used one. */
  readonly walDir: string | undefined;
  /** The etcd binary that applies the log. Defaults to the one on the PATH, or else that of a unit or static pod. */
  readonly etcd: string | undefined;
  /** A missing binary is an error. If `etcd` is set too, no other binary is used. */
  readonly etcdRequired?: boolean;
  /** The ID of a backup to use instead of the database. */
  readonly onto?: string | undefined;
  /** Only a plan is being created, so etcd may still be running on the directory. */
  readonly planned: boolean;
}

export interface DataDirSource extends RestoreSource {
  readonly summary: SnapshotSummary;
  readonly directory: DataDirectory;
  /** The process that is currently writing to the directory. */
  readonly usedBy: UsingProcess | undefined;
  readonly noEtcd: Survivor['noEtcd'];
  readonly etcdOrigin: Survivor['etcdOrigin'];
  readonly lostEntries: number;
  readonly notes: readonly string[];
}

const IN_USE_TIMEOUT_MS = 30_000;

/** A backup that replaces a damaged database. */
export interface BaseBackup {
  readonly source: RestoreSource;
  readonly summary: SnapshotSummary;
  readonly newest: NewestWrites;
}

/** @throws WardenError `refused` if a process is using the directory, and the errors of {@link inspectDataDir} */
export async function openDataDirSource(options: DataDirOptions, context: SourceContext, base?: BaseBackup): Promise<DataDirSource> {
  const { path, walDir } = options;
  const { signal } = context;
  const usedBy = await findProcessUsing([path, ...(walDir === undefined ? [] : [walDir])], signal);
  if (usedBy !== undefined && !options.planned)
    throw refused(
      `${path} is in use: ${usedBy.description}`,
      'first back up that member as a safety copy: `etcd-warden backup`. Then stop etcd on that member and rerun this command',
    );
  const directory =
    base === undefined
      ? await inspectDataDir(path, walDir, signal).catch((error: unknown) => {
          throw withOntoHint(error);
        })
      : await inspectRaftLog(path, walDir, { ...base, databaseBytes: base.source.databaseBytes }, signal);
  const { log, applied, summary, databaseBytes } = directory;
  if (log === undefined) throw missingLogError(directory);
  if (base !== undefined) requireContinued(base.source, directory, log);
  const unapplied = log.entries.length;
  const wal = walDir ?? join(path, 'member', 'wal');
  if (unapplied > 0 && base !== undefined) await requireLogOfBackup(wal, directory, base, signal);
  if (unapplied > 0 && base === undefined && usedBy === undefined)
    await requireLogOfDatabase(wal, directory, signal).catch((error: unknown) => {
      throw withOntoHint(error);
    });
  const release = releaseOf(summary.head);
  // By the time a running member is stopped, its log may have more entries. A plan passes a configured binary on as --etcd.
  const isNeeded = unapplied > 0 || usedBy !== undefined || (options.planned && options.etcd !== undefined);
  const search = {
    configured: options.etcd,
    isExclusive: options.etcdRequired === true && options.etcd !== undefined,
    release,
    dataDir: path,
  };
  const binary = isNeeded || options.etcdRequired === true ? await findLogEtcd(search, signal) : undefined;
  if (typeof binary === 'string' && options.etcdRequired === true)
    throw refused(
      `cannot use --etcd: ${binary}`,
      `specify an etcd ${release} binary on a file system without noexec. Without one, the end of the raft log cannot be applied`,
    );
  const noEtcd = typeof binary === 'string' ? { reason: binary, ...(await findBinarySupply(usedBy?.pid, release)) } : undefined;
  const etcd = typeof binary === 'string' || unapplied === 0 ? undefined : binary;
  const last = etcd === undefined ? applied : lastPoint(directory);
  const parts = [log.clusterId, log.memberId, last.term, last.index, summary.head.revision].map(String);
  return {
    name: options.planned ? SAVED_DATA : path,
    backup: undefined,
    clusterId: hex(log.clusterId),
    // Copies of the same directory restore to the same cluster, unless a copy is only partly usable.
    identity: createHash('sha256').update(JSON.stringify(parts)).digest('hex'),
    databaseBytes,
    proof: undefined,
    encrypted: false,
    kubernetes: summary.kubernetes,
    summary,
    directory,
    usedBy,
    noEtcd,
    etcdOrigin: typeof binary === 'object' ? binary.origin : undefined,
    lostEntries: noEtcd === undefined ? 0 : unapplied,
    notes: [
      `${path} belongs to ${ownerText(log)}, whose raft log ends at entry ${log.last.index} of term ${log.last.term}`,
      ...directory.warnings,
      ...(noEtcd === undefined || unapplied === 0 || options.planned
        ? []
        : [
            `THE LAST ${unapplied === 1 ? 'RAFT LOG ENTRY IS' : `${unapplied} RAFT LOG ENTRIES ARE`} MISSING, because ${noEtcd.reason}. Writes that clients rely on may be lost. To restore them too, specify an etcd ${release} binary with --etcd`,
          ]),
    ],
    readInto(sink, readSignal) {
      const readContext = { ...context, signal: readSignal };
      if (base !== undefined && etcd === undefined) return base.source.readInto(sink, readSignal);
      const reading =
        etcd === undefined
          ? readFile(directory.database!, options, sink, readContext)
          : etcd.use(
              (found) => readApplied({ ...directory, log }, { etcd: found, options, base: base?.source }, sink, readContext),
              readSignal,
            );
      return reading.catch((error: unknown) => {
        throw base === undefined ? withOntoHint(error) : error;
      });
    },
    close: async () => base?.source.close(),
  };
}

function withOntoHint(error: unknown): unknown {
  if (!(error instanceof WardenError) || !provesDamage(error.code)) return error;
  return new WardenError(error.code, `the member's database is damaged: ${error.message}`, {
    hint: "the member's raft log can still bring a backup up to date: rerun the command with --onto and the ID of the newest backup (`etcd-warden list`)",
    cause: error,
  });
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

/** The database may have been replaced, or --from-wal-dir may be wrong. Both normally belong together, so only a contradiction counts. */
async function requireLogOfDatabase(wal: string, { database, applied, summary }: DataDirectory, signal: AbortSignal): Promise<void> {
  const file = await openFile(database!);
  let newest: NewestWrites;
  try {
    newest = await readNewestWrites(file, signal);
  } finally {
    await file.close();
  }
  const found = await checkContinuity(wal, applied.index, { summary, newest }, signal);
  if (found.kind === 'other')
    throw refused(
      `the raft log in ${wal} belongs to a different history than ${database}: ${found.reason}`,
      `check --from-wal-dir, apply the log to a backup with --onto, or restore the database alone (\`${command('etcd-warden', 'restore', database!)}\`). Nothing was changed`,
    );
}

/** Refuses the restore, because the latest writes would be lost silently if the log is in a separate directory. */
function missingLogError({ path, database, warnings }: DataDirectory): WardenError {
  return refused(
    warnings.at(-1)!,
    `if etcd ran with --wal-dir, specify that directory with --from-wal-dir. Otherwise restore ${database === undefined ? 'the backup alone' : `the database alone (\`${command('etcd-warden', 'restore', database)}\`)`}, or what \`etcd-warden restore --latest --plan\` finds. Nothing was changed in ${path}`,
  );
}

function findProcessUsing(paths: readonly string[], signal: AbortSignal): Promise<UsingProcess | undefined> {
  return identifyProcessUsing(paths, AbortSignal.any([signal, AbortSignal.timeout(IN_USE_TIMEOUT_MS)]));
}
