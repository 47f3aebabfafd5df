/**
 * A local segment is the file to which changes are written immediately, before they are uploaded. It holds plaintext
 * entries and is readable only by its owner. After a crash, everything up to its last time mark is intact, because a
 * mark follows the last change of a complete revision.
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { type GrowthGuard, guardGrowth } from '../../disk/free-space.ts';
import { makeOwnedDirectory } from '../../util/owner.ts';
import { encodeHeader, encodeTime, type SegmentHeader } from '../segments/frames.ts';

/** Backpressure thresholds: in bytes, and in buffers for small changes. */
const MAX_PENDING_BYTES = 4 * 2 ** 20;
const MAX_PENDING_BUFFERS = 20_000;

export class LocalSegment {
  readonly path: string;
  readonly #header: SegmentHeader;
  readonly #guard: GrowthGuard;
  #handle: FileHandle | undefined;
  #last: bigint;
  #bytes = 0;
  #writing: Promise<void> = Promise.resolve();
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #failure: Error | undefined;

  /** The file is created with the first change. */
  constructor(path: string, header: SegmentHeader) {
    this.path = path;
    this.#header = header;
    this.#guard = guardGrowth(dirname(path), 'work');
    this.#last = BigInt(header.first) - 1n;
  }

  get last(): bigint {
    return this.#last;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Why the file does not hold all changes. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Appends the entries of complete revisions. They are written while the next ones arrive.
   * @returns a promise as backpressure if many bytes are waiting for the disk: stop reading until it resolves
   * @throws WardenError `disk-full`, `disk-failed`
   */
  append(entries: readonly Buffer[], last: bigint, timeMs: number): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    this.#last = last;
    const idle = this.#waiting.length === 0;
    const added = entries.reduce((sum, { length }) => sum + length, 0);
    for (const entry of entries) this.#waiting.push(entry);
    this.#waiting.push(encodeTime(timeMs, last));
    this.#bytes += added;
    this.#waitingBytes += added;
    if (idle) this.#writing = this.#writing.then(() => this.#write());
    return this.#waitingBytes > MAX_PENDING_BYTES || this.#waiting.length > MAX_PENDING_BUFFERS ? this.#writing : undefined;
  }

  async #write(): Promise<void> {
    const buffers = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    // A write after a failed one would leave a gap in the file.
    if (this.#failure !== undefined) return;
    try {
      const header = this.#handle === undefined ? [encodeHeader(this.#header)] : [];
      this.#handle ??= await this.#create();
      let rest = Buffer.concat([...header, ...buffers]);
      await this.#guard(rest.length);
      while (rest.length > 0) rest = rest.subarray((await this.#handle.write(rest)).bytesWritten);
    } catch (error) {
      this.#failure ??= await diskError(error, 'write', this.path, 0);
    }
  }

  async #create(): Promise<FileHandle> {
    await makeOwnedDirectory(dirname(this.path));
    return open(this.path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW, 0o600);
  }

  /**
   * Resolves when everything is on disk.
   * @throws WardenError `disk-full`, `disk-failed`
   */
  async close(): Promise<void> {
    await this.#writing;
    try {
      if (this.#failure === undefined) await this.#handle?.datasync();
    } catch (error) {
      this.#failure = await diskError(error, 'write', this.path, 0);
    } finally {
      await this.#handle?.close();
    }
    if (this.#failure !== undefined) throw this.#failure;
  }
}
