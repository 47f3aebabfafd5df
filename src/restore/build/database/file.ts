import { constants } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { endianness } from 'node:os';
import { diskError } from '../../../archive/disk-errors.ts';
import { outOfFile } from '../../../archive/file-access.ts';
import type { ByteOrder } from '../../../boltdb/meta.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import type { EditSink } from '../../../boltdb/write/edit.ts';
import { asError, WardenError } from '../../../errors.ts';
import { makePrivate } from '../../../store/local/network-share.ts';

/** bbolt reads integers in the host's byte order, so the new database must use it. */
export const HOST_ORDER: ByteOrder['name'] = endianness() === 'LE' ? 'little-endian' : 'big-endian';

/**
 * A background sync starts after this many bytes. This keeps the final sync short, and an etcd on the same disk never
 * waits for gigabytes to be written.
 */
const WRITEBACK_INTERVAL_BYTES = 32 * 2 ** 20;

export interface DatabaseFile extends EditSink {
  write(offset: number, bytes: Buffer): Promise<void>;
  barrier(): Promise<void>;
  access(size: number): RandomAccess;
  truncate(length: number): Promise<void>;
  finish(): Promise<void>;
  /** Closes the file, and deletes it if it was newly created. Never throws. */
  discard(): Promise<void>;
}

/**
 * @param expectedBytes used only in the error message for a full disk
 * @param options.isScratch the file has no name, and is never synced
 */
export async function createDatabaseFile(path: string, expectedBytes: number, { isScratch = false } = {}): Promise<DatabaseFile> {
  let handle: FileHandle | undefined;
  try {
    // O_EXCL and O_NOFOLLOW: a user with write access to the directory cannot redirect the write to another file.
    const flags = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
    handle = await open(path, flags, 0o600);
    await makePrivate(handle);
    if (isScratch) await unlink(path);
    return new OpenDatabase(path, handle, expectedBytes, isScratch ? 'scratch' : 'created');
  } catch (error) {
    await handle?.close();
    throw await diskError(error, 'create', path, expectedBytes);
  }
}

/** @param options.isScratch the file need not survive a crash, so it is never synced */
export async function openDatabaseFile(path: string, { isScratch = false } = {}): Promise<DatabaseFile & { readonly size: number }> {
  let handle: FileHandle | undefined;
  try {
    handle = await open(path, constants.O_RDWR | constants.O_NOFOLLOW);
    const { size } = await handle.stat();
    return Object.assign(new OpenDatabase(path, handle, size, isScratch ? 'scratch' : 'existing'), { size });
  } catch (error) {
    await handle?.close();
    throw await diskError(error, 'open', path, 0);
  }
}

type FileKind = 'created' | 'existing' | 'scratch';

class OpenDatabase implements DatabaseFile {
  readonly #path: string;
  readonly #handle: FileHandle;
  readonly #expectedBytes: number;
  readonly #kind: FileKind;
  #written = 0;
  #writtenBack = 0;
  #writeback: Promise<void> | undefined;
  #failure: Error | undefined;
  #closed = false;

  constructor(path: string, handle: FileHandle, expectedBytes: number, kind: FileKind) {
    this.#path = path;
    this.#handle = handle;
    this.#expectedBytes = expectedBytes;
    this.#kind = kind;
  }

  async write(offset: number, bytes: Buffer): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    for (let at = 0; at < bytes.length;) {
      try {
        // On a full disk a write is first partial, and the next write fails with ENOSPC.
        const { bytesWritten } = await this.#handle.write(bytes, at, bytes.length - at, offset + at);
        at += bytesWritten;
      } catch (error) {
        throw await diskError(error, 'write', this.#path, Math.max(bytes.length - at, this.#expectedBytes - offset - at));
      }
    }
    this.#written += bytes.length;
    // On a slow disk, each sync would otherwise have more to write than the one before.
    while (this.#written - this.#writtenBack >= WRITEBACK_INTERVAL_BYTES) {
      if (this.#writeback === undefined) this.#startWriteback();
      else await this.#writeback;
    }
  }

  async barrier(): Promise<void> {
    await this.#writeback;
    await this.#sync();
    if (this.#failure !== undefined) throw this.#failure;
  }

  access(size: number): RandomAccess {
    return {
      size,
      read: async (offset, length, signal) => {
        signal?.throwIfAborted();
        if (offset < 0 || offset + length > size) throw outOfFile(this.#path, size, offset, length);
        const buffer = Buffer.allocUnsafeSlow(length);
        for (let at = 0; at < length;) {
          const { bytesRead } = await this.#handle.read(buffer, at, length - at, offset + at).catch(this.#failed('read'));
          if (bytesRead === 0)
            throw new WardenError('disk-failed', `unexpected end of file at byte ${offset + at} while reading ${this.#path}`);
          at += bytesRead;
        }
        return buffer;
      },
    };
  }

  async truncate(length: number): Promise<void> {
    await this.#writeback;
    await this.#handle.truncate(length).catch(this.#failed('truncate'));
  }

  async finish(): Promise<void> {
    await this.#writeback;
    // datasync is not required to persist the new length of a truncated file.
    await this.#sync(() => this.#handle.sync());
    if (this.#failure !== undefined) throw this.#failure;
    this.#closed = true;
    // Network file systems report a failed write only here.
    await this.#handle.close().catch(this.#failed('close'));
  }

  async discard(): Promise<void> {
    await this.#writeback;
    if (!this.#closed) await this.#handle.close().catch(() => undefined);
    this.#closed = true;
    if (this.#kind === 'created') await unlink(this.#path).catch(() => undefined); // the caller reports the first error
  }

  #failed(operation: string): (error: unknown) => Promise<never> {
    return async (error) => {
      throw await diskError(error, operation, this.#path, 0);
    };
  }

  #startWriteback(): void {
    this.#writtenBack = this.#written;
    this.#writeback = this.#sync().finally(() => (this.#writeback = undefined));
  }

  /** After a failed fsync the kernel marks the lost pages as clean. A second fsync would succeed and prove nothing. */
  async #sync(sync = () => this.#handle.datasync()): Promise<void> {
    if (this.#failure !== undefined || this.#kind === 'scratch') return;
    try {
      await sync();
    } catch (error) {
      this.#failure = asError(await diskError(error, 'sync', this.#path, 0));
    }
  }
}
