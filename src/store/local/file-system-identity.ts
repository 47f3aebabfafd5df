/**
 * Recognizes the file system of a directory after the directory was emptied or recreated. Mount paths and device numbers
 * are no proof: another disk can get both, and a container sees the same path whatever the host has mounted.
 */
import type { BigIntStats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { withIoSlot } from '../../disk/small-file.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { runBinary } from '../../util/run-binary.ts';
import { TEMPORARY_DIRECTORY } from '../keys.ts';
import type { DirectoryIdentity } from '../types.ts';

export interface DiskIdentity {
  /** The path of the directory inside its file system. It tells a bind mount from the directory that the mount hides. */
  readonly location: string;
  /** Each mark alone identifies the file system. There are none if the file system offers no proof. */
  readonly marks: readonly string[];
}

/** @param known is returned if it is still complete, which saves a child process */
export type IdentityReader = (directory: string, known?: DiskIdentity) => Promise<DiskIdentity | undefined>;

/** On these, one device is one file system. A share or a FUSE pool can show several disks under one device. */
export const LOCAL_TYPES: ReadonlySet<string> = new Set(['ext2', 'ext3', 'ext4', 'xfs', 'btrfs', 'zfs', 'f2fs', 'tmpfs', 'overlay']);
/** These derive the `f_fsid` of statfs(2) from their UUID. XFS derives it from the device number. */
const UUID_TYPES: ReadonlySet<string> = new Set(['ext2', 'ext3', 'ext4', 'btrfs']);
/** Node's statfs lacks `f_fsid`. The container image has only busybox. */
const STAT_COMMANDS = [['stat'], ['/bin/busybox', 'stat']] as const;
const ID_MARK = 'fsid ';
const STAT_TIMEOUT_MS = 5_000;
const NANOSECONDS_PER_SECOND = 1_000_000_000n;

export function isSameDisk(recorded: DiskIdentity | undefined, current: DiskIdentity | undefined): boolean {
  if (recorded === undefined || current === undefined) return false;
  return recorded.location === current.location && current.marks.some((mark) => recorded.marks.includes(mark));
}

/**
 * The reader never rejects, and returns undefined if the directory or the mount table cannot be read.
 * @param stateDir identifies the file system too if it lies on it. A container cannot see the parents of its volumes.
 */
export function createIdentityReader(stateDir: string): IdentityReader {
  return async (directory, known) => {
    const mount = mountOf(directory, await readMounts());
    const own = await statIfPossible(directory);
    if (mount === undefined || own === undefined) return undefined;
    const location = join(mount.source, relative(mount.path, directory));

    const witnesses = [own, await statIfPossible(join(directory, TEMPORARY_DIRECTORY))];
    if (LOCAL_TYPES.has(mount.type)) {
      for (const parent of parentsOf(directory, mount.path)) witnesses.push(await statIfPossible(parent));
      witnesses.push(await withIoSlot(stateDir, () => statIfPossible(stateDir)).catch(() => undefined));
    }
    const births = witnesses.flatMap((witness) => (witness?.dev === own.dev ? (birthMarkOf(witness) ?? []) : []));

    const isUnchanged = known?.location === location && births.length > 0 && births.every((mark) => known.marks.includes(mark));
    const hasId = UUID_TYPES.has(mount.type);
    // The ID is missing if no child process could start, as during a write to a share.
    const lacksId = hasId && known?.marks.some((mark) => mark.startsWith(ID_MARK)) !== true;
    if (isUnchanged && !lacksId) return known;
    const id = hasId ? await readFileSystemId(directory) : undefined;
    return { location, marks: id === undefined ? births : [...births, `${ID_MARK}${id}`] };
  };
}

/**
 * A file system without birth times reports 0. The top directory of ext4 and btrfs has whole seconds, so disks that
 * were formatted together would look alike.
 */
export function birthMarkOf({ ino, birthtimeNs }: Pick<BigIntStats, 'ino' | 'birthtimeNs'>): string | undefined {
  return birthtimeNs % NANOSECONDS_PER_SECOND === 0n ? undefined : `inode ${ino} born ${birthtimeNs}`;
}

export async function identifyDirectory(path: string): Promise<DirectoryIdentity | undefined> {
  const stats = await statIfPossible(path);
  if (stats === undefined) return undefined;
  const hasBirthTime = birthMarkOf(stats) !== undefined;
  return { inode: String(stats.ino), ...(hasBirthTime && { born: String(stats.birthtimeNs) }) };
}

/** Includes the mount point. */
function parentsOf(directory: string, mountPoint: string): string[] {
  if (directory === mountPoint) return [];
  const parent = dirname(directory);
  return [parent, ...parentsOf(parent, mountPoint)];
}

function statIfPossible(path: string): Promise<BigIntStats | undefined> {
  return stat(path, { bigint: true }).catch(() => undefined);
}

async function readFileSystemId(directory: string): Promise<string | undefined> {
  for (const [binary, ...args] of STAT_COMMANDS) {
    const { stdout } = await runBinary(binary, [...args, '-f', '-c', '%i', directory], { timeoutMs: STAT_TIMEOUT_MS });
    const id = /^[1-9a-f][0-9a-f]*$/.exec(stdout.trim())?.[0];
    if (id !== undefined) return id;
  }
  return undefined;
}
