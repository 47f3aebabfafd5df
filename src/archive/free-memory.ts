/**
 * Collects unreferenced network buffers early. They live outside the V8 heap, so V8 sees only small objects and lets 70
 * MB of buffers accumulate. Collecting the young generation every few megabytes reuses their pages. On a 513 MB stream,
 * memory peaked at 119 MiB instead of 180 (106 before the stream started), with a quarter less CPU time.
 * `--max-semi-space-size` has the same effect, but only if it is set at process start.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

type Collect = (options: { readonly type: 'minor' | 'major' }) => void;

/** 24 MiB means 90 collections of 1 to 3 ms for a database of 2 GiB. */
const GC_INTERVAL_BYTES = 24 * 1024 * 1024;

let collect: Collect | undefined;

/** @returns a function to call with the length of each buffer that is no longer needed */
export function createSweeper(free: Collect = collector()): (bytes: number) => void {
  let bytesSinceGc = 0;
  return (bytes) => {
    bytesSinceGc += bytes;
    if (bytesSinceGc < GC_INTERVAL_BYTES) return;
    bytesSinceGc = 0;
    free({ type: 'minor' });
  };
}

/**
 * Frees all dead objects and their buffers. Call this between two steps that both need much memory.
 */
export function collectGarbage(): void {
  collector()({ type: 'major' });
}

/**
 * Enables `gc` for one new context only. This also disables concurrent marking: in about every third run, its threads
 * kept running as long as buffers arrived, and spent 3 CPU seconds on a 20 MiB heap during a 2 GiB backup.
 */
function collector(): Collect {
  if (collect !== undefined) return collect;
  setFlagsFromString('--no-concurrent-marking');
  setFlagsFromString('--expose-gc');
  const found: unknown = runInNewContext('gc');
  setFlagsFromString('--no-expose-gc');
  return (collect = typeof found === 'function' ? (found as Collect) : () => {});
}
