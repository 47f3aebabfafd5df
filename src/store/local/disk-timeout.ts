/**
 * Applies timeouts to calls to an unresponsive disk, such as a hung NFS mount. No signal interrupts a call that is
 * blocked in the kernel: it keeps one of the four pool threads that Node uses for file I/O, DNS lookups and
 * compression. While one call hangs, further calls to its disk are therefore rejected.
 */
import { dirname } from 'node:path';
import { formatDurationShort } from '../../util/units.ts';
import { WardenError } from '../../errors.ts';
import { awaitStore } from '../awaited-stores.ts';
import { Semaphore } from '../semaphore.ts';
import { ThreadLimit } from './thread-limit.ts';

/** A sync is slow while other processes write. The kernel also reports a hung task after this time. */
const DISK_TIMEOUT_MS = 2 * 60_000;
/** In bytes per second. A network share that is slower counts as hung. */
const MIN_SYNC_RATE = 100_000;
/** Allows for a sync of many megabytes at that rate. */
export const SYNC_TIMEOUT_MS = 10 * 60_000;
/** After an abort, a call gets this long to clean up. */
const ABORT_GRACE_MS = 2_000;
/** Replaces the timeouts of a store after a signal. A slow disk still gets to remove its temporary files. */
const SIGNAL_TIMEOUT_MS = 10_000;
/** The delay after the daemon has reported the disk as hung. A job that runs for hours then retries the disk. */
const HUNG_DISK_RETRY_MS = 60_000;

interface Closable {
  readonly close: () => Promise<void>;
}

interface RunningCall {
  /** A time on the monotonic clock. */
  readonly sinceMs: number;
  /** Treats the call as timed out. */
  readonly hang: () => void;
  readonly signal: AbortSignal | undefined;
  /** Resolves when the call has returned or timed out. */
  readonly ended: Promise<void>;
}

interface Disk {
  readonly directory: string;
  /** The name of the store in this directory. */
  store?: string | undefined;
  /** The calls with a timeout that have begun. */
  readonly running: Set<RunningCall>;
  /** The files that could not be closed while the disk hung. */
  readonly unclosed: Closable[];
  /** Each function stops one caller from waiting. */
  readonly waits: Set<() => void>;
  /** The number of hung calls whose callers have stopped waiting. */
  hanging: number;
  /** A time on the monotonic clock. */
  notBeforeMs: number;
  /** Only stores have it. */
  threads?: ThreadLimit;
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
  if (isHung(disk)) return Promise.reject(hungDiskError(disk.directory));
  const hasTimeout = timeoutMs !== Infinity;
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const end = Promise.withResolvers<void>();
  let running: RunningCall | undefined;
  let isAbandoned = false;
  let isHanging = false;
  let graceTimer: NodeJS.Timeout | undefined;
  let timeoutTimer: NodeJS.Timeout | undefined;

  function begin(): Promise<T> {
    if (isAbandoned || isHung(disk)) return Promise.reject(hungDiskError(disk.directory));
    if (hasTimeout) {
      timeoutTimer = setTimeout(hang, timeoutMs);
      running = { sinceMs: performance.now(), hang, signal, ended: end.promise };
      disk.running.add(running);
    }
    return call();
  }
  function beginWithThread(): Promise<T> {
    return hasTimeout && disk.threads !== undefined ? disk.threads.run(begin) : begin();
  }
  function beginInTurn(): Promise<T> {
    return disk.queue === undefined ? beginWithThread() : disk.queue.run(beginWithThread);
  }
  function hang(): void {
    if (isHanging) return;
    isHanging = true;
    disk.hanging += 1;
    stopWaiting(hungDiskError(disk.directory, timeoutMs));
    stopTimeout();
    // Queued calls would otherwise wait for as long as the disk hangs.
    const hasQueue = disk.queue !== undefined || disk.threads !== undefined;
    if (hasQueue) for (const other of disk.waits) other();
  }
  function onAbort(): void {
    graceTimer = setTimeout(() => stopWaiting(signal?.reason as Error), ABORT_GRACE_MS);
  }
  /** The timeout keeps running, because the call may still turn out to hang. */
  function stopWaiting(error: Error): void {
    isAbandoned = true;
    stopListening();
    timeoutTimer?.unref();
    reject(error);
  }
  function stopListening(): void {
    clearTimeout(graceTimer);
    signal?.removeEventListener('abort', onAbort);
    disk.waits.delete(hang);
  }
  function stopTimeout(): void {
    clearTimeout(timeoutTimer);
    if (running !== undefined) disk.running.delete(running);
    end.resolve();
  }
  function settled(): void {
    if (isHanging) disk.hanging -= 1;
    if (!isHung(disk)) disk.unclosed.splice(0).forEach(closeLate);
    stopListening();
    stopTimeout();
  }

  disk.waits.add(hang);
  signal?.addEventListener('abort', onAbort, { once: true });
  if (signal?.aborted === true) onAbort();
  const result = queued ? afterAbortedCalls(disk, beginInTurn) : beginWithThread();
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
  return awaitStore(hasTimeout ? disk.store : undefined, promise);
}

/**
 * An aborted call that has not returned may be blocked. Waiting for it takes no further thread, and ends at its timeout.
 * A command thus waits for a hung disk once, however many of its steps give up earlier.
 */
function afterAbortedCalls<T>(disk: Disk, begin: () => Promise<T>): Promise<T> {
  const aborted = [...disk.running].filter(({ signal }) => signal?.aborted === true);
  return aborted.length === 0 ? begin() : Promise.all(aborted.map(({ ended }) => ended)).then(begin);
}

function isHung({ hanging, notBeforeMs }: Disk): boolean {
  return hanging > 0 || performance.now() < notBeforeMs;
}

/** Returns the timeout for a sync of this many bytes. */
export function syncTimeoutOf(bytes: number): number {
  return Math.min(SYNC_TIMEOUT_MS, DISK_TIMEOUT_MS + Math.floor(bytes / MIN_SYNC_RATE) * 1000);
}

/**
 * A file on a hung disk is kept until the disk responds. The garbage collector would close it on the main thread.
 * @throws WardenError `disk-failed`, or the error of a write that a network file system reports only now
 */
export function closeFile(path: string, handle: Closable): Promise<void> {
  const disk = diskOf(path);
  if (isHung(disk)) disk.unclosed.push(handle);
  return withDiskTimeout(path, () => handle.close());
}

/** Like {@link closeFile}, but never rejects. Use it if a failure cannot invalidate earlier reads and writes. */
export async function closeOnDisk(path: string, handle: Closable): Promise<void> {
  await closeFile(path, handle).catch(() => undefined);
}

/** After a signal, this keeps a command from waiting for the timeout of a hung store. Call it repeatedly. */
export function abandonBlockedStores(): void {
  const nowMs = performance.now();
  for (const disk of disks.values()) {
    const blocked = [...disk.running].filter(({ sinceMs }) => nowMs - sinceMs >= SIGNAL_TIMEOUT_MS);
    if (disk.store !== undefined) for (const { hang } of blocked) hang();
  }
}

/** Fails all pending calls for these directories, after the daemon has detected that their disks hang. */
export function markDisksHung(directories: readonly string[]): void {
  for (const directory of directories) {
    const disk = diskOf(directory);
    disk.notBeforeMs = performance.now() + HUNG_DISK_RETRY_MS;
    for (const hang of disk.waits) hang();
  }
}

/** Registers a directory, so that all files below it count as one disk. */
export function registerDisk(directory: string, store?: string): void {
  const disk = disks.get(directory) ?? newDisk(directory);
  disks.set(directory, disk);
  if (store === undefined) return;
  disk.store = store;
  disk.threads ??= new ThreadLimit();
}

/** Makes the target of a store's symbolic links count as the store's disk. */
export function registerResolvedPath(directory: string, resolved: string): void {
  disks.set(resolved, diskOf(directory));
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
  return { directory, running: new Set(), unclosed: [], waits: new Set(), hanging: 0, notBeforeMs: -Infinity };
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
