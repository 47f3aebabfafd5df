/** Reads the files that describe instances. Any of them can be missing or unreadable, which is not an error. */
import { constants, open, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isErrno } from '../../util/errno.ts';
import { isWithin } from '../../util/mounts.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { succeeds } from '../../util/waiting.ts';
import { orUndefined } from '../../util/values.ts';
import type { FileView } from './types.ts';
import { decodeText } from '../../util/decode-text.ts';

/** Units, manifests and configuration files have a few KiB. */
export const MAX_FILE_BYTES = 1024 * 1024;
const DISK_TIMEOUT_MS = 5_000;

/** @returns undefined for a file that is missing, unreadable or too large */
export async function readText(path: string): Promise<string | undefined> {
  // Opening a FIFO would wait for a writer.
  const stats = await stat(path).catch(() => undefined);
  if (stats === undefined || stats.size > MAX_FILE_BYTES || stats.isFIFO()) return undefined;
  // A masked unit is /dev/null. Reading another device, such as the terminal behind /dev/stdin, may never end.
  if (stats.isCharacterDevice()) return '';
  const bytes = await readFile(path).catch(() => undefined);
  return bytes && orUndefined(() => decodeText(bytes));
}

export async function listNames(directory: string): Promise<string[]> {
  return (await readdir(directory).catch((): string[] => [])).toSorted();
}

/** Unlike a failed read, this distinguishes a missing file from one that this user may not read. */
export function isMissing(path: string): Promise<boolean> {
  return stat(path).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT' || code === 'ENOTDIR',
  );
}

/** Whether this user may not read the file or list the directory. */
export function isUnreadable(path: string): Promise<boolean> {
  // Unlike access(2), open(2) respects the capabilities of the service. Without O_NONBLOCK, it would wait at a FIFO.
  return open(path, constants.O_RDONLY | constants.O_NONBLOCK).then(
    (file) => file.close().then(() => false),
    (error: unknown) => isErrno(error, 'EACCES'),
  );
}

export function exists(path: string): Promise<boolean> {
  return succeeds(stat(path));
}

/** Whether two paths name the same file, also through symlinks and bind mounts. */
export async function isSameFile(root: string, a: string, b: string): Promise<boolean> {
  if (a === b) return true;
  const compare = async (): Promise<boolean> => {
    const [first, second] = await Promise.all([stat(join(root, a), { bigint: true }), stat(join(root, b), { bigint: true })]);
    return first.dev === second.dev && first.ino === second.ino;
  };
  return withDiskTimeout(a, compare, { timeoutMs: DISK_TIMEOUT_MS }).catch(() => false);
}

export interface Volume {
  /** The absolute path in the container. */
  readonly target: string;
  /** Undefined if the volume is not a directory of the host. */
  readonly source: string | undefined;
}

/** The view of a process that sees the host through these volumes only. A volume at `/` stands for the host's own files. */
export function viewThrough(volumes: readonly Volume[], cwd: string | undefined, root: string): FileView {
  const longestFirst = volumes
    .map(({ target, source }) => ({ target: join(target, '.').replace(/(?<=.)\/$/, ''), source }))
    .toReversed()
    .toSorted((a, b) => b.target.length - a.target.length);
  const toHost = (path: string): string | undefined => {
    const volume = longestFirst.find(({ target }) => isWithin(path, target));
    return volume?.source && join(volume.source, `./${path.slice(volume.target.length)}`, '.').replace(/(?<=.)\/$/, '');
  };
  return {
    cwd,
    toHost,
    toReadable: (path) => {
      const onHost = toHost(path);
      return onHost && join(root, onHost);
    },
  };
}

export const WHOLE_HOST: Volume = { target: '/', source: '/' };
