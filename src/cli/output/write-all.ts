/** Writes a long result in few system calls. There can be millions of lines, and one call for each would dominate the run time. */
import type { Output } from './terminal.ts';

const CHUNK_LENGTH = 64 * 1024;

/** A terminal gets each piece at once. If `pieces` fails, the pieces before the failure are still written. */
export async function writeAll(output: Pick<Output, 'write' | 'terminal'>, pieces: AsyncIterable<string>): Promise<void> {
  let pending = '';
  function flush(): Promise<void> {
    const chunk = pending;
    pending = '';
    return output.write(chunk);
  }
  try {
    for await (const piece of pieces) {
      pending += piece;
      if (output.terminal || pending.length >= CHUNK_LENGTH) await flush();
    }
  } finally {
    if (pending !== '') await flush();
  }
}
