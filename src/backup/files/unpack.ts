/**
 * Writes stored files into a directory, with their owner, mode and modification time. The whole archive is validated
 * before the first file is written: it must not escape the directory or overwrite anything.
 */
import { constants } from 'node:fs';
import { chmod, lchown, lstat, lutimes, mkdir, open, readlink, realpath, rename, symlink, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import type { TarEntry } from '../../archive/tar.ts';
import { refused, type WardenError } from '../../errors.ts';
import { succeeds } from '../../util/waiting.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { shortList } from '../../util/words.ts';
import { READ_LIMITS } from './read.ts';
import { refuseSpecialFile } from '../../disk/special-file.ts';

export interface UnpackOptions {
  /** Replace existing files. */
  readonly force: boolean;
  /** Keep the setuid and setgid bits, which let other users run a file with the privileges of its owner. */
  readonly keepSetuid: boolean;
  readonly signal: AbortSignal;
}

export interface UnpackResult {
  readonly files: number;
  /** The number of directories. The name `folders` is part of the JSON output. */
  readonly folders: number;
  readonly links: number;
  readonly bytes: number;
  /** The number of entries whose stored owner could not be restored, because only root can change a file's owner. */
  readonly notOwned: number;
  /** Entries that were stored with setuid or setgid, and have neither now. */
  readonly withoutSetuid: readonly string[];
}

const MAX_LISTED_FILES = 5;

/**
 * @param entries reads the archive; called twice
 * @throws WardenError `refused` when a name escapes the directory, or when a file exists and
 *   `force` is false
 */
export async function unpackFiles(
  entries: () => AsyncIterable<TarEntry>,
  directory: string,
  { force, keepSetuid, signal }: UnpackOptions,
): Promise<UnpackResult> {
  const root = await guard('create', directory, async () => {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    return realpath(directory);
  });
  await checkAll(entries(), root, force);
  const done = { files: 0, folders: 0, links: 0, bytes: 0, notOwned: 0, withoutSetuid: [] as string[] };
  const setOwner = async (path: string, entry: TarEntry): Promise<void> => {
    if (!(await restoreOwner(path, entry))) done.notOwned += 1;
  };
  const complete = async (path: string, entry: TarEntry): Promise<void> => {
    if (!(await restoreAttributes(path, entry, setOwner, keepSetuid))) done.withoutSetuid.push(entry.name);
  };
  const directories: (() => Promise<void>)[] = [];
  const links: (() => Promise<void>)[] = [];
  for await (const entry of entries()) {
    signal.throwIfAborted();
    const path = join(root, entry.name);
    await guard('write', path, async () => {
      await mkdir(dirname(path), { recursive: true, mode: 0o755 });
      if (entry.type === 'file') {
        await writeFile(path, entry, force, complete);
        done.files += 1;
        done.bytes += entry.content.length;
      } else if (entry.type === 'folder') {
        done.folders += 1;
        // An existing directory keeps its owner and mode.
        if ((await mkdir(path, { recursive: true, mode: 0o700 })) === undefined) return;
        // Set its attributes last: writing its files changes its time, and its mode may forbid writing them.
        directories.unshift(() => complete(path, entry));
      } else {
        done.links += 1;
        // Create symlinks last, so that no entry can be written through one.
        links.push(async () => {
          if (force) await unlink(path).catch(ignoreErrno('ENOENT', 'ENOTDIR'));
          await symlink(entry.target ?? '', path);
          await setOwner(path, entry);
          await lutimes(path, secondsOf(entry), secondsOf(entry));
        });
      }
    });
  }
  // Creating a symlink changes the modification time of its directory.
  for (const step of [...links, ...directories]) await guard('write to', root, step);
  return done;
}

/** @throws WardenError `refused` */
async function checkAll(entries: AsyncIterable<TarEntry>, root: string, force: boolean): Promise<void> {
  const kinds = new Map<string, TarEntry['type']>();
  const present: string[] = [];
  let bytes = 0;
  for await (const { name, type, content, target } of entries) {
    bytes += content.length;
    // A small compressed archive can expand enough to fill the disk.
    if (bytes > READ_LIMITS.bytes || kinds.size > 2 * READ_LIMITS.entries)
      throw refusal('the archive is larger than any that etcd-warden stores');
    const parts = name.split('/');
    if (name.includes('\0') || parts.some((part) => part === '' || part === '.' || part === '..'))
      throw refusal(`the archive contains the name ${JSON.stringify(name)}, which can escape the target directory`);
    const earlierType = kinds.get(name);
    if (earlierType !== undefined && (earlierType !== 'folder' || type !== 'folder'))
      throw refusal(`the archive contains ${JSON.stringify(name)} twice`);
    kinds.set(name, type);
    for (let depth = 1; depth < parts.length; depth++) {
      const parent = parts.slice(0, depth).join('/');
      const kind = kinds.get(parent) ?? (await readEntryType(join(root, parent)));
      if (kind !== undefined && kind !== 'folder')
        throw refusal(`${join(root, parent)} is not a directory, but the backup has files below it`, 'specify an empty directory');
      kinds.set(parent, 'folder');
    }
    const found = await readEntryType(join(root, name));
    if (found === undefined || (found === 'folder' && type === 'folder')) continue;
    if (found === 'folder' || type === 'folder')
      throw refusal(
        `${join(root, name)} is ${found === 'folder' ? 'a' : 'not a'} directory, unlike in the backup`,
        'specify an empty directory',
      );
    // An earlier export may have created this link, such as that of a masked unit to /dev/null.
    const isSameLink = found === 'link' && (await readlink(join(root, name))) === target;
    if (!isSameLink) await refuseSpecialFile(join(root, name), 'nothing was written; specify an empty directory');
    present.push(join(root, name));
  }
  if (force || present.length === 0) return;
  throw refusal(
    `these files exist: ${shortList(present, MAX_LISTED_FILES)}`,
    'nothing was written; specify an empty directory, or overwrite the files with --force',
  );
}

/** With `force`, the old file stays until the new one is complete. */
async function writeFile(path: string, entry: TarEntry, force: boolean, complete: ApplyAttributes): Promise<void> {
  const part = force ? `${path}.part` : path;
  if (force) await unlink(part).catch(ignoreErrno('ENOENT', 'ENOTDIR'));
  const handle = await open(part, constants.O_CREAT | constants.O_EXCL | constants.O_WRONLY | constants.O_NOFOLLOW, 0o600);
  try {
    await handle.writeFile(entry.content);
    await handle.sync();
  } finally {
    await handle.close();
  }
  await complete(part, entry);
  if (force) await rename(part, path);
}

type ApplyAttributes = (path: string, entry: TarEntry) => Promise<void>;

const SETUID_OR_SETGID = 0o6000;

/**
 * Sets the owner first, because changing the owner clears setuid and setgid.
 * @returns whether the path has the stored mode
 */
async function restoreAttributes(path: string, entry: TarEntry, setOwner: ApplyAttributes, keepSetuid: boolean): Promise<boolean> {
  await setOwner(path, entry);
  const { uid, gid } = await lstat(path);
  // With the wrong owner, these two bits would grant the privileges of the wrong user.
  const keeps = keepSetuid && uid === entry.uid && gid === entry.gid;
  await chmod(path, keeps ? entry.mode : entry.mode & ~SETUID_OR_SETGID);
  await lutimes(path, secondsOf(entry), secondsOf(entry));
  return keeps || (entry.mode & SETUID_OR_SETGID) === 0;
}

/** @returns whether the path has the stored owner and group */
async function restoreOwner(path: string, { uid, gid }: TarEntry): Promise<boolean> {
  const now = await lstat(path);
  if (now.uid === uid && now.gid === gid) return true;
  return succeeds(lchown(path, uid, gid));
}

function secondsOf({ modifiedNs }: TarEntry): number {
  return Number(modifiedNs) / 1e9;
}

async function readEntryType(path: string): Promise<TarEntry['type'] | undefined> {
  const stats = await lstat(path).catch(ignoreErrno('ENOENT', 'ENOTDIR'));
  if (stats === undefined) return undefined;
  return stats.isDirectory() ? 'folder' : stats.isSymbolicLink() ? 'link' : 'file';
}

async function guard<T>(operation: string, path: string, act: () => Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (error) {
    throw await diskError(error, operation, path, 0);
  }
}

function refusal(message: string, hint = 'nothing was written'): WardenError {
  return refused(message, hint);
}
