import type { Config } from './config/types.ts';
import type { Logger } from './telemetry/logger.ts';

/** The context that every job receives, both in a command and in the daemon. */
export interface JobContext {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Reports progress to the terminal, the log and the watchdog. Call it at most a few times per second. */
  readonly progress: (event: ProgressEvent) => void;
  /** Aborted when other daemon jobs are waiting for this job, which should then skip all work that can be deferred. */
  readonly yieldSignal?: AbortSignal | undefined;
  /** Returns the flags that `etcd-warden ARGS` lacks to reach the same cluster and stores. Undefined in the daemon. */
  readonly flagsFor?: ((args: readonly string[]) => readonly string[]) | undefined;
  /** Returns the current time. Tests replace it. */
  readonly now: () => Date;
}

export interface ProgressEvent {
  /** A short name such as `stream` or `defrag`. The API exposes step names. */
  readonly step: string;
  /** One human-readable sentence. */
  readonly message?: string;
  readonly bytes?: number;
  readonly totalBytes?: number;
  /** The store or member that the step works on. */
  readonly subject?: string;
  /** The step is taking much longer than predicted. */
  readonly overdue?: boolean;
  /** The `RecordingReport` of a `record` job. */
  readonly changes?: object;
  /** The step has finished, and `message` is its result. The terminal keeps this line. */
  readonly finished?: boolean;
}
