/**
 * The spool is the file that a backup writes while stores are already reading it. Its checksums cover the bytes that
 * were passed to the kernel, so they are correct even if the disk corrupts data.
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { crashPoint } from '../util/runtime/crash-points.ts';
import { asError, WardenError } from '../errors.ts';
import { copyOwner } from '../util/owner.ts';
import { makePrivate } from '../store/local/network-share.ts';
import { closeFile, closeOnDisk, syncTimeoutOf, withDiskTimeout } from '../disk/disk-timeout.ts';
import { type GrowthGuard, guardGrowth } from '../disk/free-space.ts';
import { removeTemporaryFile, trackTemporaryFile } from '../disk/own-files.ts';
import type { GrowingFile } from '../store/types.ts';
import { Checksums, type ChecksumResult } from './checksums.ts';
import { diskError } from './disk-errors.ts';

/** Tests replace the file with a failing disk. */
export type SpoolHandle = Pick<FileHandle, 'writev' | 'datasync' | 'close'>;

/**
 * A background sync starts after this many bytes. On a disk shared with etcd, one large sync at the end would delay
 * etcd's own fsync long enough to lose the leader. Many small syncs do not.
 */
const WRITEBACK_INTERVAL_BYTES = 32 * 2 ** 20;

/** Creates the file with mode 0600. @throws WardenError `disk-full`, `disk-failed` */
export async function createSpool(path: string, maxLength: number): Promise<Spool> {
  let handle: FileHandle | undefined;
  try {
    // With O_EXCL and O_NOFOLLOW, other users of the directory cannot redirect us to another file.
    const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
    const create = async (): Promise<FileHandle> => {
      handle = await open(path, flags, 0o600);
      trackTemporaryFile(path, handle);
      crashPoint('open-tmp');
      await makePrivate(handle);
      await copyOwner(dirname(path), path);
      return handle;
    };
    return new Spool(await withDiskTimeout(path, create), path, maxLength);
  } catch (error) {
    if (handle !== undefined) {
      await closeOnDisk(path, handle);
      await removeTemporaryFile(path);
    }
    throw await diskError(error, 'create', path, maxLength);
  }
}

export class Spool implements GrowingFile {
  readonly path: string;
  readonly maxLength: number;
  readonly #handle: SpoolHandle;
  readonly #guard: GrowthGuard;
  readonly #sums = new Checksums();
  readonly #end = Promise.withResolvers<ChecksumResult>();
  readonly finished: Promise<ChecksumResult> = this.#end.promise;
  readonly #waiting = new Set<() => void>();
  available = 0;
  failure: Error | undefined;
  #ended = false;
  #writeback: Promise<void> = Promise.resolve();
  #writtenBack = 0;
  #closing: Promise<void> | undefined;

  constructor(handle: SpoolHandle, path: string, maxLength: number) {
    this.#handle = handle;
    this.#guard = guardGrowth(dirname(path), 'work');
    this.path = path;
    this.maxLength = maxLength;
    this.finished.catch(() => undefined); // readers and the writer get the error
  }

  /** Appends the buffers. Await each call before the next one. */
  async append(buffers: readonly Buffer[]): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
    for (const buffer of buffers) this.#sums.add(buffer);
    const first = this.available === 0;
    try {
      await this.#guard(buffers.reduce((sum, { length }) => sum + length, 0));
      await this.#writeAll(buffers);
    } catch (error) {
      throw this.fail(await diskError(error, 'write', this.path, Math.max(0, this.maxLength - this.available)));
    }
    crashPoint(first ? 'first-byte' : 'mid');
    this.#wake();
    this.#startWriteback();
  }

  /** Marks the end of the file for readers. The file is not synced yet. */
  end(): ChecksumResult {
    if (this.failure !== undefined) throw this.failure;
    const checksums = this.#sums.end();
    this.#ended = true;
    this.#end.resolve(checksums);
    this.#wake();
    return checksums;
  }

  /**
   * Syncs the file to disk. There is no retry: after a failed fsync, the kernel drops the pages and
   * marks them clean, so that a second fsync would succeed and prove nothing.
   */
  async sync(): Promise<void> {
    await this.#writeback;
    if (this.failure !== undefined) throw this.failure;
    crashPoint('before-fsync');
    await this.#datasync();
    crashPoint('after-fsync');
    if (this.failure !== undefined) throw this.failure;
  }

  /**
   * Fails the spool for readers and the writer. Only the first error is kept.
   * @returns the first error
   */
  fail(error: Error): Error {
    if (this.failure === undefined) {
      this.failure = error;
      this.#end.reject(error);
      this.#wake();
    }
    return this.failure;
  }

  async waitBeyond(length: number, signal: AbortSignal): Promise<void> {
    while (this.available <= length && !this.#ended) {
      if (this.failure !== undefined) throw this.failure;
      if (signal.aborted) throw asError(signal.reason);
      await this.#waitForChange(signal);
    }
    if (this.failure !== undefined) throw this.failure;
  }

  /** Closes the file after pending syncs. Safe to call more than once. */
  close(): Promise<void> {
    this.#closing ??= this.#writeback
      .then(() => closeFile(this.path, this.#handle))
      .catch(async (error: unknown) => {
        throw await diskError(error, 'close', this.path, 0); // network file systems may report a failed write only here
      });
    return this.#closing;
  }

  /** Never rejects, because the backup may be complete in other stores. If the disk fails, a sweep removes the file later. */
  async remove(): Promise<void> {
    this.fail(new WardenError('interrupted', `the spool ${this.path} was removed`));
    await this.close().catch(() => undefined); // the file is removed anyway
    await removeTemporaryFile(this.path);
  }

  async #writeAll(buffers: readonly Buffer[]): Promise<void> {
    let rest = buffers.filter((buffer) => buffer.length > 0);
    while (rest.length > 0) {
      const { bytesWritten } = await withDiskTimeout(this.path, () => this.#handle.writev(rest));
      this.available += bytesWritten;
      // A disk that is filling up first accepts a partial write, and reports ENOSPC only on the next write.
      rest = skipBytes(rest, bytesWritten);
    }
  }

  #startWriteback(): void {
    if (this.available - this.#writtenBack < WRITEBACK_INTERVAL_BYTES) return;
    this.#writtenBack = this.available;
    this.#writeback = this.#writeback.then(() => this.#datasync());
  }

  async #datasync(): Promise<void> {
    if (this.failure !== undefined) return;
    try {
      await withDiskTimeout(this.path, () => this.#handle.datasync(), { timeoutMs: syncTimeoutOf(this.path, this.available) });
    } catch (error) {
      this.fail(await diskError(error, 'sync', this.path, 0));
    }
  }

  #waitForChange(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake, { once: true });
    });
  }

  #wake(): void {
    for (const wake of this.#waiting) wake();
  }
}

/** @returns the buffers without their first `length` bytes */
function skipBytes(buffers: readonly Buffer[], length: number): Buffer[] {
  const rest: Buffer[] = [];
  let skip = length;
  for (const buffer of buffers) {
    if (skip < buffer.length) rest.push(skip === 0 ? buffer : buffer.subarray(skip));
    skip = Math.max(0, skip - buffer.length);
  }
  return rest;
}
