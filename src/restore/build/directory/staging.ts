/** The hidden directories in which one member is built. Each is on the same file system as its final directory. */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../../../archive/disk-errors.ts';
import { removeTree } from '../../../store/local/directories.ts';
import { crashPoint } from '../../../util/runtime/crash-points.ts';
import { temporaryName } from '../../../store/temporary-files.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { syncTree, writeNew } from './durable.ts';
import { stagingName, type TargetLocation } from './location.ts';
import { encodeSnap, snapFileName } from './snap.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from './wal.ts';
import { listenAsWriter } from './writer-socket.ts';

export interface Staging {
  readonly location: TargetLocation;
  /** The `temporaryName()` that identifies this process. */
  readonly writer: string;
  /** The staging directory, next to the data directory or inside it. */
  readonly directory: string;
  readonly closeWriterSocket: () => Promise<void>;
  readonly data: string;
  readonly database: string;
  /** Undefined if the WAL is in the data directory. */
  readonly wal: { readonly directory: string; readonly file: string } | undefined;
}

/** Without the suffix `.wal`, etcd does not find the file. */
const STAGED_WAL = 'wal-to-be';

export async function openStaging(location: TargetLocation): Promise<Staging> {
  const writer = temporaryName();
  const directory = join(location.data.buildDirectory, stagingName(location.data.path, writer));
  const walDirectory = location.wal === undefined ? undefined : join(location.wal.buildDirectory, stagingName(location.wal.path, writer));
  const data = join(directory, 'data');
  try {
    await mkdir(directory, { mode: 0o700 });
    if (walDirectory !== undefined) await mkdir(walDirectory, { mode: 0o700 });
    await mkdir(join(data, 'member', 'snap'), { recursive: true, mode: 0o700 });
  } catch (error) {
    await removeTree(directory);
    throw await diskError(error, 'create', directory, 0);
  }
  const closeWriterSocket = await listenAsWriter(directory);
  crashPoint('restore-staged');
  return {
    location,
    writer,
    directory,
    closeWriterSocket,
    data,
    database: join(data, 'member', 'snap', 'db'),
    wal: walDirectory === undefined ? undefined : { directory: walDirectory, file: join(walDirectory, STAGED_WAL) },
  };
}

export async function removeStaging({ directory, data, wal, closeWriterSocket }: Staging): Promise<void> {
  try {
    // The socket outlives the data, in case this process is killed meanwhile.
    await removeTree(data);
    if (wal !== undefined) await removeTree(wal.directory);
  } finally {
    await closeWriterSocket();
  }
  await removeTree(directory);
}

export async function writeLogs({ location, data, wal }: Staging, cluster: NewCluster, minor: EtcdMinor): Promise<void> {
  const member = cluster.members.find(({ name }) => name === location.target.member)!; // build.ts has checked the names
  const walFile = wal?.file ?? join(data, location.walInside, WAL_FILE_NAME);
  await mkdir(dirname(walFile), { recursive: true, mode: 0o700 });
  await writeNew(walFile, encodeWal(member, cluster, minor), WAL_FILE_BYTES);
  await writeNew(join(data, 'member', 'snap', snapFileName(cluster)), encodeSnap(cluster, minor));
}

export async function syncStaging({ directory, wal }: Staging): Promise<void> {
  await syncTree(directory);
  if (wal !== undefined) await syncTree(wal.directory);
}
