/**
 * Reads the metadata of many files in a worker thread. A synchronous `lstat` takes a tenth of the CPU time of one in
 * Node's thread pool, but on a hung disk it would block the main thread. Concurrent calls would block the whole pool.
 */
import { once } from 'node:events';
import { trackWorkerCall } from '../../util/runtime/exit.ts';
import { startWorker } from '../../util/runtime/worker.ts';

export interface StatRequest {
  readonly directory: string;
  /** Separated by slashes. */
  readonly names: string;
}

export type FileStat = readonly [size: number, modifiedMs: number, changedMs: number];

/** A file, or a small directory of files. For anything else, including errors, the caller must look for itself. */
export type StatResult = FileStat | { readonly files: (readonly [name: string, stat: FileStat])[] } | null;

export interface StatThread {
  /** Never rejects. */
  stat(directory: string, names: readonly string[]): Promise<readonly StatResult[]>;
  close(): void;
}

/** The thread starts with the first request. */
export function createStatThread(): StatThread {
  let worker: ReturnType<typeof startWorker> | undefined;
  let hasFailed = false;
  return {
    async stat(directory, names) {
      try {
        if (!hasFailed) {
          worker ??= startWorker('stat-worker', import.meta.url).on('error', () => (hasFailed = true));
          worker.ref();
          worker.postMessage({ directory, names: names.join('/') } satisfies StatRequest);
          const [json] = (await trackWorkerCall(once(worker, 'message'))) as [string];
          // A listing that its reader abandons must not keep the process alive.
          worker.unref();
          return JSON.parse(json) as StatResult[];
        }
      } catch {
        hasFailed = true; // for example, at the limit of threads
      }
      return names.map(() => null);
    },
    close: () => void worker?.terminate(),
  };
}
