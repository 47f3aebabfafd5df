/** Reads a member's data for a restore. An etcd on a scratch member applies what only the raft log has. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { openFile, withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { makeDrillDirectory, PID_FILE } from '../../data-dir/drill-directory.ts';
import { WardenError } from '../../errors.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import { plural } from '../../util/words.ts';
import { wait } from '../../util/waiting.ts';
import { databaseOf, readSnapshot } from '../../verify/read-snapshot.ts';
import { createDatabaseFile } from '../build/database/file.ts';
import { scanDatabaseFile } from '../build/database/measure.ts';
import { etcdExitError, startGuarded } from '../build/scratch-process.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import type { DatabaseRead, DatabaseSink, RestoreSource } from '../build/types.ts';
import type { EtcdBinary } from '../build/versions.ts';
import type { DataDirectory } from './inspect.ts';
import type { RaftLog } from './raft-log.ts';
import { CLIENT_SOCKET, makeScratchMember, PEER_SOCKET, readMemberBuckets, replaceBuckets, SCRATCH_CLUSTER } from './scratch-member.ts';

export interface DataDirReadOptions {
  readonly path: string;
  readonly directory: string;
  /** Scan the entire database even if etcd is running on it, or a backup replaces it. A restore does that anyway. */
  readonly scanFirst?: true | undefined;
}

/** Reads the member's database after etcd has applied the rest of the raft log to a copy. */
export async function readApplied(
  directory: DataDirectory & { readonly log: RaftLog },
  { etcd, options, base }: { readonly etcd: EtcdBinary; readonly options: DataDirReadOptions; readonly base: RestoreSource | undefined },
  sink: DatabaseSink,
  context: SourceContext,
): Promise<DatabaseRead> {
  const { databaseBytes } = directory;
  const scratch = await makeDrillDirectory(options.directory, (base === undefined ? 1 : 2) * databaseBytes, {
    what: 'the copy of the data directory',
  });
  try {
    const database = directory.database ?? (await writeBase(base!, join(scratch.path, 'base.db'), context.signal));
    const copy = await applyToCopy({ ...directory, database }, etcd, scratch.path, context);
    return await readFile(copy, options, sink, context);
  } catch (error) {
    throw scratch.explain(error);
  } finally {
    await scratch.remove();
  }
}

/** @returns the path of the copy, which is in `scratch` */
export async function applyToCopy(
  { database, databaseBytes, applied, log, path }: DataDirectory & { readonly log: RaftLog; readonly database: string },
  etcd: EtcdBinary,
  scratch: string,
  { signal, progress }: SourceContext,
): Promise<string> {
  const dataDir = await mkdtemp(join(scratch, 'data-'));
  const message = `etcd ${etcd.version} is applying the last ${plural(log.entries.length, 'raft log entry', `${log.entries.length} Raft log entries`)} from ${path}`;
  progress({ step: 'build', message });
  const point = { index: BigInt(applied.index), term: BigInt(applied.term) };
  const copy = await makeScratchMember({ dataDir, database, applied: point, log, minor: etcd.minor, signal });
  const until = log.last.index;
  const onProgress = (index: number): void => progress({ step: 'build', message: `${message}: ${index - applied.index} done` });
  await applyLog({ binary: etcd, directory: scratch, dataDir, database: copy, databaseBytes, until, onProgress, signal });
  await replaceBuckets(copy, await readMemberBuckets(database, signal), signal);
  return copy;
}

/** Checks every page and record of a database file. @throws WardenError the errors of the integrity scan */
export async function scanFile(path: string, { signal, progress, config }: SourceContext, name = path): Promise<void> {
  progress({ step: 'check', message: `checking the database in ${name}` });
  await withFile(path, async (file) => {
    const { length: databaseBytes } = await openBolt(file, signal);
    await scanDatabaseFile(databaseOf(file, { databaseBytes }), { scratchDirectory: scratchDirectory(config), encrypted: false, signal });
  });
}

export async function writeBase(base: RestoreSource, path: string, signal: AbortSignal): Promise<string> {
  const file = await createDatabaseFile(path, base.databaseBytes);
  try {
    let at = 0;
    const write = async (block: Buffer): Promise<void> => {
      await file.write(at, block);
      at += block.length;
    };
    const restart = async (): Promise<void> => {
      at = 0;
      await file.truncate(0);
    };
    await base.readInto({ write, restart }, signal);
    await file.finish();
    return path;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export async function readFile(
  file: string,
  { path: name, scanFirst }: Pick<DataDirReadOptions, 'path' | 'scanFirst'>,
  sink: DatabaseSink,
  context: SourceContext,
): Promise<DatabaseRead> {
  const { signal, progress, config } = context;
  const snapshot = await openSnapshotFile(file, { identities: undefined, signal, progress, scratchDirectory: scratchDirectory(config) });
  try {
    if (scanFirst === true) await scanFile(file, context, name);
    const { databaseBytes, databaseSha256 } = await readSnapshot(snapshot.file, name, (block) => sink.write(block), context);
    return { databaseBytes, databaseSha256: databaseSha256.toString('hex'), compared: false, store: undefined };
  } finally {
    await snapshot.close();
  }
}

export interface ApplyRequest {
  readonly binary: EtcdBinary;
  /** The directory that holds the data directory and the sockets. */
  readonly directory: string;
  readonly dataDir: string;
  readonly database: string;
  readonly databaseBytes: number;
  /** The index of the last entry that must be applied to the database. */
  readonly until: number;
  readonly onProgress: (index: number) => void;
  readonly signal: AbortSignal;
}

const POLL_INTERVAL_MS = 50;
/** etcd first reads the entire database, which may be on a slow disk. */
const STALL_TIMEOUT_MS = 10 * 60_000;
/** If the quota were exceeded, etcd would raise an alarm. */
const QUOTA_BYTES = 8 * 2 ** 30;

/**
 * @throws WardenError `verification-failed` if etcd fails to run on the data; `timeout`; `disk-full`, `failed` for
 *   problems with the host
 */
async function applyLog(request: ApplyRequest): Promise<void> {
  const { binary, directory, database, until, signal, onProgress } = request;
  const etcd = await startGuarded(binary.path, argumentsFor(request), join(directory, PID_FILE), { directory, isUrgent: true });
  try {
    let applied = 0;
    for (let since = performance.now(); applied < until;) {
      const now = await readAppliedIndex(database, signal);
      if (now !== undefined && now > applied) {
        [applied, since] = [now, performance.now()];
        onProgress(applied);
      }
      if (applied >= until) break;
      const code = etcd.code();
      if (code !== undefined) throw etcdExitError(etcd, code);
      if (performance.now() - since > STALL_TIMEOUT_MS)
        throw new WardenError('timeout', `etcd ${binary.version} has applied no raft log entry for ${STALL_TIMEOUT_MS / 60_000} minutes`);
      await wait(POLL_INTERVAL_MS, signal);
    }
  } finally {
    await etcd.stop();
  }
}

function argumentsFor({ binary, dataDir, databaseBytes }: ApplyRequest): string[] {
  const { name } = SCRATCH_CLUSTER.members[0]!;
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${CLIENT_SOCKET}`,
    `--advertise-client-urls=${CLIENT_SOCKET}`,
    `--listen-peer-urls=${PEER_SOCKET}`,
    `--initial-advertise-peer-urls=${PEER_SOCKET}`,
    `--initial-cluster=${name}=${PEER_SOCKET}`,
    '--snapshot-count=1',
    '--logger=zap',
    '--log-outputs=stderr',
    '--log-level=error',
    `--quota-backend-bytes=${Math.max(QUOTA_BYTES, 2 * databaseBytes)}`,
    // The flag exists since 3.5. The directory is removed afterwards.
    ...(binary.minor === '3.4' ? [] : ['--unsafe-no-fsync']),
  ];
}

/** @returns undefined if etcd wrote to the file during the read, so that the pages were inconsistent */
async function readAppliedIndex(path: string, signal: AbortSignal): Promise<number | undefined> {
  const file = await openFile(path);
  try {
    const meta = await (await openBolt(file, signal)).bucket('meta', signal);
    const value = await meta?.get(Buffer.from('consistent_index'), signal);
    return value?.length === 8 ? Number(value.readBigUInt64BE()) : undefined;
  } catch {
    signal.throwIfAborted();
    return undefined;
  } finally {
    await file.close();
  }
}
