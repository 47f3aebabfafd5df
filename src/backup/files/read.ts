/**
 * Reads the files and directories listed in `backup.files`. A file that cannot be read is reported, and the others are
 * still stored. Only regular files are opened.
 */
import { type BigIntStats, constants } from 'node:fs';
import { type FileHandle, lstat, open, readdir, readlink, realpath } from 'node:fs/promises';
import { join, sep } from 'node:path';
import type { TarEntry } from '../../archive/tar.ts';
import { asError, explained } from '../../errors.ts';
import { readHostMounts } from '../../platform/record/observe.ts';
import { sandboxOf } from '../../platform/sandbox.ts';
import { errnoOf } from '../../util/errno.ts';
import { readMounts } from '../../util/mounts.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';
import { formatBytes } from '../../util/units.ts';
import { pushAll } from '../../util/values.ts';
import { orAbort, succeeds } from '../../util/waiting.ts';
import { accessAdviceOf, mayBeLink, movedMountsOf, staleMountsOf } from './sandbox.ts';

export interface ReadLimits {
  /** The total size of all files, which also limits memory use. */
  readonly bytes: number;
  readonly entries: number;
  /** The timeout for reading all files, because a hung NFS mount may never respond. */
  readonly ms: number;
}

/** Far more than certificates, keys and Pod manifests need. A directory such as `/` reaches the limits quickly. */
export const READ_LIMITS: ReadLimits = { bytes: 16 * 2 ** 20, entries: 10_000, ms: 30_000 };

const REPLACED_REASON = 'the host has replaced it since it was mounted: restart the service or the pod';

/** Called for each file as it is stored. */
export type FileObserver = (path: string, content: Buffer) => void;

export interface FileProblem {
  readonly path: string;
  readonly reason: string;
  /** How to give the service or the pod access, if its sandbox can be the cause. */
  readonly advice?: string | undefined;
  /**
   * `changed`: stored, but possibly inconsistent. `removed`: deleted from its directory during the backup. `stale`: stored
   * with old content. `skipped`: omitted on purpose, such as a socket in a directory.
   */
  readonly kind: 'unread' | 'changed' | 'removed' | 'stale' | 'skipped';
}

export function reasonWithAdvice({ reason, advice }: FileProblem): string {
  return explained({ message: reason, hint: advice });
}

interface FoundEntry {
  readonly path: string;
  readonly stats: BigIntStats;
  readonly target?: string;
}

/** How many times to read a file that changes while it is read. */
const MAX_READ_ATTEMPTS = 3;

export class FilesReader {
  readonly problems: FileProblem[] = [];
  /** The configured paths from which anything was stored. */
  readonly paths: string[] = [];
  /** The number of files, directories and symlinks in the archive. */
  count = 0;
  /** The total size of the file contents. */
  bytes = 0;
  readonly #signal: AbortSignal;
  readonly #limits: ReadLimits;
  readonly #limited: AbortSignal;
  readonly #onFile: FileObserver | undefined;
  #requested: readonly string[] = [];

  constructor(signal: AbortSignal, limits: ReadLimits = READ_LIMITS, onFile?: FileObserver) {
    this.#signal = signal;
    this.#onFile = onFile;
    this.#limits = limits;
    this.#limited = abortAfter(limits.ms, signal);
  }

  /**
   * Yields the entries of the archive. Afterwards, the public fields describe them.
   * @throws only when the signal aborts
   */
  async *read(paths: readonly string[]): AsyncGenerator<TarEntry> {
    this.#signal.throwIfAborted();
    this.#requested = paths;
    const found = new Map<string, FoundEntry>();
    for (const path of paths) {
      if (isTimeUp(this.#limited)) this.#report(path, this.#timeoutReason());
      else if (await this.#find(path, found)) this.paths.push(path);
    }
    for (const each of found.values()) yield* this.#entry(each);
    // What was found includes the targets of symbolic links.
    await this.#reportStaleMounts([...paths, ...found.keys()]);
  }

  async #reportStaleMounts(paths: readonly string[]): Promise<void> {
    const mounts = await readMounts();
    for (const path of staleMountsOf(paths, mounts)) this.#report(path, REPLACED_REASON, 'stale');
    if (sandboxOf() !== 'service') return;
    const reason =
      'it may be stale, because the host has replaced it since it was mounted, or it is a symbolic link: restart the service, or back up the target of the link instead';
    const hostMounts = await readHostMounts('/');
    for (const path of movedMountsOf(paths, mounts, hostMounts)) {
      if (mayBeLink(path, mounts, hostMounts)) this.#report(path, reason, 'changed');
      else this.#report(path, REPLACED_REASON, 'stale');
    }
  }

  /** Adds everything below `path` to `found`, or nothing if that would exceed the limits. */
  async #find(path: string, found: Map<string, FoundEntry>): Promise<boolean> {
    const below = new Map<string, FoundEntry>();
    const pending = [path];
    let bytes = [...found.values()].reduce((sum, { stats }) => sum + sizeOf(stats), 0);
    for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
      if (found.has(next) || below.has(next)) continue;
      try {
        const stats = await this.#abortable(lstat(next, { bigint: true }));
        bytes += sizeOf(stats);
        if (bytes > this.#limits.bytes || found.size + below.size >= this.#limits.entries) {
          const limit = `${formatBytes(this.#limits.bytes)} or ${this.#limits.entries} files`;
          this.#report(path, `more than ${limit} would be stored, so the whole path is omitted: specify smaller directories`);
          return false;
        }
        if (stats.isDirectory()) {
          const directory = next;
          const names = await this.#abortable(readdir(directory));
          if (names.includes('member') && (await this.#isEtcdData(next))) {
            this.#report(next, "it is an etcd data directory, which the backup's snapshot already covers", 'skipped');
            continue;
          }
          below.set(next, { path: next, stats });
          pushAll(
            pending,
            names
              .sort()
              .reverse()
              .map((name) => join(directory, name)),
          );
        } else if (stats.isSymbolicLink()) {
          below.set(next, { path: next, stats, target: await this.#abortable(readlink(next)) });
          // A configured symlink would store no content without its target.
          if (next === path) pending.push(await this.#abortable(realpath(next)));
        } else if (stats.isFile()) below.set(next, { path: next, stats });
        else this.#report(next, `it is ${kindOf(stats)}, which has no content to store`, next === path ? 'unread' : 'skipped');
      } catch (error) {
        this.#fail(next, error);
      }
    }
    for (const [key, value] of below) found.set(key, value);
    return below.size > 0;
  }

  async #isEtcdData(directory: string): Promise<boolean> {
    return succeeds(this.#abortable(lstat(join(directory, 'member', 'snap', 'db'))));
  }

  async *#entry({ path, stats, target }: FoundEntry): AsyncGenerator<TarEntry> {
    const name = path.slice(sep.length);
    if (name === '') return;
    if (!stats.isFile()) {
      const type = target === undefined ? 'folder' : 'link';
      yield { ...attributes(name, stats), type, ...(target !== undefined && { target }), content: Buffer.alloc(0) };
    } else {
      let read: { readonly stats: BigIntStats; readonly content: Buffer };
      try {
        read = await this.#readContent(path);
      } catch (error) {
        this.#fail(path, error);
        return;
      }
      const { content } = read;
      this.#onFile?.(path, content);
      yield { ...attributes(name, read.stats), type: 'file', content };
      this.bytes += content.length;
    }
    this.count += 1;
  }

  async #readContent(path: string): Promise<{ readonly stats: BigIntStats; readonly content: Buffer }> {
    for (let attempt = 1; ; attempt++) {
      if (isTimeUp(this.#limited)) throw asError(this.#limited.reason);
      // Without these flags, open would follow a symlink, or block on a FIFO, that has just replaced the file.
      const opening = open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
      const closed = (): Promise<void> => opening.then((handle) => handle.close()).catch(() => undefined);
      try {
        const handle = await this.#abortable(opening);
        const stats = await this.#abortable(handle.stat({ bigint: true }));
        if (!stats.isFile()) throw new Error(`it has become ${kindOf(stats)}`);
        if (this.bytes + Number(stats.size) > this.#limits.bytes) throw new Error('it has grown too large');
        const content = await this.#abortable(readAll(handle, Number(stats.size)));
        const after = await this.#abortable(handle.stat({ bigint: true }));
        const isSame = after.size === stats.size && after.mtimeNs === stats.mtimeNs && content.length === Number(stats.size);
        if (!isSame && attempt < MAX_READ_ATTEMPTS) continue;
        if (!isSame) this.#report(path, 'it changed while it was read', 'changed');
        return { stats, content };
      } finally {
        // Closing a file on a hung file system could block forever.
        void closed();
      }
    }
  }

  /** @throws only when the caller has aborted */
  #fail(path: string, thrown: unknown): void {
    this.#signal.throwIfAborted();
    const code = errnoOf(thrown);
    const reason = isTimeUp(this.#limited) ? this.#timeoutReason() : (ERRNO_REASONS[code ?? ''] ?? code ?? asError(thrown).message);
    const wasRemoved = code === 'ENOENT' && !this.#requested.includes(path);
    if (wasRemoved) this.#report(path, 'it was removed while its directory was read', 'removed');
    else this.problems.push({ path, reason, kind: 'unread', advice: accessAdviceOf(path, code, sandboxOf()) });
  }

  #timeoutReason(): string {
    return `the files were not read within ${this.#limits.ms / 1000} s`;
  }

  #report(path: string, reason: string, kind: FileProblem['kind'] = 'unread'): void {
    this.problems.push({ path, reason, kind });
  }

  #abortable<T>(work: Promise<T>): Promise<T> {
    return orAbort(work, this.#limited);
  }
}

const ERRNO_REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  ELOOP: 'its symbolic links form a loop',
  ENOTDIR: 'a component of the path is not a directory',
  EIO: 'the disk failed to read it',
};

async function readAll(handle: FileHandle, size: number): Promise<Buffer> {
  const content = Buffer.allocUnsafeSlow(size);
  let length = 0;
  while (length < size) {
    const { bytesRead } = await handle.read(content, length, size - length, length);
    if (bytesRead === 0) break;
    length += bytesRead;
  }
  return content.subarray(0, length);
}

function attributes(name: string, { mode, uid, gid, mtimeNs }: BigIntStats): Omit<TarEntry, 'type' | 'content'> {
  return { name, mode: Number(mode & 0o7777n), uid: Number(uid), gid: Number(gid), modifiedNs: mtimeNs };
}

function sizeOf(stats: BigIntStats): number {
  return stats.isFile() ? Number(stats.size) : 0;
}

function kindOf(stats: BigIntStats): string {
  if (stats.isSocket()) return 'a socket';
  if (stats.isFIFO()) return 'a pipe';
  return stats.isDirectory() ? 'a directory' : 'a device';
}
