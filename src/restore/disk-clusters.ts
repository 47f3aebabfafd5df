/** Reads what the data directories of this host say about their clusters. */
import { join, resolve } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { type DataPaths, readWalIdentity, walDirectoryOf } from '../data-dir/data-dir.ts';
import { findMemberDirectory } from '../data-dir/moved-away.ts';
import { locateAllSetAside } from '../data-dir/set-aside.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { hex } from '../etcd/ids.ts';
import { readHead } from '../mvcc/head.ts';
import { readStoredMembers } from '../mvcc/members.ts';
import { isWalAsRestored } from '../platform/attempts/read.ts';
import { findDiskLocations } from './candidates/collect.ts';
import type { LocationOptions } from './locate.ts';
import type { MemberList } from './membership.ts';

const DISK_TIMEOUT = { timeoutMs: 5_000 };

/** Data that is in a directory, or was moved aside. Without a readable database, it has no members and no revision. */
export interface DataVersion extends MemberList, DataPaths {
  readonly members: readonly (MemberList['members'][number] & { readonly id: bigint })[];
  readonly memberId: bigint | undefined;
  readonly revision: bigint | undefined;
  /** False for the build of a restore on which etcd has written nothing. */
  readonly hasRun: boolean;
  readonly isSetAside: boolean;
  /** The directory has data, and etcd has not run on any newer version. */
  readonly isRecent: boolean;
}

/** Expands `{member}` in --data-dir to the directories that exist. */
export async function findNamedDirectories({ dataDir, walDir, directory }: LocationOptions): Promise<DataPaths[]> {
  return dataDir === undefined ? [] : findDiskLocations(resolve(directory, dataDir), walDir);
}

/** Returns the data of each directory, followed by what was moved aside, newest first. Skips what cannot be read at all. */
export async function readDataVersions(directories: readonly DataPaths[], signal: AbortSignal): Promise<DataVersion[]> {
  const versions = await Promise.all(
    directories.map((paths) => withDiskTimeout(paths.dataDir, () => readVersionsOf(paths, signal), DISK_TIMEOUT).catch(() => [])),
  );
  signal.throwIfAborted();
  return versions.flat();
}

async function readVersionsOf({ dataDir, walDir }: DataPaths, signal: AbortSignal): Promise<DataVersion[]> {
  const current = { dataDir, walDir };
  const setAside = await locateAllSetAside(current).catch(() => []);
  const versions: DataVersion[] = [];
  let isRecent = true;
  for (const paths of [current, ...setAside.toReversed()]) {
    const data = await readData(paths, signal);
    if (data !== undefined) versions.push({ ...paths, ...data, isSetAside: paths !== current, isRecent });
    isRecent &&= data?.hasRun === false;
  }
  return versions;
}

async function readData(paths: DataPaths, signal: AbortSignal) {
  const wal = await readWalIdentity(paths).catch(() => undefined);
  const identity = wal?.kind === 'known' ? wal : undefined;
  const database = await withFile(join(findMemberDirectory(paths.dataDir), 'snap', 'db'), async (file) => {
    const db = await openBolt(file, signal);
    const head = await readHead(db, signal).catch(() => undefined);
    return { ...(await readStoredMembers(db, signal)), revision: head?.revision };
  }).catch(() => undefined);
  if (identity === undefined && database === undefined) return undefined;

  // A member without a name has never started. A restored member has no client URLs until it starts.
  const members = database?.members.filter(({ name }) => name !== '') ?? [];
  const hasPublished = members.some(({ clientUrls }) => clientUrls.length > 0);
  return {
    clusterId: identity && hex(identity.clusterId),
    memberId: identity?.memberId,
    own: members.find(({ id }) => id === identity?.memberId),
    members,
    revision: database?.revision,
    hasRun: identity === undefined ? hasPublished : !(await isWalAsRestored(walDirectoryOf(paths))),
  };
}
