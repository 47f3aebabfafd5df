import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { asError, WardenError } from '../errors.ts';
import type { GrowingFile, UploadOptions } from './types.ts';
import { closeOnDisk, withDiskTimeout } from '../disk/disk-timeout.ts';
import { orAbort } from '../util/waiting.ts';

/** Reads a spool file from the start while it is still growing. */
export class SpoolReader {
  readonly source: GrowingFile;
  readonly handle: FileHandle;
  #length = 0;
  #crc = 0;

  constructor(source: GrowingFile, handle: FileHandle) {
    this.source = source;
    this.handle = handle;
  }

  /** Returns a new reader for the same file, positioned at the start. */
  fromStart(): SpoolReader {
    return new SpoolReader(this.source, this.handle);
  }

  /** Bytes read so far. */
  get length(): number {
    return this.#length;
  }

  /** The CRC32 of the bytes read so far. */
  get crc32(): string {
    return crcHex(this.#crc);
  }

  /**
   * Waits until the buffer is full or the file ends.
   * @param eager returns as soon as there are any bytes
   * @returns the number of bytes read: 0 after the end of the file
   */
  async fill(buffer: Buffer, signal: AbortSignal, eager = false): Promise<number> {
    const { source } = this;
    let filled = 0;
    while (filled < buffer.length) {
      if (source.available <= this.#length) {
        if (eager && filled > 0) break;
        await source.waitBeyond(eager ? this.#length : this.#length + buffer.length - filled - 1, signal);
        if (source.available <= this.#length) break; // end of the file
      }
      const wanted = Math.min(buffer.length - filled, source.available - this.#length);
      const { bytesRead } = await accessSpool(source, () => this.handle.read(buffer, filled, wanted, this.#length));
      if (bytesRead === 0)
        throw new WardenError(
          'disk-failed',
          `${source.path} ends at byte ${this.#length}, but ${source.available} bytes were written to it`,
        );
      this.#crc = crc32(buffer.subarray(filled, filled + bytesRead), this.#crc);
      this.#length += bytesRead;
      filled += bytesRead;
    }
    return filled;
  }

  /**
   * Compares the bytes with the writer's length and checksum once the writer has finished.
   * @throws WardenError `verification-failed` if the disk returned different bytes than were written
   */
  async confirm(signal: AbortSignal): Promise<void> {
    const written = await orAbort(this.source.finished, signal);
    if (written.length === this.#length && written.crc32 === this.crc32) return;
    throw new WardenError(
      'verification-failed',
      `the disk returned ${this.#length} bytes with CRC32 ${this.crc32} for ${this.source.path}, but ${written.length} bytes with CRC32 ${written.crc32} were written`,
      { hint: 'check the disk of the spool directory first: it returns corrupt data' },
    );
  }
}

export async function withSpool<T>(
  source: GrowingFile,
  { accepted, signal }: UploadOptions,
  work: (spool: SpoolReader) => Promise<T>,
): Promise<T> {
  // These promises may reject before anything awaits them, which must not crash the process.
  accepted?.catch(() => {});
  source.finished.catch(() => {});
  signal.throwIfAborted();
  const handle = await accessSpool(source, () => openSpool(source));
  try {
    return await work(new SpoolReader(source, handle));
  } finally {
    await closeOnDisk(source.path, handle);
  }
}

/** The spool may be in another store, so its errors must not look like those of the store that reads it. */
async function accessSpool<T>({ path }: GrowingFile, call: () => Promise<T>): Promise<T> {
  try {
    return await withDiskTimeout(path, call);
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw new WardenError('disk-failed', `cannot read the spool ${path}: ${asError(error).message}`, {
      hint: 'check the disk or the file server of that directory',
      cause: error,
    });
  }
}

/** An upload that starts late, as after freeing up space, may find that another store has published the spool. */
async function openSpool(source: GrowingFile): Promise<FileHandle> {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW;
  try {
    return await open(source.path, flags);
  } catch (error) {
    if (source.publishedPath === undefined) throw error;
    return open(source.publishedPath, flags);
  }
}

/** Formats a CRC as eight lower-case hex digits. */
export function crcHex(crc: number): string {
  return crc.toString(16).padStart(8, '0');
}
