/** Reads the member lists in the data directories of this host. */
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { type DataPaths, readWalIdentity } from '../../data-dir/data-dir.ts';
import { isMemberDirectory } from '../../data-dir/member-directory.ts';
import { listSetAside } from '../../data-dir/set-aside.ts';
import { hex } from '../../etcd/ids.ts';
import { readStoredMembers } from '../../mvcc/members.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import type { MemberList } from './types.ts';

const DISK_TIMEOUT = { timeoutMs: 5_000 };

/** Skips data that is missing or damaged. */
export async function readMemberLists(directories: readonly DataPaths[], signal: AbortSignal): Promise<MemberList[]> {
  const lists = await Promise.all(
    directories.map((paths) => withDiskTimeout(paths.dataDir, () => readMemberList(paths, signal), DISK_TIMEOUT).catch(() => undefined)),
  );
  signal.throwIfAborted();
  return lists.filter((list) => list !== undefined);
}

/** Reads the data that earlier restores and recoveries have moved aside. */
export async function readFormerMemberLists(dataDir: string, signal: AbortSignal): Promise<MemberList[]> {
  const paths = await withDiskTimeout(dataDir, () => listSetAside(dataDir), DISK_TIMEOUT).catch(() => []);
  const directories = paths.map((path) => ({ dataDir: path, walDir: undefined }));
  return readMemberLists(directories, signal);
}

async function readMemberList(paths: DataPaths, signal: AbortSignal): Promise<MemberList> {
  // In a mount point, only `member` is moved aside.
  const memberDir = (await isMemberDirectory(paths.dataDir)) ? paths.dataDir : join(paths.dataDir, 'member');
  const { members } = await withFile(join(memberDir, 'snap', 'db'), async (file) =>
    readStoredMembers(await openBolt(file, signal), signal),
  );
  const identity = await readWalIdentity(paths).catch(() => undefined);
  return {
    clusterId: identity?.kind === 'known' ? hex(identity.clusterId) : undefined,
    // A member without a name has never started.
    members: members.filter(({ name }) => name !== ''),
  };
}
