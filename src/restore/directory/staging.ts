/** The hidden directories in which one member is built. Each is on the same file system as its final directory. */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { crashPoint } from '../../crash-points.ts';
import { temporaryName } from '../../store/temporary.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { syncTree, writeNew } from './durable.ts';
import { removeTree } from './leftovers.ts';
import { stagingName, type Place } from './place.ts';
import { encodeSnap, snapFileName } from './snap.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from './wal.ts';

export interface Staging {
  readonly place: Place;
  /** The `temporaryName()` that identifies this process. */
  readonly writer: string;
  /** The staging directory, next to the data directory or inside it. */
  readonly folder: string;
  readonly data: string;
  readonly database: string;
  /** Undefined if the WAL is in the data directory. */
  readonly wal: { readonly folder: string; readonly file: string } | undefined;
}

/** Without the suffix `.wal`, etcd does not find the file. */
const STAGED_WAL = 'wal-to-be';

export async function openStaging(place: Place): Promise<Staging> {
  const writer = temporaryName();
  const folder = join(place.data.buildFolder, stagingName(place.data.path, writer));
  const walFolder = place.wal === undefined ? undefined : join(place.wal.buildFolder, stagingName(place.wal.path, writer));
  const data = join(folder, 'data');
  try {
    await mkdir(folder, { mode: 0o700 });
    if (walFolder !== undefined) await mkdir(walFolder, { mode: 0o700 });
    await mkdir(join(data, 'member', 'snap'), { recursive: true, mode: 0o700 });
  } catch (error) {
    await removeTree(folder);
    throw await diskError(error, 'create', folder, 0);
  }
  crashPoint('restore-staged');
  return {
    place,
    writer,
    folder,
    data,
    database: join(data, 'member', 'snap', 'db'),
    wal: walFolder === undefined ? undefined : { folder: walFolder, file: join(walFolder, STAGED_WAL) },
  };
}

export async function removeStaging({ folder, wal }: Staging): Promise<void> {
  await removeTree(folder);
  if (wal !== undefined) await removeTree(wal.folder);
}

export async function writeLogs({ place, data, wal }: Staging, cluster: NewCluster, minor: EtcdMinor): Promise<void> {
  const member = cluster.members.find(({ name }) => name === place.target.member)!; // build.ts has checked the names
  const walFile = wal?.file ?? join(data, place.walInside, WAL_FILE_NAME);
  await mkdir(dirname(walFile), { recursive: true, mode: 0o700 });
  await writeNew(walFile, encodeWal(member, cluster, minor), WAL_FILE_BYTES);
  await writeNew(join(data, 'member', 'snap', snapFileName(cluster)), encodeSnap(cluster, minor));
}

export async function syncStaging({ folder, wal }: Staging): Promise<void> {
  await syncTree(folder);
  if (wal !== undefined) await syncTree(wal.folder);
}
