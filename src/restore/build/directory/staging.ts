/** The hidden directories in which one member is built. Each is on the same file system as its final directory. */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../../../archive/disk-errors.ts';
import { createPrivateDirectory, type PrivateDirectory } from '../../../data-dir/private-directory.ts';
import { removeTree } from '../../../disk/directories.ts';
import { crashPoint } from '../../../util/runtime/crash-points.ts';
import { temporaryName } from '../../../disk/temporary-files.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { syncTree, writeNew } from './durable.ts';
import { type Directory, stagingName, type TargetLocation } from './location.ts';
import { encodeSnap, snapFileName } from './snap.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from './wal.ts';
import { listenAsWriter } from './writer-socket.ts';

export interface Staging {
  readonly location: TargetLocation;
  /** The `temporaryName()` that identifies this process. */
  readonly writer: string;
  /** The staging directory, next to the data directory or inside it. */
  readonly directory: string;
  readonly data: string;
  readonly database: string;
  /** Undefined if the WAL is in the data directory. */
  readonly wal: { readonly directory: string; readonly file: string } | undefined;
  /** These paths may lead through open descriptors. This puts the real ones into the text of an error. */
  explain(error: unknown): unknown;
  remove(): Promise<void>;
}

/** Without the suffix `.wal`, etcd does not find the file. */
const STAGED_WAL = 'wal-to-be';

export async function openStaging(location: TargetLocation): Promise<Staging> {
  const writer = temporaryName();
  const own = await createStaging(location.data, writer);
  const data = join(own.path, 'data');
  let wal: PrivateDirectory | undefined;
  try {
    wal = location.wal && (await createStaging(location.wal, writer));
    await mkdir(join(data, 'member', 'snap'), { recursive: true, mode: 0o700 });
  } catch (error) {
    const failure = own.explain(await diskError(error, 'create', data, 0));
    await wal?.remove();
    await own.remove();
    throw failure;
  }
  const closeWriterSocket = await listenAsWriter(own.path);
  crashPoint('restore-staged');
  return {
    location,
    writer,
    directory: own.path,
    data,
    database: join(data, 'member', 'snap', 'db'),
    wal: wal && { directory: wal.path, file: join(wal.path, STAGED_WAL) },
    explain: (error) => own.explain(wal?.explain(error) ?? error),
    async remove() {
      try {
        // The socket outlives the data, in case this process is killed meanwhile.
        await wal?.remove();
        await removeTree(data);
      } finally {
        await closeWriterSocket();
        await own.remove();
      }
    },
  };
}

async function createStaging({ buildDirectory, path }: Directory, writer: string): Promise<PrivateDirectory> {
  const directory = join(buildDirectory, stagingName(path, writer));
  try {
    return await createPrivateDirectory(directory);
  } catch (error) {
    throw await diskError(error, 'create', directory, 0);
  }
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
