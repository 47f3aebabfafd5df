/**
 * The output file of an export. As in etcdctl, it is named `<path>.part`, with mode 0600, until all bytes are on disk
 * and checked. If the export stops before that, `<path>` is unchanged. A device or a FIFO is written directly.
 */
import { constants } from 'node:fs';
import { type FileHandle, link, lstat, open, rename, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { syncDirectory } from '../../disk/directories.ts';
import { readFreeBytes } from '../../disk/free-space.ts';
import { openSpecialFile, type SpecialFile } from '../../disk/special-file.ts';
import { refused, usageError, WardenError } from '../../errors.ts';
import { COPY_OUT_HINT, isImageInPod, isOnEmptyDir, SMALLEST_EMPTY_DIR_BYTES } from '../../util/container.ts';
import { ignoreErrno, isErrno } from '../../util/errno.ts';
import type { Mount } from '../../util/mounts.ts';
import { formatBytes } from '../../util/units.ts';
import type { ExportSink } from './export.ts';

export interface ExportFile extends ExportSink {
  /** A device or a FIFO: its reader already has what was written, and no file belongs next to it. */
  readonly isStream: boolean;
  /**
   * Gives the file its final name.
   * @throws WardenError `refused` when another file has taken that name in the meantime
   */
  commit(): Promise<void>;
  close(): Promise<void>;
}

interface ExportFileOptions {
  /** Replace an existing file. Undefined if the command has no --force. */
  readonly force?: boolean;
  readonly expectedBytes: number;
  readonly signal?: AbortSignal;
}

/** The reader may be an `ssh` that prompts for a password. */
const STALLED_READER_TIMEOUT_MS = 5 * 60_000;

const LINK_UNSUPPORTED_CODES: ReadonlySet<string> = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK']);

/**
 * @throws WardenError `refused` when the file exists and `force` is false, `usage` for a directory,
 *   `disk-full`, `disk-failed`
 */
export async function createExportFile(path: string, options: ExportFileOptions): Promise<ExportFile> {
  const special = await openSpecialFile(path, { signal: options.signal, timeoutMs: STALLED_READER_TIMEOUT_MS });
  if (special === undefined) return createRegularFile(path, options);
  if (!special.isTerminal) return streamTo(special);
  await special.close();
  throw usageError(`refusing to write a binary snapshot to the terminal ${path}`, 'specify a file, such as ./snapshot.db');
}

/** After a failure, another copy can be tried only if nothing was written yet. */
export function streamTo(target: Pick<SpecialFile, 'write' | 'close'>): ExportFile {
  let started = false;
  return {
    isStream: true,
    write(block) {
      started = true;
      return target.write(block);
    },
    restart: () => Promise.resolve(!started),
    commit: () => Promise.resolve(),
    close: () => target.close(),
  };
}

async function createRegularFile(path: string, { force, expectedBytes }: ExportFileOptions): Promise<ExportFile> {
  const present = await lstat(path).catch(() => undefined);
  if (present?.isDirectory() === true) throw usageError(`${path} is a directory`, `specify a file, such as ${path}/snapshot.db`);
  if (present !== undefined && !force) throw fileExistsError(path, force);
  await checkFreeSpace(dirname(path), expectedBytes);
  const part = `${path}.part`;
  let handle: FileHandle | undefined = await create(part);
  let written = 0;
  let committed = false;

  async function guard<T>(operation: string, act: (file: FileHandle) => Promise<T>): Promise<T> {
    try {
      return await act(handle!);
    } catch (error) {
      throw await diskError(error, operation, part, Math.max(0, expectedBytes - written));
    }
  }

  return {
    isStream: false,
    async write(block) {
      for (let at = 0; at < block.length;) {
        const { bytesWritten } = await guard('write', (file) => file.write(block, at, block.length - at, written));
        at += bytesWritten;
        written += bytesWritten;
      }
    },
    async restart() {
      await guard('truncate', (file) => file.truncate(0));
      written = 0;
      return true;
    },
    async commit() {
      await guard('sync', (file) => file.sync());
      await guard('close', (file) => file.close());
      handle = undefined;
      await publish(part, path, force);
      committed = true;
      await syncDirectory(dirname(path));
    },
    async close() {
      await handle?.close().catch(() => undefined);
      handle = undefined;
      if (!committed) await unlink(part).catch(() => undefined);
    },
  };
}

/** Replaces the file that a killed export left behind. Does not follow a symlink with this name. */
async function create(part: string): Promise<FileHandle> {
  try {
    await unlink(part).catch(ignoreErrno('ENOENT'));
    return await open(part, constants.O_CREAT | constants.O_EXCL | constants.O_WRONLY, 0o600);
  } catch (error) {
    throw await diskError(error, 'create', part, 0);
  }
}

async function checkFreeSpace(directory: string, expectedBytes: number): Promise<void> {
  const free = await readFreeBytes(directory).catch(async (error: unknown) => {
    throw await diskError(error, 'use', directory, expectedBytes);
  });
  if (free === undefined || free >= expectedBytes) return;
  throw new WardenError('disk-full', `${directory} has ${free} bytes free, but the export needs ${expectedBytes}`, {
    hint: 'free up space, or specify a file on a larger disk',
  });
}

/** A hard link fails if another file has taken the name in the meantime. A rename would replace that file. */
async function publish(part: string, path: string, force: boolean | undefined): Promise<void> {
  try {
    if (force) return await rename(part, path);
    await link(part, path);
    await unlink(part);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? '';
    if (code === 'EEXIST' && !force) throw fileExistsError(path, force);
    if (force || !LINK_UNSUPPORTED_CODES.has(code)) throw await diskError(error, 'rename', part, 0);
    if ((await lstat(path).catch(() => undefined)) !== undefined) throw fileExistsError(path, force);
    await rename(part, path);
  }
}

function fileExistsError(path: string, force: boolean | undefined): WardenError {
  return refused(`${path} exists`, `specify a different file${force === undefined ? '' : ', or overwrite it with --force'}`);
}

// In a pod, the usual reason for an export is to copy a backup out, and a file is the wrong way to do that.

/**
 * Another container of the pod may be waiting for the file, so this is only a warning.
 * @param mounts replaces the mount table in tests
 */
export async function findEvictionWarning(path: string, bytes: number, mounts?: readonly Mount[]): Promise<string | undefined> {
  const mayExceedLimit = bytes > SMALLEST_EMPTY_DIR_BYTES && (await isOnEmptyDir(dirname(path), process.env, mounts));
  if (!mayExceedLimit) return undefined;
  return `${path} is on an emptyDir, and the kubelet evicts this pod if ${formatBytes(bytes)} exceed its sizeLimit (64Mi for /tmp in the Helm chart); ${COPY_OUT_HINT}`;
}

/** Replaces the hint if a pod has no place for the file. Returns other errors unchanged. */
export function withCopyOutHint(error: unknown): unknown {
  if (!(error instanceof WardenError) || !isImageInPod()) return error;
  const hasNoPlace = error.code === 'disk-full' || isErrno(error.cause, 'EROFS', 'EACCES');
  return hasNoPlace ? new WardenError(error.code, error.message, { hint: COPY_OUT_HINT, cause: error.cause }) : error;
}
