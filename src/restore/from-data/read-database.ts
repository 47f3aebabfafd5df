/** Reads a member's data for a restore. */
import { join } from 'node:path';
import { openBolt } from '../../boltdb/bolt.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { openSnapshotFile } from '../../inspect/snapshot-file.ts';
import { readSnapshot } from '../../verify/read-snapshot.ts';
import { createDatabaseFile } from '../database/file.ts';
import { scanDatabaseFile } from '../database/measure.ts';
import { makeDrillDirectory } from '../drill/scratch-directory.ts';
import type { EtcdBinary } from '../etcd-binaries.ts';
import type { SourceContext } from '../snapshot-source.ts';
import type { DatabaseRead, DatabaseSink, RestoreSource } from '../types.ts';
import { applyLog } from './apply-log.ts';
import type { DataDirectory } from './inspect.ts';
import type { RaftLog } from './raft-log.ts';
import { makeScratchMember, readMemberBuckets, restoreMemberBuckets } from './scratch-member.ts';

export interface DataDirReadOptions {
  /** The data directory. */
  readonly path: string;
  /** The directory in which the database copy is created. */
  readonly directory: string;
  /** Scan the entire database first. A restore does that anyway, but other commands do not. */
  readonly scanFirst?: true | undefined;
}

/** Reads the member's database after etcd has applied the rest of the raft log to a copy. */
export async function readApplied(
  directory: DataDirectory & { readonly log: RaftLog },
  { etcd, options, base }: { readonly etcd: EtcdBinary; readonly options: DataDirReadOptions; readonly base: RestoreSource | undefined },
  sink: DatabaseSink,
  context: SourceContext,
): Promise<DatabaseRead> {
  const { databaseBytes, applied, log, path } = directory;
  const { signal, progress } = context;
  const scratch = await makeDrillDirectory(options.directory, (base === undefined ? 1 : 2) * databaseBytes, {
    what: 'the copy of the data directory',
  });
  try {
    const dataDir = join(scratch.path, 'data');
    const database = directory.database ?? (await writeBase(base!, join(scratch.path, 'base.db'), signal));
    const message = `etcd ${etcd.version} is applying the last ${log.entries.length === 1 ? 'raft log entry' : `${log.entries.length} Raft log entries`} from ${path}`;
    progress({ step: 'build', message });
    const point = { index: BigInt(applied.index), term: BigInt(applied.term) };
    const copy = await makeScratchMember({ dataDir, database, applied: point, log, minor: etcd.minor, signal });
    const until = log.last.index;
    const onProgress = (index: number): void => progress({ step: 'build', message: `${message}: ${index - applied.index} done` });
    await applyLog({ binary: etcd, directory: scratch.path, dataDir, database: copy, databaseBytes, until, onProgress, signal });
    await restoreMemberBuckets(copy, await readMemberBuckets(database, signal), signal);
    return await readFile(copy, options, sink, context);
  } finally {
    await scratch.remove();
  }
}

async function writeBase(base: RestoreSource, path: string, signal: AbortSignal): Promise<string> {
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
    if (scanFirst === true) {
      progress({ step: 'check', message: `checking the database in ${name}` });
      const { length: size } = await openBolt(snapshot.file, signal);
      const access = { size, read: (offset: number, length: number) => snapshot.file.read(offset, length, signal) };
      await scanDatabaseFile(access, { scratchDirectory: scratchDirectory(config), encrypted: false, signal });
    }
    const { databaseBytes, databaseSha256 } = await readSnapshot(snapshot.file, name, (block) => sink.write(block), context);
    return { databaseBytes, databaseSha256: databaseSha256.toString('hex'), compared: false, store: undefined };
  } finally {
    await snapshot.close();
  }
}
