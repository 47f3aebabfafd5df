/** Stops and starts the etcd of another pod, from a helper pod that has its volume. */
import { mkdir, readdir, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { canRename, type DataPaths, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { exists, moveFile } from '../../data-dir/files.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import { databaseOf, HOLD_TARGET, isHoldLink } from '../../data-dir/paths.ts';
import { Renames } from '../../data-dir/renames.ts';
import { writeAtomically } from '../../disk/small-file.ts';
import { syncDirectory } from '../../disk/directories.ts';
import { WardenError } from '../../errors.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { givenSettings } from '../../platform/settings.ts';
import { writeNew } from '../../restore/build/directory/durable.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../../restore/build/directory/raft-files.ts';
import { command } from '../../util/quote.ts';
import type { Channel, HelpedMember } from './protocol.ts';

// Controls the etcd of another pod through the volume that both pods mount, so that no chart has to change. etcd panics
// while its database is a dangling link. With a WAL, it takes its IDs from there and ignores its `initial-*` settings.
//
// Bitnami's scripts empty the data directory and add a voter if `member/snap` is missing, or if etcd logs a fatal error.
// A held volume shows them neither.

export async function isVolumeHeld(paths: DataPaths): Promise<boolean> {
  return (await isHoldLink(databaseOf(paths))) || isHeldByMemberLink(paths);
}

/** An older hold has `member` itself as the link. */
function isHeldByMemberLink({ dataDir }: DataPaths): Promise<boolean> {
  return isHoldLink(join(dataDir, 'member'));
}

/**
 * Moves the data aside. An etcd that has it open keeps running, but no other can start.
 * @returns where the other files of the data directory are now
 */
export async function holdVolume(paths: DataPaths, now: Date): Promise<string> {
  const { dataDir } = paths;
  const member = join(dataDir, 'member');
  let movedTo: string | undefined;
  // An etcd that starts between these calls creates the directory again.
  while (!(await isVolumeHeld(paths))) {
    const hasFiles = (await readdir(dataDir).catch(() => [])).length > 0;
    // Bitnami's scripts keep the old member ID in the data directory, and delete all of it if that member was removed.
    const old = hasFiles && (await canRename(dataDir)) ? dataDir : member;
    if (await exists(old)) {
      const aside = await new Renames('the old data was being moved away').setAside(old, `${old}.replaced-${stampOf(now)}`);
      if (old === dataDir) movedTo ??= aside;
    }
    await placeLink(paths).catch((error: unknown) => {
      if (!['EEXIST', 'ENOTEMPTY'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    });
  }
  for (const directory of [dataDir, dirname(dataDir)]) await syncDirectory(directory);
  return movedTo ?? dataDir;
}

async function placeLink(paths: DataPaths): Promise<void> {
  const member = join(paths.dataDir, 'member');
  const staged = `${member}.new`;
  await rm(staged, { recursive: true, force: true });
  await mkdir(join(staged, 'snap'), { recursive: true, mode: 0o700 });
  await symlink(HOLD_TARGET, join(staged, 'snap/db'));
  for (const directory of [join(staged, 'snap'), staged]) await syncDirectory(directory);
  if (await isHeldByMemberLink(paths)) await rm(member);
  await rename(staged, member);
}

/** @param writeWal writes the WAL with which etcd starts next into a directory */
export async function releaseVolume(paths: DataPaths, writeWal?: (directory: string) => Promise<void>): Promise<void> {
  if (!(await isVolumeHeld(paths))) return;
  const member = join(paths.dataDir, 'member');
  // No etcd has ever run on this directory.
  if (writeWal === undefined) return rm(member, { recursive: true });
  if (await isHeldByMemberLink(paths)) await placeLink(paths);
  await mkdir(walDirectoryOf(paths), { recursive: true, mode: 0o700 });
  await writeWal(walDirectoryOf(paths));
  for (const directory of [member, paths.dataDir]) await syncDirectory(directory);
  await rm(databaseOf(paths));
  await syncDirectory(join(member, 'snap'));
}

/** A pod of an older Bitnami chart that finds this file deletes its data. The file says that its member was removed. */
export async function setRemovalLogAside({ dataDir }: DataPaths): Promise<void> {
  const path = join(dirname(dataDir), 'member_removal.log');
  if (await exists(path)) await moveFile(path, `${path}.before-restore`);
}

// Lets a member replacement stop and start the etcd of a pod, from a helper pod that has its volume.

/** Ends the work on the volume. The pod may start on another node, where it cannot mount a volume that the helper has. */
export class VolumeReady extends Error {}

/** @param access reaches the other members */
export function volumeService(member: HelpedMember, access: ClusterAccess, { restartPod }: Channel, now: () => Date): EtcdService {
  const { name, peerUrls, quota } = member;
  // The WAL takes the place of the settings for a join, so a change of them is only noted.
  const settings = new Map(quota === undefined ? [] : [['quota-backend-bytes', quota]]);
  const restart = command('kubectl', 'delete', 'pod', name);
  return {
    name: `the pod ${name}`,
    commands: { stop: restart, start: restart, log: command('kubectl', 'logs', name) },
    findObstacle: () => Promise.resolve(undefined),
    isStarted: async () => !(await isVolumeHeld(member)),
    readLaunch() {
      const flags = [...settings].map(([flag, value]) => `--${flag}=${value}`);
      return Promise.resolve({ ...unknownLaunch('it is in another pod'), settings: givenSettings(flags, []) });
    },
    planEdits(changes) {
      for (const { flag, value } of changes) if (value !== undefined) settings.set(flag, value);
      return Promise.resolve([]);
    },
    async stop() {
      await holdVolume(member, now());
      await restartPod();
    },
    async start(signal) {
      if (!(await isVolumeHeld(member))) throw new VolumeReady();
      const { clusterId, members } = await probeCluster(access, { signal });
      const added = members.find((each) => !each.started && each.peerUrls.some((url) => peerUrls.includes(url)));
      // A member that has voted once must never start again without its log.
      if (added === undefined) throw new WardenError('surprise', `the cluster has no new member with the peer URL ${peerUrls[0]}`);
      const wal = encodeWal(added, { clusterId, members: [] }, '3.6');
      await releaseVolume(member, (directory) =>
        writeAtomically(join(directory, WAL_FILE_NAME), (path) => writeNew(path, wal, WAL_FILE_BYTES)),
      );
      throw new VolumeReady();
    },
    // The kubelet restarts etcd, and only the command outside sees its log.
    findExit: () => Promise.resolve(undefined),
    readLog: () => Promise.resolve([]),
  };
}
