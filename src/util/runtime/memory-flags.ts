/** V8 flags for processes that stream gigabytes of data. They take effect only at process start. */

/**
 * By default V8 accumulates up to 64 MiB of garbage, which no job needs. The first flag lowers that to 2 MiB, which one
 * thread can collect: waking helper threads costs more than they save, a tenth of a restore's CPU time. The last flag
 * stops V8 from guessing which objects are long-lived. It allocated small stream objects where only a full collection
 * frees them: 30 MiB in a 2 GiB backup.
 */
export const MEMORY_FLAGS = ['--max-semi-space-size=2', '--single-threaded-gc', '--no-allocation-site-pretenuring'];
