/** Decodes a frame of any length as a stream. The `zstd` command writes a whole file as one frame. */
import { Readable } from 'node:stream';
import { constants, createZstdDecompress } from 'node:zlib';
import { asError, refused, usageError, WardenError } from '../../errors.ts';
import { isErrno } from '../../util/errno.ts';
import { formatBytes } from '../../util/units.ts';
import type { ByteQueue } from '../byte-queue.ts';
import type { FrameHeader } from './frame-header.ts';
import { MAX_FRAME_LENGTH } from './frames.ts';
import type { Frame } from './seek-table.ts';
import { passFrame } from './split-stream.ts';

/** `zstd --long=31` has the largest window that zstd writes. */
const MAX_WINDOW_LOG = 31;
/** Lets a decoder accept every window. {@link requireWindow} bounds its memory. */
export const ANY_WINDOW = { [constants.ZSTD_d_windowLogMax]: MAX_WINDOW_LOG };
const OUTPUT_LENGTH = 2 ** 18;

/**
 * Yields the plain bytes of the frame at the start of the queue. Only its window is in memory.
 * @returns the lengths of the frame
 * @throws WardenError `verification-failed`; `refused` or `usage` for an intact frame that cannot be decoded here
 */
export async function* decodeLongFrame(queue: ByteQueue, header: FrameHeader, label: string): AsyncGenerator<Buffer, Frame> {
  requireWindow(header, label, process.availableMemory());
  let [storedLength, plainLength] = [0, 0];
  async function* readStored(): AsyncGenerator<Buffer> {
    const chunks = passFrame(queue, header, () => {
      throw new WardenError('verification-failed', `the file ends inside ${label}`);
    });
    for await (const chunk of chunks) {
      storedLength += chunk.length;
      yield chunk;
    }
  }

  const source = Readable.from(readStored(), { highWaterMark: 1 });
  const plain = source.pipe(createZstdDecompress({ chunkSize: OUTPUT_LENGTH, params: ANY_WINDOW }));
  // pipe() does not forward errors.
  source.on('error', (error) => plain.destroy(error));
  try {
    for await (const chunk of plain as AsyncIterable<Buffer>) {
      plainLength += chunk.length;
      yield chunk;
    }
  } catch (error) {
    if (error !== source.errored) throw decoderError(error, label);
    throw error;
  } finally {
    source.destroy();
    plain.destroy();
  }
  return { storedLength, plainLength };
}

/** A window above zstd's default limit may take half of the available memory, because etcd may run on this host. */
export function requireWindow({ windowLength }: Pick<FrameHeader, 'windowLength'>, label: string, availableBytes: number): void {
  const window = formatBytes(windowLength);
  if (windowLength > 2 ** MAX_WINDOW_LOG)
    throw new WardenError('verification-failed', `${label} is damaged: it declares a window of ${window}, which zstd never writes`);
  if (windowLength > Math.max(MAX_FRAME_LENGTH, availableBytes / 2))
    throw refused(
      `${label} needs ${window} of memory to decompress, and only ${formatBytes(availableBytes)} is available`,
      'decompress the file with `zstd -d --long=31` on a host with more memory, and pass the decompressed file',
    );
}

function decoderError(error: unknown, label: string): WardenError {
  if (isErrno(error, 'ZSTD_error_dictionary_wrong'))
    return usageError(
      `${label} needs a zstd dictionary`,
      'decompress the file with `zstd -d -D DICTIONARY`, and pass the decompressed file',
    );
  return new WardenError('verification-failed', `${label} is damaged: ${asError(error).message}`, { cause: error });
}
