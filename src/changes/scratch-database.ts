/**
 * A database in a scratch file. It is written in one pass, but the two meta pages at its start are written last, so
 * they stay in memory.
 */
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { PageSink } from '../boltdb/write/sink.ts';
import type { Scratch } from '../mvcc/scratch.ts';
import { damaged } from './segments/frames.ts';

export interface ScratchDatabase extends PageSink {
  /** Call this after the last page. Each read returns a new buffer. */
  access(size: number): RandomAccess;
  close(): Promise<void>;
}

export async function createScratchDatabase(scratch: Scratch): Promise<ScratchDatabase> {
  const file = await scratch.create();
  /** The offset of the first page after the meta pages. */
  let start: number | undefined;
  let metas: Buffer = Buffer.alloc(0);
  return {
    write(offset, bytes) {
      if (start === undefined) metas = Buffer.alloc((start = offset));
      if (offset < start) return void bytes.copy(metas, offset);
      if (offset !== start + file.size) throw damaged('the scratch file', `a page was written out of order at offset ${offset}`);
      return file.append(bytes);
    },
    access: (size) => ({
      size,
      async read(offset, length, signal) {
        signal?.throwIfAborted();
        if (offset >= metas.length) return file.read(offset - metas.length, length);
        const first = Buffer.from(metas.subarray(offset, offset + length));
        return first.length === length ? first : Buffer.concat([first, await file.read(0, length - first.length)]);
      },
    }),
    close: () => file.close(),
  };
}
