/**
 * Applies timeouts to calls to an unresponsive disk, such as a hung NFS mount. No signal interrupts a call that is blocked in
 * the kernel: it keeps one of the four pool threads that Node uses for file I/O, DNS lookups and compression. While one call
 * hangs, further calls to its disk are therefore rejected.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { dirname } from 'node:path';
import { WardenError } from '../errors.ts';
import { Semaphore } from '../util/semaphore.ts';
import { formatDurationShort } from '../util/units.ts';
import { getOrCreate } from '../util/values.ts';
import { awaitStore } from './awaited-stores.ts';

/** A sync is slow while other processes write. The kernel also reports a hung task after this time. */
const DISK_TIMEOUT_MS = 2 * 60_000;
/** In bytes per second. A network share that is slower counts as hung. */
const MIN_SYNC_RATE = 100_000;
/** Allows for a sync of many megabytes at that rate. The last working store of a backup gets it for every call. */
export const SYNC_TIMEOUT_MS = 10 * 60_000;
/** Replaces the timeouts of a store after a signal. A slow disk still gets to remove its temporary files. */
const SIGNAL_TIMEOUT_MS = 10_000;
/** The delay after the daemon has reported the disk as hung. A job that runs for hours then retries the disk. */
const HUNG_DISK_RETRY_MS = 60_000;
/** The pool has four threads. A backup needs three calls at a time, because two of them may be long syncs. */
const MAX_CALLS_PER_STORE = 3;

const disks = new Map<string, Disk>();
/** The disks by device: see {@link serializeDiskCalls}. */
const disksByDevice = new Map<string, Disk>();

interface WaitOptions {
  /** Defaults to two minutes. Use Infinity for work that may wait for something other than the disk. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Set if the call is not nested in another call, so that it can wait for aborted calls. */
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
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const diskCall = new DiskCall(disk, limitOf(disk, timeoutMs), signal, reject);
  const { hasTimeout } = diskCall;
  const begin = (): Promise<T> => diskCall.begin(call);
  const beginWithThread = (): Promise<T> => (hasTimeout && disk.threads !== undefined ? disk.threads.run(begin) : begin());

  const result = queued ? afterAbortedCalls(disk, beginWithThread) : beginWithThread();
  result.then(
    (value) => {
      diskCall.finish(value);
      resolve(value);
    },
    (error: unknown) => {
      diskCall.finish();
      reject(error);
    },
  );
  return awaitStore(hasTimeout ? disk.store : undefined, promise);
}

/** The other stores may fail while the call runs, so the decision waits for its timeout. */
function limitOf({ store }: Disk, timeoutMs: number): CallLimit {
  const working = currentWorkingStores();
  if (store === undefined || working === undefined || timeoutMs < DISK_TIMEOUT_MS) return { timeoutMs };
  const extend = (): number | undefined => {
    if (working.isLast(store)) return SYNC_TIMEOUT_MS;
    // Of two stores that time out together, the second one goes on.
    working.recordFailure(store);
    return undefined;
  };
  return { timeoutMs, extend };
}

/**
 * An aborted call that has not returned may be blocked. Waiting for it takes no further thread, and ends at its timeout.
 * A command thus waits for a hung disk once, however many of its steps give up earlier.
 */
function afterAbortedCalls<T>(disk: Disk, begin: () => Promise<T>): Promise<T> {
  const aborted = [...disk.running.keys()].filter(({ isAborted }) => isAborted);
  return aborted.length === 0 ? begin() : Promise.all(aborted.map(({ ended }) => ended)).then(begin);
}

/** Returns the timeout for a sync of this many bytes. It is shorter only where another store may take over the backup. */
export function syncTimeoutOf(path: string, bytes: number): number {
  const isStoreOfBackup = currentWorkingStores() !== undefined && diskOf(path).store !== undefined;
  if (!isStoreOfBackup) return SYNC_TIMEOUT_MS;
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
    if (disk.store === undefined) continue;
    const blocked = [...disk.running].filter(([, sinceMs]) => nowMs - sinceMs >= SIGNAL_TIMEOUT_MS);
    for (const [call] of blocked) call.markHung();
  }
}

/** Fails all pending calls for these directories, after the daemon has detected that their disks hang. */
export function markDisksHung(directories: readonly string[]): void {
  for (const directory of directories) {
    const disk = diskOf(directory);
    disk.notBeforeMs = performance.now() + HUNG_DISK_RETRY_MS;
    for (const call of disk.awaited) call.markHung();
  }
}

/** Registers a directory, so that all files below it count as one disk. */
export function registerDisk(directory: string, store?: string): void {
  const disk = getOrCreate(disks, directory, () => newDisk(directory));
  if (store === undefined) return;
  disk.store = store;
  disk.threads ??= new ThreadLimit(MAX_CALLS_PER_STORE);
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
  const disk = getOrCreate(disksByDevice, device, () => ({ ...newDisk(directory), threads: new ThreadLimit(1) }));
  disks.set(directory, disk);
}

function newDisk(directory: string): Disk {
  return { directory, running: new Map(), unclosed: [], awaited: new Set(), hanging: 0, notBeforeMs: -Infinity };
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

// Tracks one call to a disk, from its wait for a thread until it returns. Its caller may stop waiting long before that.

/** After an abort, a call gets this long to clean up. */
const ABORT_GRACE_MS = 2_000;

interface Closable {
  readonly close: () => Promise<void>;
}

interface Disk {
  readonly directory: string;
  /** The name of the store in this directory. */
  store?: string | undefined;
  /** The calls whose timeout is running, each with its start on the monotonic clock. */
  readonly running: Map<DiskCall, number>;
  /** The files that could not be closed while the disk hung. */
  readonly unclosed: Closable[];
  /** The calls whose callers are still waiting. */
  readonly awaited: Set<DiskCall>;
  /** The number of hung calls whose callers have stopped waiting. */
  hanging: number;
  /** A time on the monotonic clock. */
  notBeforeMs: number;
  /** Only stores have it. */
  threads?: ThreadLimit;
}

function isHung({ hanging, notBeforeMs }: Disk): boolean {
  return hanging > 0 || performance.now() < notBeforeMs;
}

interface CallLimit {
  readonly timeoutMs: number;
  /** Is called at the timeout. It may return a longer one, which counts from the start of the call. */
  readonly extend?: (() => number | undefined) | undefined;
}

class DiskCall {
  readonly #disk: Disk;
  readonly #extend: CallLimit['extend'];
  #timeoutMs: number;
  readonly #signal: AbortSignal | undefined;
  readonly #end = Promise.withResolvers<void>();
  readonly #rejectCaller: (error: Error) => void;
  /** The caller has stopped waiting. */
  #isAbandoned = false;
  #isHanging = false;
  #graceTimer: NodeJS.Timeout | undefined;
  #timeoutTimer: NodeJS.Timeout | undefined;

  /** @param rejectCaller is called if the caller must not wait any longer */
  constructor(disk: Disk, { timeoutMs, extend }: CallLimit, signal: AbortSignal | undefined, rejectCaller: (error: Error) => void) {
    this.#disk = disk;
    this.#timeoutMs = timeoutMs;
    this.#extend = extend;
    this.#signal = signal;
    this.#rejectCaller = rejectCaller;
    disk.awaited.add(this);
    signal?.addEventListener('abort', this.#startGracePeriod, { once: true });
    if (this.isAborted) this.#startGracePeriod();
  }

  get hasTimeout(): boolean {
    return this.#timeoutMs !== Infinity;
  }

  get isAborted(): boolean {
    return this.#signal?.aborted === true;
  }

  /** Resolves when the call has returned or timed out. */
  get ended(): Promise<void> {
    return this.#end.promise;
  }

  /** Starts the timeout and the work, unless the caller or the disk was lost while the call waited for its turn. */
  begin<T>(work: () => Promise<T>): Promise<T> {
    const disk = this.#disk;
    if (this.#isAbandoned || isHung(disk)) return Promise.reject(hungDiskError(disk.directory));
    if (this.hasTimeout) {
      this.#timeoutTimer = setTimeout(this.#onTimeout, this.#timeoutMs);
      disk.running.set(this, performance.now());
    }
    return work();
  }

  /** Treats the call as timed out. Its disk counts as hung until the call returns. */
  markHung(): void {
    if (this.#isHanging) return;
    const disk = this.#disk;
    this.#isHanging = true;
    disk.hanging += 1;
    this.#abandon(hungDiskError(disk.directory, this.#timeoutMs));
    this.#stopTimeout();
    // Queued calls would otherwise wait for as long as the disk hangs.
    if (disk.threads !== undefined) for (const other of disk.awaited) other.markHung();
  }

  /** Records that the call has returned. @param result undefined if it has failed */
  finish(result?: unknown): void {
    const disk = this.#disk;
    if (this.#isHanging) disk.hanging -= 1;
    if (!isHung(disk)) disk.unclosed.splice(0).forEach(closeLate);
    this.#stopListening();
    this.#stopTimeout();
    if (this.#isAbandoned) closeLate(result);
  }

  readonly #onTimeout = (): void => {
    const longerMs = this.#isAbandoned ? undefined : this.#extend?.();
    if (longerMs === undefined || longerMs <= this.#timeoutMs) {
      this.markHung();
      return;
    }
    this.#timeoutTimer = setTimeout(() => this.markHung(), longerMs - this.#timeoutMs);
    this.#timeoutMs = longerMs;
  };

  readonly #startGracePeriod = (): void => {
    this.#graceTimer = setTimeout(() => this.#abandon(this.#signal?.reason as Error), ABORT_GRACE_MS);
  };

  /** The timeout keeps running, because the call may still turn out to hang. */
  #abandon(error: Error): void {
    this.#isAbandoned = true;
    this.#stopListening();
    this.#timeoutTimer?.unref();
    this.#rejectCaller(error);
  }

  #stopListening(): void {
    clearTimeout(this.#graceTimer);
    this.#signal?.removeEventListener('abort', this.#startGracePeriod);
    this.#disk.awaited.delete(this);
  }

  #stopTimeout(): void {
    clearTimeout(this.#timeoutTimer);
    this.#disk.running.delete(this);
    this.#end.resolve();
  }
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

// Limits the calls to one disk. It may hang at any moment, and must then leave a pool thread for the other stores.

interface Slot {
  readonly limit: ThreadLimit;
  /** Work that a call has started may outlast it. */
  isHeld: boolean;
}

const currentSlot = new AsyncLocalStorage<Slot>();

class ThreadLimit {
  readonly #semaphore: Semaphore;

  constructor(maxCalls: number) {
    this.#semaphore = new Semaphore(maxCalls);
  }

  /** A nested call uses the slot of the call that waits for it. */
  run<T>(call: () => Promise<T>): Promise<T> {
    const outer = currentSlot.getStore();
    if (outer?.limit === this && outer.isHeld) return call();
    return this.#semaphore.run(async () => {
      const slot = { limit: this, isHeld: true };
      try {
        return await currentSlot.run(slot, call);
      } finally {
        slot.isHeld = false;
      }
    });
  }
}

// Tracks which stores can still take a running backup. Giving up on a slow store helps only while another one works.

export class WorkingStores {
  readonly #listCandidates: () => readonly string[];
  readonly #failed = new Set<string>();

  constructor(listCandidates: () => readonly string[]) {
    this.#listCandidates = listCandidates;
  }

  recordFailure(store: string): void {
    this.#failed.add(store);
  }

  isLast(store: string): boolean {
    return this.#listCandidates().every((name) => name === store || this.#failed.has(name));
  }
}

const current = new AsyncLocalStorage<WorkingStores>();

/** Runs one attempt of a backup. */
export function withWorkingStores<T>(listCandidates: () => readonly string[], attempt: () => T): T {
  return current.run(new WorkingStores(listCandidates), attempt);
}

export function currentWorkingStores(): WorkingStores | undefined {
  return current.getStore();
}
