/** Writes objects under a temporary name, and publishes them when all bytes are durable. */
import { constants } from 'node:fs';
import { type FileHandle, link, lstat, open, realpath, rename, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { syncDirectory } from '../../disk/directories.ts';
import { closeFile, syncTimeoutOf, withDiskTimeout } from '../../disk/disk-timeout.ts';
import { guardGrowth, requireHeadroom } from '../../disk/free-space.ts';
import { forgetTemporaryFile, removeTemporaryFile, trackTemporaryFile } from '../../disk/own-files.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import { WardenError } from '../../errors.ts';
import { ignoreErrno, isErrno } from '../../util/errno.ts';
import { copyOwner } from '../../util/owner.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { createRateLimiter, orAbort } from '../../util/waiting.ts';
import { alreadyExists } from '../object-errors.ts';
import { crcHex, type SpoolReader } from '../spool-reader.ts';
import type { StoredObject, UploadOptions } from '../types.ts';
import { createParentDirectories, resolveObjectPath } from './directories.ts';
import { makePrivate } from './network-share.ts';

const BLOCK = 1 << 20;
/** Syncing incrementally keeps each sync short. An etcd on the same disk would have to wait for a long sync. */
const SYNC_STEP = 64 << 20;

/** @param directory the directory for temporary files */
export async function writeSmall(root: string, directory: string, key: string, body: Buffer, signal: AbortSignal): Promise<StoredObject> {
  await refuseExisting(root, key);
  const temporary = join(directory, temporaryName());
  await withTemporary(temporary, async (handle) => {
    await handle.writeFile(body);
    signal.throwIfAborted();
    await sync(handle, directory, body.length);
    await confirmLength(handle, key, body.length);
    await publish(root, temporary, key);
  });
  return { key, size: body.length, crc32: crcHex(crc32(body)), confirmed: 'checksum' };
}

/**
 * Publishes a spool in the store's own temporary directory with a hard link, and copies any other spool.
 * @param directory the directory for temporary files
 */
export async function writeSpool(
  root: string,
  directory: string,
  key: string,
  spool: SpoolReader,
  options: UploadOptions,
): Promise<StoredObject> {
  await withDiskTimeout(root, () => refuseExisting(root, key));
  if (await isIn(directory, spool)) {
    const stored = await followSpool(spool, directory, key, options);
    // The spool may be larger than estimated, and now it is going to stay.
    await requireHeadroom(directory, 'store', 0);
    spool.source.publishedPath = join(root, key);
    await withDiskTimeout(root, () => publish(root, spool.source.path, key));
    return stored;
  }
  const temporary = join(directory, temporaryName());
  return withTemporary(temporary, async (handle) => {
    const stored = await followSpool(spool, directory, key, options, handle);
    await withDiskTimeout(root, () => publish(root, temporary, key));
    return stored;
  });
}

/** Also compares devices, because a directory between the two may be a mount point. */
async function isIn(directory: string, { source, handle }: SpoolReader): Promise<boolean> {
  const spoolDirectory = await withDiskTimeout(source.path, () => realpath(dirname(source.path)).catch(() => undefined));
  if (spoolDirectory !== directory) return false;
  const [own, opened] = await withDiskTimeout(directory, async () => [await lstat(directory), await handle.stat()] as const);
  return own.dev === opened.dev && opened.isFile();
}

/**
 * Returns when the bytes are durable and accepted. Also verifies that the disk returns what was written.
 * @param directory the directory for temporary files
 * @param copy the file to copy the bytes to
 */
async function followSpool(
  spool: SpoolReader,
  directory: string,
  key: string,
  options: UploadOptions,
  copy?: FileHandle,
): Promise<StoredObject> {
  const { signal } = options;
  const target = copy ?? spool.handle;
  const buffer = Buffer.allocUnsafeSlow(BLOCK);
  const throttle = createRateLimiter(options.maxRate ?? 0);
  const guard = guardGrowth(directory, 'store');
  let synced = 0;
  for (let isFirst = true; ; isFirst = false) {
    const bytes = await spool.fill(buffer, signal, isFirst);
    if (bytes === 0) break;
    if (copy !== undefined) {
      await guard(bytes);
      await writeAll(copy, directory, buffer.subarray(0, bytes));
    }
    crashPoint(isFirst ? 'first-byte' : 'mid');
    options.onProgress?.(spool.length);
    if (spool.length - synced >= SYNC_STEP) {
      await withDiskTimeout(directory, () => target.datasync(), { timeoutMs: syncTimeoutOf(directory, SYNC_STEP) });
      synced = spool.length;
    }
    await throttle(bytes, signal);
  }
  await spool.confirm(signal);
  await sync(target, directory, spool.length - synced);
  await withDiskTimeout(directory, () => confirmLength(target, key, spool.length));
  await orAbort(options.accepted, signal);
  return { key, size: spool.length, crc32: spool.crc32, confirmed: 'checksum' };
}

async function writeAll(handle: FileHandle, directory: string, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length;) at += (await withDiskTimeout(directory, () => handle.write(bytes, at))).bytesWritten;
}

/** Never retry a failed sync: the kernel discards the pages that it could not write, so the second sync succeeds (fsyncgate). */
async function sync(handle: FileHandle, directory: string, unsyncedBytes: number): Promise<void> {
  crashPoint('before-fsync');
  await withDiskTimeout(directory, () => handle.sync(), { timeoutMs: syncTimeoutOf(directory, unsyncedBytes) });
  crashPoint('after-fsync');
}

async function confirmLength(handle: FileHandle, key: string, length: number): Promise<void> {
  const { size } = await handle.stat();
  if (size !== length) throw new WardenError('verification-failed', `${key} has ${size} bytes on disk, but ${length} were written`);
}

/** Fails early, before any work is done. `publish` checks again. */
async function refuseExisting(root: string, key: string): Promise<void> {
  const path = await resolveObjectPath(root, key);
  if ((await lstat(path).catch(() => undefined)) !== undefined) throw alreadyExists(root, key);
}

async function withTemporary<T>(path: string, write: (handle: FileHandle) => Promise<T>): Promise<T> {
  const flags = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
  const handle = await withDiskTimeout(path, () => open(path, flags, 0o600));
  trackTemporaryFile(path, handle);
  try {
    crashPoint('open-tmp');
    await withDiskTimeout(path, async () => {
      await makePrivate(handle);
      await copyOwner(dirname(path), path);
    });
    const written = await write(handle);
    forgetTemporaryFile(path);
    return written;
  } catch (error) {
    await removeTemporaryFile(path);
    throw error;
  } finally {
    await closeFile(path, handle);
  }
}

// Gives a durable file its final name, unless that name exists. link(2) fails with EEXIST, whereas rename(2) would
// replace the existing file.
//
// Some network and FUSE file systems have no hard links. There, the name is only checked before a rename. Keys contain
// random IDs, so two writers rarely use the same key.

const NO_HARD_LINK_CODES = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK'];

/** @param temporary a synced file, whose temporary name is removed */
async function publish(root: string, temporary: string, key: string): Promise<void> {
  const target = await resolveObjectPath(root, key);
  crashPoint('before-rename');
  for (let attempt = 0; ; attempt++) {
    try {
      await createParentDirectories(root, key);
      await linkOrRename(root, temporary, target, key);
      break;
    } catch (error) {
      // A deletion may have removed the new directory. A retry does not help if the file itself is gone.
      if (attempt === 3 || !isErrno(error, 'ENOENT')) throw error;
      await lstat(temporary);
    }
  }
  crashPoint('after-rename');
  crashPoint('before-dir-fsync');
  await syncDirectory(dirname(target));
  crashPoint('after-dir-fsync');
  // After a rename, the temporary name is already gone.
  await unlink(temporary).catch(ignoreErrno('ENOENT'));
}

async function linkOrRename(root: string, temporary: string, target: string, key: string): Promise<void> {
  try {
    await link(temporary, target);
  } catch (error) {
    if (isErrno(error, 'EEXIST')) throw alreadyExists(root, key);
    if (!isErrno(error, ...NO_HARD_LINK_CODES)) throw error;
    if ((await lstat(target).catch(() => undefined)) !== undefined) throw alreadyExists(root, key);
    await rename(temporary, target);
  }
}
