/**
 * Computes SHA-256 in a worker thread. Hashing is the most expensive step for the plain bytes of a backup, and no other
 * step depends on it. Buffers are transferred to the thread without copying, and freed as soon as they are hashed.
 */
import { once } from 'node:events';
import { asError } from '../errors.ts';
import { startWorker } from '../util/runtime/worker.ts';

/** The number of buffers that may be queued for the thread, so that the decoder can run ahead. */
const MAX_QUEUED_BUFFERS = 6;

export interface HashThread {
  /** Takes ownership of the buffer, which must not share its memory. Await the result before the next call. */
  update(bytes: Buffer<ArrayBuffer>): void | Promise<void>;
  /** Returns the hex digest of all bytes, and stops the thread. */
  digest(): Promise<string>;
  close(): Promise<void>;
}

/** Messages to the thread: bytes, or undefined for the end. */
export type HashInput = Uint8Array<ArrayBuffer> | undefined;
/** Messages from the thread: undefined for each hashed buffer, then the digest. */
export type HashOutput = string | undefined;

export function createHashThread(): HashThread {
  const worker = startWorker('hash-worker', import.meta.url);
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  promise.catch(() => undefined); // `digest` and `update` report the error
  let failure: Error | undefined;
  let waiting = 0;
  let wake: (() => void) | undefined;
  worker.on('message', (output: HashOutput) => {
    if (output !== undefined) resolve(output);
    else waiting -= 1;
    wake?.();
  });
  worker.on('error', (error) => {
    failure = asError(error);
    reject(failure);
    wake?.();
  });
  return {
    update(bytes) {
      if (failure !== undefined) throw failure;
      worker.postMessage(bytes satisfies HashInput, [bytes.buffer]);
      waiting += 1;
      if (waiting < MAX_QUEUED_BUFFERS) return;
      return new Promise((resolveWait) => {
        wake = () => {
          wake = undefined;
          resolveWait();
        };
      });
    },
    async digest() {
      worker.postMessage(undefined satisfies HashInput);
      const digest = await promise;
      if (worker.threadId !== -1) await once(worker, 'exit');
      return digest;
    },
    async close() {
      await worker.terminate();
    },
  };
}
