/**
 * Writes plain bytes into a spool: compressed in parallel, encrypted if there are recipients, with
 * a seek table. Memory is a fixed pool of blocks.
 */
import { createHash } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { asError, WardenError } from '../errors.ts';
import { release } from '../store/release-buffer.ts';
import { type AgeKey, createHeader } from './age/age.ts';
import { createPayloadSealer, payloadStoredLength, type PayloadSealer } from './age/age-payload.ts';
import type { ChecksumResult } from './checksums.ts';
import { createFrameCompressor, FRAME_BOUND, FRAME_LENGTH, type FrameCompressor } from './zstd/frames.ts';
import { encodeSeekTable, type Frame } from './zstd/seek-table.ts';
import { createSpool, type Spool } from './spool.ts';

/** The number of plain blocks in memory, which limits how far the network can run ahead of compression and the disk. */
const MAX_BLOCKS = 8;

/** Frames are batched until they reach this length, because each write wakes a thread. */
const WRITE_BATCH_LENGTH = 2 ** 20;

export interface ArchiveWriterOptions {
  readonly spoolPath: string;
  /** An upper estimate, which sets the size of upload parts. It is not a limit. */
  readonly maxPlainBytes: number;
  /** The age recipients. An empty list disables encryption. */
  readonly recipients: readonly string[];
  readonly signal: AbortSignal;
  /** Reserves room for a checksum that needs no key. End such an archive with `finishSelfChecking`. */
  readonly selfChecking?: boolean;
  /** Receives the plain bytes in file order, one block at a time. Must not throw, and must not retain the block. */
  readonly onPlain?: ((block: Buffer) => void) | undefined;
}

export interface ArchiveSummary {
  readonly plainBytes: number;
  readonly plainSha256: string;
  readonly storedBytes: number;
  readonly storedSha256: string;
  readonly storedCrc32: string;
  readonly encryption: 'none' | 'age';
}

/** Lets this process read the finished spool without an identity. Stays in memory. */
export interface FinishedSpool {
  readonly path: string;
  readonly frames: readonly Frame[];
  readonly key: AgeKey | undefined;
}

/** @throws WardenError `disk-full`, `disk-failed`, `config-invalid` (a recipient) */
export async function createArchiveWriter(options: ArchiveWriterOptions): Promise<ArchiveWriter> {
  options.signal.throwIfAborted();
  const age = options.recipients.length === 0 ? undefined : await createHeader(options.recipients, options.selfChecking);
  const spool = await createSpool(options.spoolPath, maxStoredBytes(options.maxPlainBytes, age?.header.length));
  return new ArchiveWriter(spool, { ...options, age });
}

interface SpoolWriterOptions
  extends Pick<ArchiveWriterOptions, 'signal' | 'onPlain'>, Partial<Pick<ArchiveWriterOptions, 'maxPlainBytes'>> {
  readonly age?: { readonly header: Buffer; readonly key: AgeKey } | undefined;
}

export class ArchiveWriter {
  /** Stores may start uploading the spool immediately. */
  readonly spool: Spool;
  readonly #compressor: FrameCompressor;
  /** The length of the first block, which is shorter for a small file. */
  readonly #blockLength: number;
  readonly #key: AgeKey | undefined;
  readonly #payload: PayloadSealer | undefined;
  readonly #signal: AbortSignal;
  readonly #onAbort: () => void;
  readonly #onPlain: ((block: Buffer) => void) | undefined;
  readonly #sha256 = createHash('sha256');
  readonly #frames: Frame[] = [];
  readonly #free: Buffer[] = [];
  /** Frames that are not written yet. */
  #compressed: Buffer[] = [];
  #compressedLength = 0;
  #blocks = 0;
  #wakeWriter: (() => void) | undefined;
  #block: Buffer | undefined;
  #used = 0;
  #hashed = 0;
  #plainBytes = 0;
  /** The pending writes of all frames, in order; never rejects. */
  #tail: Promise<void>;
  #checksums: ChecksumResult | undefined;

  constructor(spool: Spool, options: SpoolWriterOptions) {
    this.spool = spool;
    // The main thread needs a core to read from the network and to hash. With more lanes than remaining cores, the
    // lanes compete with it, which costs a thirtieth of a backup's time. The thread pool has four threads by default,
    // and one is needed for the disk. Three lanes compress more than 1 GB/s, which is faster than any member sends.
    const { maxPlainBytes = Infinity } = options;
    const lanes = Math.max(1, Math.min(3, availableParallelism() - 1, Math.ceil(maxPlainBytes / FRAME_LENGTH)));
    this.#blockLength = Math.min(FRAME_LENGTH, maxPlainBytes);
    this.#compressor = createFrameCompressor(lanes, maxPlainBytes);
    this.#key = options.age?.key;
    this.#payload = this.#key === undefined ? undefined : createPayloadSealer(this.#key.payloadKey);
    this.#signal = options.signal;
    this.#onPlain = options.onPlain;
    this.#onAbort = () => this.#fail(asError(this.#signal.reason));
    this.#signal.addEventListener('abort', this.#onAbort, { once: true });
    this.#tail = this.#guard(() => spool.append(options.age === undefined ? [] : [options.age.header]));
    if (this.#signal.aborted) this.#onAbort();
  }

  /**
   * Writes all of `bytes`. A returned promise means that every block is in use: await it before the next call, and do
   * not modify `bytes` until then. If no promise is returned, the bytes have already been copied.
   */
  write(bytes: Buffer): void | Promise<void> {
    if (this.spool.failure !== undefined) throw this.spool.failure;
    const copiedBytes = this.#copyIn(bytes);
    if (copiedBytes < bytes.length) return this.#copyInWhenFree(bytes.subarray(copiedBytes));
  }

  /** The raw SHA-256 of all plain bytes so far; more may follow. */
  digest(): Buffer {
    this.#hash();
    return this.#sha256.copy().digest();
  }

  /** Writes the last frame and the seek table, and syncs the file. */
  async finish(): Promise<ArchiveSummary> {
    if (this.#used > 0) this.#flushBlock();
    await this.#tail;
    const table = encodeSeekTable(this.#frames);
    await this.#guard(async () => {
      await this.#writeFrames();
      await this.spool.append(this.#payload === undefined ? [table] : [...this.#payload.seal(table), ...this.#payload.end()]);
      this.#checksums = this.spool.end();
      await this.spool.sync();
    });
    this.#stop();
    if (this.spool.failure !== undefined) throw this.spool.failure;
    await this.spool.close();
    const checksums = this.#checksums!;
    return {
      plainBytes: this.#plainBytes,
      plainSha256: this.digest().toString('hex'),
      storedBytes: checksums.length,
      storedSha256: checksums.sha256,
      storedCrc32: checksums.crc32,
      encryption: this.#key === undefined ? 'none' : 'age',
    };
  }

  /** Call this only after `finish`. */
  finishedSpool(): FinishedSpool {
    if (this.#checksums === undefined) throw new Error('the spool is not finished');
    return { path: this.spool.path, frames: this.#frames, key: this.#key };
  }

  /** Closes and removes the spool. May be called at any time, including twice or after `finish`. */
  async abort(reason?: Error): Promise<void> {
    this.#fail(reason ?? new WardenError('interrupted', 'the backup was aborted'));
    await this.#tail;
    this.#stop();
    await this.spool.remove();
  }

  /** Copies as many bytes as fit in the free blocks. @returns the number of bytes copied */
  #copyIn(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length) {
      this.#block ??= this.#acquireBlock();
      if (this.#block === undefined) break;
      const copied = bytes.copy(this.#block, this.#used, at);
      at += copied;
      this.#used += copied;
      this.#plainBytes += copied;
      if (this.#used === FRAME_LENGTH) this.#flushBlock();
      else if (this.#used === this.#block.length) this.#block = Buffer.concat([this.#block], FRAME_LENGTH);
    }
    return at;
  }

  async #copyInWhenFree(bytes: Buffer): Promise<void> {
    let rest = bytes;
    while (rest.length > 0) {
      if (this.spool.failure !== undefined) throw this.spool.failure;
      const copiedBytes = this.#copyIn(rest);
      rest = rest.subarray(copiedBytes);
      if (rest.length > 0) {
        await new Promise<void>((resolve) => {
          this.#wakeWriter = resolve;
        });
      }
    }
  }

  #acquireBlock(): Buffer | undefined {
    const free = this.#free.pop();
    if (free !== undefined || this.#blocks === MAX_BLOCKS) return free;
    this.#blocks += 1;
    return Buffer.allocUnsafeSlow(this.#blocks === 1 ? this.#blockLength : FRAME_LENGTH);
  }

  /**
   * Hashes the rest of the current block: one call per block, unless `digest` is called in between.
   */
  #hash(): void {
    if (this.#block !== undefined) this.#sha256.update(this.#block.subarray(this.#hashed, this.#used));
    this.#hashed = this.#used;
  }

  /**
   * Compresses the current block, which frees it, and writes the frame after those before it.
   */
  #flushBlock(): void {
    this.#hash();
    const block = this.#block!;
    const plainLength = this.#used;
    this.#block = undefined;
    this.#used = 0;
    this.#hashed = 0;
    const plain = block.subarray(0, plainLength);
    const frame = this.#compressor.compress(plain);
    frame.catch(() => undefined); // awaited below
    // In the meantime, compression runs in other threads.
    this.#onPlain?.(plain);
    this.#tail = this.#tail.then(() =>
      this.#guard(async () => {
        const stored = await frame;
        this.#free.push(block);
        this.#wake();
        this.#frames.push({ storedLength: stored.length, plainLength });
        this.#compressed.push(stored);
        this.#compressedLength += stored.length;
        if (this.#compressedLength >= WRITE_BATCH_LENGTH) await this.#writeFrames();
      }),
    );
  }

  async #writeFrames(): Promise<void> {
    const frames = this.#compressed;
    if (frames.length === 0) return;
    this.#compressed = [];
    this.#compressedLength = 0;
    if (this.#payload === undefined) await this.spool.append(frames);
    else {
      const chunks = frames.flatMap((frame) => this.#payload!.seal(frame));
      await this.spool.append(chunks);
      // OpenSSL returns each chunk in a new ArrayBuffer. V8 would let 60 MiB of them accumulate.
      chunks.forEach(release);
    }
    for (const frame of frames) this.#compressor.done(frame);
  }

  async #guard(step: () => Promise<void>): Promise<void> {
    if (this.spool.failure !== undefined) return;
    try {
      await step();
    } catch (error) {
      this.#fail(asError(error));
    }
  }

  #fail(error: Error): void {
    this.spool.fail(error);
    this.#wake();
  }

  #wake(): void {
    const wake = this.#wakeWriter;
    this.#wakeWriter = undefined;
    wake?.();
  }

  #stop(): void {
    this.#signal.removeEventListener('abort', this.#onAbort);
    this.#compressor.close();
    this.#free.length = 0;
  }
}

/** An upper bound for the length of the spool. */
function maxStoredBytes(plainBytes: number, headerLength: number | undefined): number {
  const frames = Math.ceil(plainBytes / FRAME_LENGTH);
  const stored = frames * FRAME_BOUND + encodeSeekTable([]).length + frames * 8;
  return headerLength === undefined ? stored : headerLength + payloadStoredLength(stored);
}
