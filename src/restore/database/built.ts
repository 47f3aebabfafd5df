/** Lets a source build its database in place, then reads it once for both the hash and the integrity scan. */
import { createHash } from 'node:crypto';
import { createSweeper } from '../../archive/free-memory.ts';
import { createHashThread } from '../../archive/hash-thread.ts';
import { release } from '../../store/release.ts';
import type { BuiltInPlace, DatabaseRead, RestoreSource } from '../types.ts';

const STEP = 2 ** 20;

/** Starting a thread costs as much as hashing 50 MiB. */
const THREAD_FROM = 256 * 2 ** 20;

/** @param take receives the bytes in file order, and must not keep them */
export async function buildAndRead(
  build: NonNullable<RestoreSource['buildInto']>,
  file: BuiltInPlace,
  take: (block: Buffer) => void,
  signal: AbortSignal,
): Promise<DatabaseRead> {
  const built = await build(file, signal);
  const { databaseBytes } = built;
  const access = file.access(databaseBytes);
  const sha256 = databaseBytes < THREAD_FROM ? undefined : createHashThread();
  const here = createHash('sha256');
  const sweep = createSweeper();
  const read = (at: number): Promise<Buffer> => access.read(at, Math.min(STEP, databaseBytes - at), signal);
  try {
    let next = read(0);
    for (let at = 0; at < databaseBytes; at += STEP) {
      const block = await next;
      if (at + STEP < databaseBytes) (next = read(at + STEP)).catch(() => undefined); // awaited in the next iteration
      take(block);
      sweep(block.length);
      if (sha256 === undefined) {
        here.update(block);
        release(block);
      } else await sha256.update(block as Buffer<ArrayBuffer>);
    }
    return { ...built, databaseSha256: sha256 === undefined ? here.digest('hex') : await sha256.digest(), compared: true };
  } finally {
    await sha256?.close();
  }
}
