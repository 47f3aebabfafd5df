/** Streams an entire snapshot. A compressed snapshot is decoded as a stream, because reading it frame by frame needs more memory. */
import { createReadStream } from 'node:fs';
import { decodeBytes, decodeStream } from '../archive/decode.ts';
import { createSweeper } from '../archive/free-memory.ts';
import type { OpenOptions } from '../archive/open.ts';
import { dataKey } from '../format/object-keys.ts';
import { release } from '../store/release-buffer.ts';
import type { OpenedSnapshot } from './types.ts';

const CHUNK_BYTES = 2 ** 20;

/** Yields the decoded bytes. Each buffer is valid until the next one is requested. */
export async function* streamSnapshot(snapshot: OpenedSnapshot, options: OpenOptions): AsyncGenerator<Buffer, void, undefined> {
  const { file, backup } = snapshot;
  const sweep = createSweeper();
  let at = 0;
  if (file.compressed) {
    try {
      for await (const bytes of streamDecoded(snapshot, options)) {
        yield bytes;
        at += bytes.length;
        sweep(bytes.length);
      }
      return;
    } catch (error) {
      options.signal.throwIfAborted();
      // For a backup, file.read fails over to another copy.
      if (backup === undefined) throw error;
    }
  }
  for (; at < file.size; at += CHUNK_BYTES) {
    const bytes = await file.read(at, Math.min(CHUNK_BYTES, file.size - at), options.signal);
    yield bytes;
    sweep(CHUNK_BYTES);
    // Only an uncompressed file returns buffers that are not shared.
    if (!file.compressed) release(bytes);
  }
}

function streamDecoded({ backup, store, name }: OpenedSnapshot, options: OpenOptions): AsyncIterable<Buffer> {
  if (backup === undefined || store === undefined)
    return decodeBytes(createReadStream(name, { signal: options.signal }), name, { ...options, mayBeForeign: true });
  return decodeStream(store, dataKey(backup.cluster, backup.id, backup.manifest.stored.encryption), options);
}
