/**
 * Compresses plain bytes into independent zstd frames, and decodes them. Each frame carries its
 * content size and a checksum.
 */
import { promisify } from 'node:util';
import { constants, createZstdCompress, createZstdDecompress, zstdDecompress, type ZstdCompress, type ZstdDecompress } from 'node:zlib';
import { asError, WardenError } from '../../errors.ts';
import { release } from '../../store/release-buffer.ts';
import { isErrno } from '../../util/errno.ts';
import { isTruncated, parseFrameHeader } from './frame-header.ts';

/**
 * Plain bytes in each frame but the last. A point read decodes one frame; 8 MiB compressed no
 * better (measured).
 */
export const FRAME_LENGTH = 2 ** 20;

/** A damaged or malicious header must not control how much memory we allocate. This is zstd's own default limit. */
export const MAX_FRAME_LENGTH = 128 * 2 ** 20;

/**
 * On etcd's data, level 1 compresses as well as level 3 at 1.8 times the speed
 * (docs/contributing/decisions/formats-and-stores.md).
 */
const LEVEL = 1;

/**
 * The hash table and window are sized to fit in the CPU caches. On etcd data they compress as well as the level's
 * defaults, in 8% less time.
 */
const HASH_LOG = 13;
const WINDOW_LOG = 18;

/**
 * If the output buffer has space for the longest possible frame, zstd compresses directly into it; otherwise zstd
 * copies its input and its output. Frames share a buffer, so the last frames in each buffer are copied. At half this
 * length, that makes a backup 5% slower; twice this length gains nothing noticeable.
 */
const OUTPUT_BUFFER = 4 * FRAME_LENGTH;

/** An upper bound on the stored length of any frame that we write: ZSTD_COMPRESSBOUND plus header, checksum and a margin. */
export const FRAME_BOUND = FRAME_LENGTH + (FRAME_LENGTH >> 8) + 1024;

export interface FrameCompressor {
  /** Returns one complete frame. `plain` must not change until then. */
  compress(plain: Buffer): Promise<Buffer>;
  /**
   * Call this for each frame that is no longer needed, in the order of `compress`. It frees full output buffers, which
   * V8 would otherwise let accumulate while running garbage collection constantly.
   */
  done(frame: Buffer): void;
  close(): void;
}

/** @param maxPlainBytes the expected maximum number of plain bytes. Without it, compressing a few kilobytes would allocate 5 MiB. */
export function createFrameCompressor(lanes: number, maxPlainBytes = Infinity): FrameCompressor {
  const outputLength = maxPlainBytes < FRAME_LENGTH ? FRAME_BOUND - FRAME_LENGTH + maxPlainBytes : OUTPUT_BUFFER;
  // ZSTD_e_end after every write makes each write one complete frame. Because zstd receives all input in one call, it
  // records the content size in the frame (ZSTD_CCtx_init_compressStream2).
  const streamOptions = {
    params: {
      [constants.ZSTD_c_compressionLevel]: LEVEL,
      [constants.ZSTD_c_hashLog]: HASH_LOG,
      [constants.ZSTD_c_windowLog]: WINDOW_LOG,
      [constants.ZSTD_c_checksumFlag]: 1,
    },
    flush: constants.ZSTD_e_end,
    chunkSize: outputLength,
    readableHighWaterMark: 4 * FRAME_BOUND,
  };
  const pool = createLanes(lanes, () => createZstdCompress(streamOptions));
  /** The output buffer of the last frame of each lane. */
  const buffers: ArrayBufferLike[] = [];
  let turn = 0;
  return {
    done(frame) {
      const { buffer } = frame;
      turn = (turn + 1) % lanes;
      const before = buffers[turn];
      buffers[turn] = buffer;
      // Once a lane has moved to a new buffer, it no longer uses the previous one.
      if (before !== buffer && before instanceof ArrayBuffer && before.byteLength === outputLength) before.transfer(0);
      // A frame that spanned two output buffers was copied into its own buffer.
      release(frame);
    },
    async compress(plain) {
      const frame = await pool.run(plain);
      if (parseFrameHeader(frame)?.contentLength !== plain.length) throw new Error('zstd wrote a frame without its content size');
      return frame;
    },
    close: () => pool.close(),
  };
}

/**
 * Decodes exactly one frame.
 * @param label names the frame in errors, e.g. `frame 12`
 * @throws WardenError `verification-failed`
 */
export async function decodeFrame(stored: Buffer, label: string): Promise<Buffer> {
  const header = parseFrameHeader(stored);
  if (header === undefined) throw damaged(label, 'it does not start with a zstd frame header');
  const { contentLength, windowLength } = header;
  if (Math.max(contentLength ?? 0, windowLength) > MAX_FRAME_LENGTH) throw tooLarge(label);
  // Older Node releases decode a truncated frame without an error, and so never compare its checksum (nodejs/node#64592).
  if (isTruncated(stored, header)) throw damaged(label, 'it is truncated');
  const limit = contentLength ?? MAX_FRAME_LENGTH;
  const plain = await promisify(zstdDecompress)(stored, {
    maxOutputLength: Math.max(1, limit),
    // With one byte more than the frame needs, Node allocates no second buffer.
    chunkSize: Math.max(64, Math.min(limit, FRAME_LENGTH) + 1),
  }).catch((error: unknown) => {
    const unlimited = contentLength === undefined && isErrno(error, 'ERR_BUFFER_TOO_LARGE');
    throw unlimited ? tooLarge(label) : damaged(label, asError(error).message, error);
  });
  if (contentLength !== undefined) checkLength(plain, contentLength, label);
  return plain;
}

export interface FrameDecoder {
  /**
   * Like {@link decodeFrame}, but decodes into a buffer that does not share its memory. A failure may also affect other
   * frames that are being decoded.
   */
  decode(stored: Buffer, label: string): Promise<Buffer>;
  close(): void;
}

export function createFrameDecoder(lanes: number): FrameDecoder {
  const streamOptions = { chunkSize: FRAME_LENGTH, readableHighWaterMark: 4 * FRAME_LENGTH };
  const pool = createLanes(lanes, () => createZstdDecompress(streamOptions));
  return {
    async decode(stored, label) {
      const header = parseFrameHeader(stored);
      // Only a frame of this length fills exactly one output buffer of a lane.
      const fitsLane = header?.contentLength === FRAME_LENGTH && header.windowLength <= MAX_FRAME_LENGTH;
      if (!fitsLane || isTruncated(stored, header)) return decodeFrame(stored, label);
      const plain = await pool.run(stored).catch((error: unknown) => {
        throw damaged(label, asError(error).message, error);
      });
      checkLength(plain, FRAME_LENGTH, label);
      return plain;
    },
    close: () => pool.close(),
  };
}

export function tooLarge(label: string): WardenError {
  return new WardenError('verification-failed', `${label} declares more than ${MAX_FRAME_LENGTH / 2 ** 20} MiB and is refused`, {
    hint: 'etcd-warden writes frames of 1 MiB; if another tool wrote this object, pass it as a file',
  });
}

interface Lane {
  run(input: Buffer): Promise<Buffer>;
  close(): void;
}

/**
 * Handles `count` frames at a time on the libuv thread pool. Each lane keeps its zstd context: a
 * new one per frame costs a quarter more CPU time when compressing (3.1 against 2.5 s/GiB), and a
 * third more when decoding, with 70 full garbage collections for 2 GiB. A lane is created on first use,
 * because most objects are smaller than one frame.
 */
function createLanes(count: number, createStream: () => ZstdCompress | ZstdDecompress): Lane {
  const lanes: Lane[] = [];
  let turn = 0;
  let isClosed = false;
  return {
    run(input) {
      const lane = (lanes[turn] ??= createLane(createStream()));
      turn = (turn + 1) % count;
      if (isClosed) lane.close();
      return lane.run(input);
    },
    close() {
      isClosed = true;
      for (const lane of lanes) lane.close();
    },
  };
}

/**
 * Writes one frame at a time: zstd streams drop data that follows the end of a frame in the same
 * write (nodejs/node#64741).
 */
function createLane(stream: ZstdCompress | ZstdDecompress): Lane {
  let failure: Error | undefined;
  let rejectWrite: ((error: Error) => void) | undefined;
  stream.on('error', (error) => {
    failure = error;
    rejectWrite?.(error); // the stream does not call the callback of the failed write
  });
  let last: Promise<unknown> = Promise.resolve();
  function write(input: Buffer): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      if (failure !== undefined) {
        reject(failure);
        return;
      }
      rejectWrite = reject;
      stream.write(input, (error) => {
        // A frame may span two output buffers. Without a length, Node 26 returns only the first (nodejs/node#60441).
        const output: unknown = error === null || error === undefined ? stream.read(stream.readableLength) : undefined;
        if (Buffer.isBuffer(output)) resolve(output);
        else reject(failure ?? error ?? new Error('zstd produced no output'));
      });
    });
  }
  return {
    run(input) {
      const output = last.then(() => write(input));
      last = output.catch(() => undefined); // the caller of `run` handles the error
      return output;
    },
    close: () => void stream.destroy(),
  };
}

function checkLength(plain: Buffer, declared: number, label: string): void {
  if (plain.length !== declared) throw damaged(label, `it contains ${plain.length} plain bytes, but declares ${declared}`);
}

function damaged(label: string, reason: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `${label} is damaged: ${reason}`, { cause });
}
