/**
 * Scratch files hold data that does not fit in memory. They are unlinked as soon as they are opened, so a crash leaves
 * nothing behind. For an encrypted backup they are encrypted too, because freed disk blocks keep their content.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open, statfs, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { inItsDirectory } from '../disk/small-file.ts';
import { findSpareBytes } from '../util/container.ts';
import { chooseTemporaryDirectory } from '../util/links.ts';
import { makeOwnedDirectory } from '../util/owner.ts';
import { TEMPORARY_DIRECTORY } from '../store/keys.ts';
import { closeOnDisk, withDiskTimeout } from '../disk/disk-timeout.ts';
import { type GrowthGuard, guardGrowth } from '../disk/free-space.ts';
import { release } from '../store/release-buffer.ts';
import { temporaryName } from '../disk/temporary-files.ts';
import { diskError } from './disk-errors.ts';
import { outOfFile, readFully } from './file-access.ts';

const CIPHER = 'aes-256-ctr';
const KEY_LENGTH = 32;
const BLOCK_LENGTH = 16;
const TMPFS_MAGIC = 0x01021994;

/** Bytes encrypted in one call. Its output stays in memory until it is written. */
const ENCRYPT_CHUNK_LENGTH = 2 ** 18;

/** Tests replace the file with a failing disk. */
export type ScratchHandle = Pick<FileHandle, 'read' | 'write' | 'close'>;

export interface ScratchOptions {
  /** Encrypts each file with a random key that never leaves this process's memory. */
  readonly encrypted: boolean;
}

/**
 * @param preferred a directory, created with mode 0700 when it does not exist, unless it is the temporary directory of a
 *   store. Behind a refused link, the system's temporary directory replaces it
 * @returns files whose calls throw WardenError `disk-full` and `disk-failed`
 */
export function createScratch(preferred: string, { encrypted }: ScratchOptions): Scratch {
  return {
    async create() {
      const directory = isInStore(preferred) ? preferred : await withDiskTimeout(preferred, () => chooseTemporaryDirectory(preferred));
      const path = join(directory, temporaryName());
      return new OpenScratch(await withDiskTimeout(path, () => openUnlinked(directory, path)), path, encrypted);
    },
  };
}

export class OpenScratch implements ScratchFile {
  readonly #handle: ScratchHandle;
  readonly #path: string;
  readonly #key: Buffer | undefined;
  readonly #guard: GrowthGuard;
  size = 0;

  constructor(handle: ScratchHandle, path: string, encrypted: boolean) {
    this.#handle = handle;
    this.#path = path;
    this.#guard = guardGrowth(dirname(path), 'work');
    this.#key = encrypted ? randomBytes(KEY_LENGTH) : undefined;
  }

  async append(bytes: Buffer): Promise<void> {
    const from = this.size;
    this.size += bytes.length;
    if (this.#key === undefined) return this.#write(bytes, from, bytes.length);
    for (let at = 0; at < bytes.length; at += ENCRYPT_CHUNK_LENGTH) {
      const cipher = createCipheriv(CIPHER, this.#key, counterAt(from + at));
      cipher.update(Buffer.alloc((from + at) % BLOCK_LENGTH)); // the previous append ended inside a block
      const ciphertext = cipher.update(bytes.subarray(at, at + ENCRYPT_CHUNK_LENGTH));
      await this.#write(ciphertext, from + at, bytes.length - at);
      release(ciphertext);
    }
  }

  async read(offset: number, length: number): Promise<Buffer> {
    if (offset < 0 || length < 0 || offset + length > this.size) throw outOfFile(this.#path, this.size, offset, length);
    const bytes = await readFully(this.#handle, this.#path, offset, length);
    if (this.#key === undefined) return bytes;
    const decipher = createDecipheriv(CIPHER, this.#key, counterAt(offset));
    decipher.update(Buffer.alloc(offset % BLOCK_LENGTH));
    const plain = decipher.update(bytes);
    release(bytes);
    return plain;
  }

  async readFreeBytes(): Promise<number> {
    const disk = await withDiskTimeout(this.#path, () => statfs(dirname(this.#path))).catch(() => undefined);
    if (disk === undefined) return 0;
    const memoryBytes = disk.type === TMPFS_MAGIC ? process.availableMemory() : Infinity;
    return Math.min(disk.bavail * disk.bsize, memoryBytes, await findSpareBytes(dirname(this.#path)));
  }

  async close(): Promise<void> {
    await closeOnDisk(this.#path, this.#handle);
  }

  /** @param needed bytes that this append still has to write, for the error */
  async #write(bytes: Buffer, offset: number, needed: number): Promise<void> {
    await this.#guard(bytes.length);
    for (let at = 0; at < bytes.length;) {
      // A disk that is filling up first accepts a partial write, and reports ENOSPC only on the next write.
      const write = (): Promise<{ bytesWritten: number }> => this.#handle.write(bytes, at, bytes.length - at, offset + at);
      const { bytesWritten } = await withDiskTimeout(this.#path, write).catch(async (error: unknown) => {
        throw await diskError(error, 'write', this.#path, needed - at);
      });
      at += bytesWritten;
    }
  }
}

/** The link rule does not cover stores. */
function isInStore(directory: string): boolean {
  return basename(directory) === TEMPORARY_DIRECTORY;
}

async function openUnlinked(directory: string, path: string): Promise<FileHandle> {
  let handle: FileHandle | undefined;
  const create = async (file: string): Promise<FileHandle> => {
    // With O_EXCL and O_NOFOLLOW, other users of the directory cannot redirect us to another file.
    handle = await open(file, constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW, 0o600);
    await unlink(file);
    return handle;
  };
  try {
    // Only a store creates its temporary directory. If that is missing, the disk may have been unmounted.
    if (isInStore(directory)) return await create(path);
    await makeOwnedDirectory(directory);
    return await inItsDirectory(path, create);
  } catch (error) {
    await handle?.close();
    throw await diskError(error, 'create', path, 0);
  }
}

/**
 * In CTR mode a block's counter is its number, so any offset can be decrypted independently. This is safe because each
 * key is used for one file, and each offset is written once.
 */
function counterAt(offset: number): Buffer {
  const counter = Buffer.alloc(BLOCK_LENGTH);
  counter.writeBigUInt64BE(BigInt(Math.floor(offset / BLOCK_LENGTH)), 8);
  return counter;
}
