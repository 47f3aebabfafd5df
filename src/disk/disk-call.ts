/** Tracks one call to a disk, from its wait for a thread until it returns. Its caller may stop waiting long before that. */
import { WardenError } from '../errors.ts';
import { formatDurationShort } from '../util/units.ts';
import type { ThreadLimit } from './thread-limit.ts';

/** After an abort, a call gets this long to clean up. */
const ABORT_GRACE_MS = 2_000;

export interface Closable {
  readonly close: () => Promise<void>;
}

export interface Disk {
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

export function isHung({ hanging, notBeforeMs }: Disk): boolean {
  return hanging > 0 || performance.now() < notBeforeMs;
}

export interface CallLimit {
  readonly timeoutMs: number;
  /** Is called at the timeout. It may return a longer one, which counts from the start of the call. */
  readonly extend?: (() => number | undefined) | undefined;
}

export class DiskCall {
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

export function hungDiskError(directory: string, forMs?: number): WardenError {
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
