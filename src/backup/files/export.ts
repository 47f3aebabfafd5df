/** Reads the files that were stored with a backup, and writes them into a directory. */
import { constants } from 'node:fs';
import { chmod, lchown, lstat, lutimes, mkdir, open, readlink, realpath, rename, symlink, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { missingIdentityHint } from '../../archive/age/age.ts';
import { decodeBytes } from '../../archive/decode.ts';
import { diskError } from '../../archive/disk-errors.ts';
import { readTar, type TarEntry } from '../../archive/tar.ts';
import { filesOnlyStoresOf } from '../../catalog/host-files.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { refuseSpecialFile } from '../../disk/special-file.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { filesKey } from '../../format/object-keys.ts';
import type { StoredFiles } from '../../format/types.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { succeeds } from '../../util/waiting.ts';
import { shortList } from '../../util/words.ts';
import { readStoredFiles } from '../../verify/stored-files.ts';
import { READ_LIMITS } from './read.ts';

export interface FilesArchive {
  readonly store: string;
  readonly files: StoredFiles;
  /** Streams the plain tar archive. Can be called more than once. */
  readonly stream: () => AsyncIterable<Buffer>;
}

/**
 * @param stores the open stores; other stores that are configured for the files are tried too
 * @throws WardenError `nothing-found` when the backup has no files, `key-missing`, or why no store
 *   could deliver them
 */
export async function openFiles(
  { id, cluster, manifest }: Backup,
  stores: readonly Store[],
  identities: readonly string[] | undefined,
  { config, logger, signal }: JobContext,
): Promise<FilesArchive> {
  const { files } = manifest;
  if (files === undefined)
    throw new WardenError('nothing-found', `the backup ${id} has no host files`, {
      hint: 'set backup.files to store files with each backup; `etcd-warden show ID` shows whether an older backup has them',
    });
  if (identities === undefined)
    throw new WardenError('key-missing', `the files of ${id} are encrypted, and no identity is configured`, {
      hint: missingIdentityHint(),
    });
  let lastError: Error | undefined;
  const readFrom = async (candidates: readonly Store[]): Promise<FilesArchive | undefined> => {
    for (const store of candidates) {
      try {
        const body = await readStoredFiles(manifest, files, store, signal);
        return { store: store.name, files, stream: () => decodeBytes(once(body), filesKey(cluster, id), { signal, identities }) };
      } catch (error) {
        signal.throwIfAborted();
        // The error for a damaged copy is more useful than the error from a store that never had the files.
        if (lastError === undefined || !isMissing(error)) lastError = asError(error);
      }
    }
    return undefined;
  };
  const intended = files.stores ?? manifest.stores;
  const possible = new Set([...intended, ...filesOnlyStoresOf(manifest, config)]);
  const closed = [...possible].filter((name) => Object.hasOwn(config.stores, name) && !stores.some((store) => store.name === name));
  const found = (await readFrom(stores)) ?? (closed.length === 0 ? undefined : await withStores(config, closed, logger, readFrom));
  if (found !== undefined) return found;
  if (lastError !== undefined && !isMissing(lastError)) throw lastError;
  throw new WardenError('nothing-found', `none of the queried stores has the files of ${id}`, {
    hint: `the files were meant for: ${intended.join(', ')}; add that store with --from, in addition to the store with the backup`,
  });
}

export function unpackArchive({ stream }: FilesArchive, directory: string, options: UnpackOptions): Promise<UnpackResult> {
  return unpackFiles(() => readTar(stream(), READ_LIMITS.bytes), directory, options);
}

async function* once(body: Buffer): AsyncGenerator<Buffer> {
  yield body;
}

function isMissing(error: unknown): boolean {
  return error instanceof WardenError && error.code === 'object-missing';
}

// Writes stored files into a directory, with their owner, mode and modification time. The whole archive is validated
// before the first file is written: it must not escape the directory or overwrite anything.

interface UnpackOptions {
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
