/** Lets a source build its database in place, then reads it once for both the hash and the integrity scan. */
import { createHash } from 'node:crypto';
import { readBlocks } from '../../../archive/file-access.ts';
import { createSweeper } from '../../../archive/free-memory.ts';
import { createHashThread } from '../../../archive/hash-thread.ts';
import { release } from '../../../store/release-buffer.ts';
import type { InPlaceDatabase, DatabaseRead, RestoreSource } from '../types.ts';

/** Starting a thread costs as much as hashing 50 MiB. */
const HASH_THREAD_MIN_BYTES = 256 * 2 ** 20;

/** @param onBlock receives the bytes in file order, and must not keep them */
export async function buildAndRead(
  build: NonNullable<RestoreSource['buildInto']>,
  file: InPlaceDatabase,
  onBlock: (block: Buffer) => void,
  signal: AbortSignal,
): Promise<DatabaseRead> {
  const built = await build(file, signal);
  const { databaseBytes } = built;
  const access = file.access(databaseBytes);
  const sha256 = databaseBytes < HASH_THREAD_MIN_BYTES ? undefined : createHashThread();
  const inlineHash = createHash('sha256');
  const sweep = createSweeper();
  try {
    for await (const block of readBlocks(access, signal)) {
      onBlock(block);
      sweep(block.length);
      if (sha256 === undefined) {
        inlineHash.update(block);
        release(block);
      } else await sha256.update(block as Buffer<ArrayBuffer>);
    }
    return { ...built, databaseSha256: sha256 === undefined ? inlineHash.digest('hex') : await sha256.digest(), compared: true };
  } finally {
    await sha256?.close();
  }
}
