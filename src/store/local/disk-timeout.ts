/**
 * Applies timeouts to calls to an unresponsive disk, such as a hung NFS mount. No signal interrupts a call that is
 * blocked in the kernel: it keeps one of the four pool threads that Node uses for file I/O, DNS lookups and
 * compression. While one call hangs, further calls to its disk are therefore rejected.
 */
import { dirname } from 'node:path';
import { formatDurationShort } from '../../util/units.ts';
import { WardenError } from '../../errors.ts';
import { Semaphore } from '../semaphore.ts';

/** A sync is slow while other processes write. The kernel also reports a hung task after this time. */
const DISK_TIMEOUT_MS = 2 * 60_000;
/** Allows for a sync of many megabytes, even on a network share that accepts only 100 kB/s. */
export const SYNC_TIMEOUT_MS = 10 * 60_000;
/** After an abort, a call gets this long to clean up. */
const ABORT_GRACE_MS = 2_000;
/** The delay after the daemon has reported the disk as hung. A job that runs for hours then retries the disk. */
const HUNG_DISK_RETRY_MS = 60_000;

interface Disk {
  readonly directory: string;
  /** Each function stops one caller from waiting. */
  readonly waits: Set<() => void>;
  /** The number of hung calls whose callers have stopped waiting. */
  hanging: number;
  /** A time on the monotonic clock. */
  notBeforeMs: number;
  /** Undefined if calls to this disk are not serialized. */
  readonly queue?: Semaphore;
}

/** The disks by directory. */
const disks = new Map<string, Disk>();
/** The disks by device: see {@link serializeDiskCalls}. */
const disksByDevice = new Map<string, Disk>();

interface WaitOptions {
  /** Defaults to two minutes. Use Infinity for work that may wait for something other than the disk. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Set if the call is not nested in another call, so that it can wait in the queue. */
  readonly queued?: boolean;
}

/**
 * @param path a store, or a file in its directory
 * @throws WardenError `disk-failed` if the disk does not respond in time, or the signal's reason shortly after an abort
 */
export function withDiskTimeout<T>(
  path: string,
  call: () => Promise<T>,
  { timeoutMs = DISK_TIMEOUT_MS, signal, queued = false }: WaitOptions = {},
): Promise<T> {
  const disk = diskOf(path);
  if (disk.hanging > 0 || performance.now() < disk.notBeforeMs) return Promise.reject(hungDiskError(disk.directory));
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  let isAbandoned = false;
  let isHanging = false;
  let graceTimer: NodeJS.Timeout | undefined;
  const stopWaiting = (error: Error): void => {
    isAbandoned = true;
    stop();
    reject(error);
  };
  const hang = (): void => {
    isHanging = true;
    disk.hanging += 1;
    stopWaiting(hungDiskError(disk.directory, timeoutMs));
    // Queued calls would otherwise wait for as long as the disk hangs.
    if (disk.queue !== undefined) for (const other of disk.waits) other();
  };
  const onAbort = (): void => void (graceTimer = setTimeout(() => stopWaiting(signal?.reason as Error), ABORT_GRACE_MS));
  let timeoutTimer: NodeJS.Timeout | undefined;
  const begin = (): Promise<T> => {
    if (isAbandoned) return Promise.reject(hungDiskError(disk.directory));
    if (timeoutMs !== Infinity) timeoutTimer = setTimeout(hang, timeoutMs);
    return call();
  };
  function stop(): void {
    clearTimeout(timeoutTimer);
    clearTimeout(graceTimer);
    signal?.removeEventListener('abort', onAbort);
    disk.waits.delete(hang);
  }
  disk.waits.add(hang);
  signal?.addEventListener('abort', onAbort, { once: true });
  if (signal?.aborted === true) onAbort();
  const settled = (): void => {
    if (isHanging) disk.hanging -= 1;
    stop();
  };
  const result = queued && disk.queue !== undefined ? disk.queue.run(begin) : begin();
  result.then(
    (value) => {
      settled();
      if (isAbandoned) closeLate(value);
      resolve(value);
    },
    (error: unknown) => {
      settled();
      reject(error);
    },
  );
  return promise;
}

/** Does not wait for a hung disk: earlier reads and writes remain valid. */
export async function closeOnDisk(path: string, handle: { readonly close: () => Promise<void> }): Promise<void> {
  await withDiskTimeout(path, () => handle.close()).catch((error: unknown) => {
    if (!(error instanceof WardenError)) throw error;
  });
}

/** Fails all pending calls for these directories, after the daemon has detected that their disks hang. */
export function markDisksHung(directories: readonly string[]): void {
  for (const directory of directories) {
    const disk = diskOf(directory);
    disk.notBeforeMs = performance.now() + HUNG_DISK_RETRY_MS;
    for (const hang of disk.waits) hang();
  }
}

/** Registers a store directory, so that all files below it count as one disk. */
export function registerDisk(directory: string): void {
  if (!disks.has(directory)) disks.set(directory, newDisk(directory));
}

/**
 * Serializes the calls of all stores on a device, so that a hung device occupies only one thread. This is for a process
 * that serves many clusters.
 */
export function serializeDiskCalls(directory: string, device: string): void {
  let disk = disksByDevice.get(device);
  if (disk === undefined) disksByDevice.set(device, (disk = { ...newDisk(directory), queue: new Semaphore(1) }));
  disks.set(directory, disk);
}

function newDisk(directory: string): Disk {
  return { directory, waits: new Set(), hanging: 0, notBeforeMs: -Infinity };
}

function diskOf(path: string): Disk {
  for (let at = path; ; at = dirname(at)) {
    const known = disks.get(at);
    if (known !== undefined) return known;
    if (at === dirname(at)) break;
  }
  const directory = dirname(path);
  registerDisk(directory);
  return disks.get(directory)!;
}

function hungDiskError(directory: string, forMs?: number): WardenError {
  const duration = forMs === undefined || forMs === Infinity ? '' : ` for ${formatDurationShort(forMs)}`;
  return new WardenError('disk-failed', `the disk of ${directory} has not responded${duration}`, {
    hint: 'check the disk or the file server, and the kernel log; processes that are blocked on it cannot be killed',
  });
}

/** Closes a file that was opened after the caller stopped waiting. */
function closeLate(value: unknown): void {
  if (typeof value === 'object' && value !== null && 'close' in value && typeof value.close === 'function')
    void Promise.resolve((value.close as () => unknown)()).catch(() => undefined);
}
