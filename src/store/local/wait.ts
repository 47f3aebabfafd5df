/**
 * Applies timeouts to calls to an unresponsive disk, such as a hung NFS mount. No signal interrupts a call that is
 * blocked in the kernel: it keeps one of the four pool threads that Node uses for file I/O, DNS lookups and
 * compression. While one call hangs, further calls to its disk are therefore rejected.
 */
import { dirname } from 'node:path';
import { formatDurationShort } from '../../config/units.ts';
import { WardenError } from '../../errors.ts';
import { Places } from '../places.ts';

/** A sync is slow while other processes write. The kernel also reports a hung task after this time. */
const LIMIT_MS = 2 * 60_000;
/** Allows for a sync of many megabytes, even on a network share that accepts only 100 kB/s. */
export const SYNC_MS = 10 * 60_000;
/** After an abort, a call gets this long to clean up. */
const LAST_MS = 2_000;
/** The delay after the daemon has reported the disk as hung. A job that runs for hours then retries the disk. */
const AGAIN_MS = 60_000;

interface Disk {
  readonly folder: string;
  /** Each function stops one caller from waiting. */
  readonly waits: Set<() => void>;
  /** The number of hung calls whose callers have stopped waiting. */
  hanging: number;
  /** A time on the monotonic clock. */
  notBeforeMs: number;
  /** Undefined if calls to this disk are not serialized. */
  readonly turns?: Places;
}

/** The disks by directory. */
const disks = new Map<string, Disk>();
/** The disks by device: see {@link takeTurns}. */
const shared = new Map<string, Disk>();

interface WaitOptions {
  /** Defaults to two minutes. Use Infinity for work that may wait for something other than the disk. */
  readonly limitMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Set if the call is not nested in another call, so that it can wait in the queue. */
  readonly inTurn?: boolean;
}

/**
 * @param path a store, or a file in its directory
 * @throws WardenError `disk-failed` if the disk does not respond in time, or the signal's reason shortly after an abort
 */
export function fromDisk<T>(
  path: string,
  call: () => Promise<T>,
  { limitMs = LIMIT_MS, signal, inTurn = false }: WaitOptions = {},
): Promise<T> {
  const disk = diskOf(path);
  if (disk.hanging > 0 || performance.now() < disk.notBeforeMs) return Promise.reject(hangs(disk.folder));
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  let left = false;
  let isHanging = false;
  let last: NodeJS.Timeout | undefined;
  const leave = (error: Error): void => {
    left = true;
    stop();
    reject(error);
  };
  const hang = (): void => {
    isHanging = true;
    disk.hanging += 1;
    leave(hangs(disk.folder, limitMs));
    // Queued calls would otherwise wait for as long as the disk hangs.
    if (disk.turns !== undefined) for (const other of disk.waits) other();
  };
  const onAbort = (): void => void (last = setTimeout(() => leave(signal?.reason as Error), LAST_MS));
  let limit: NodeJS.Timeout | undefined;
  const begin = (): Promise<T> => {
    if (left) return Promise.reject(hangs(disk.folder));
    if (limitMs !== Infinity) limit = setTimeout(hang, limitMs);
    return call();
  };
  function stop(): void {
    clearTimeout(limit);
    clearTimeout(last);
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
  const answer = inTurn && disk.turns !== undefined ? disk.turns.run(begin) : begin();
  answer.then(
    (value) => {
      settled();
      if (left) closeLate(value);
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
  await fromDisk(path, () => handle.close()).catch((error: unknown) => {
    if (!(error instanceof WardenError)) throw error;
  });
}

/** Fails all pending calls for these directories, after the daemon has detected that their disks hang. */
export function disksHang(folders: readonly string[]): void {
  for (const folder of folders) {
    const disk = diskOf(folder);
    disk.notBeforeMs = performance.now() + AGAIN_MS;
    for (const hang of disk.waits) hang();
  }
}

/** Registers a store directory, so that all files below it count as one disk. */
export function nameDisk(folder: string): void {
  if (!disks.has(folder)) disks.set(folder, newDisk(folder));
}

/**
 * Serializes the calls of all stores on a device, so that a hung device occupies only one thread. This is for a process
 * that serves many clusters.
 */
export function takeTurns(folder: string, device: string): void {
  let disk = shared.get(device);
  if (disk === undefined) shared.set(device, (disk = { ...newDisk(folder), turns: new Places(1) }));
  disks.set(folder, disk);
}

function newDisk(folder: string): Disk {
  return { folder, waits: new Set(), hanging: 0, notBeforeMs: -Infinity };
}

function diskOf(path: string): Disk {
  for (let at = path; ; at = dirname(at)) {
    const known = disks.get(at);
    if (known !== undefined) return known;
    if (at === dirname(at)) break;
  }
  const folder = dirname(path);
  nameDisk(folder);
  return disks.get(folder)!;
}

function hangs(folder: string, forMs?: number): WardenError {
  const long = forMs === undefined || forMs === Infinity ? '' : ` for ${formatDurationShort(forMs)}`;
  return new WardenError('disk-failed', `the disk of ${folder} has not responded${long}`, {
    hint: 'check the disk or the file server, and the kernel log; processes that are blocked on it cannot be killed',
  });
}

/** Closes a file that was opened after the caller stopped waiting. */
function closeLate(value: unknown): void {
  if (typeof value === 'object' && value !== null && 'close' in value && typeof value.close === 'function')
    void Promise.resolve((value.close as () => unknown)()).catch(() => undefined);
}
