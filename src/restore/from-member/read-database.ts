/** Reads a member's data for a restore. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import { plural } from '../../util/plural.ts';
import { databaseOf, readSnapshot } from '../../verify/read-snapshot.ts';
import { createDatabaseFile } from '../build/database/file.ts';
import { scanDatabaseFile } from '../build/database/measure.ts';
import { makeDrillDirectory } from '../../data-dir/drill-directory.ts';
import type { EtcdBinary } from '../build/etcd-binaries.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import type { DatabaseRead, DatabaseSink, RestoreSource } from '../build/types.ts';
import { applyLog } from './apply-log.ts';
import type { DataDirectory } from './inspect.ts';
import type { RaftLog } from './raft-log.ts';
import { makeScratchMember, readMemberBuckets, replaceBuckets } from './scratch-member.ts';

export interface DataDirReadOptions {
  /** The data directory. */
  readonly path: string;
  /** The directory in which the database copy is created. */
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
