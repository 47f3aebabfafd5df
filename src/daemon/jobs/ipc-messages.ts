/**
 * The IPC messages between the daemon and a job's process. The job refuses to start unless both are the same build:
 * after an upgrade, the old daemon starts jobs of the new build until it is restarted.
 */
import type { ProgressEvent } from '../../context.ts';
import type { JobRequest } from './registry.ts';

/** Never change the shape of `error`: daemons of other versions read it too. */
export type ChildMessage =
  | { readonly type: 'progress'; readonly event: ProgressEvent }
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly fields: Readonly<Record<string, unknown>>;
      readonly message: string;
    }
  | { readonly type: 'result'; readonly result?: unknown }
  | {
      readonly type: 'error';
      readonly code: string;
      readonly message: string;
      readonly hint?: string | undefined;
      /** Set if the installed binary is a different build than the daemon. */
      readonly replaced?: true;
    }
  /** Wraps a message from one of the jobs that share the process. */
  | { readonly type: 'from'; readonly id: string; readonly message: ChildMessage };

export interface StartMessage {
  readonly type: 'start';
  /** The daemon's `BUILD_ID`. */
  readonly version: string;
  readonly job: JobRequest;
  /** The output of `packConfig`. It contains secrets, so it must not reach a file or the command line. */
  readonly configuration: string;
  readonly environment: Readonly<Record<string, string>>;
}

/**
 * `yield`: other jobs are waiting for this job. `hangs`: the disks of these directories are not responding. `to`: a
 * message for one of the jobs that share the process.
 *
 * `hangs` keeps its shape, because it can arrive before `start`, which compares the builds.
 */
export type ParentMessage =
  | StartMessage
  | { readonly type: 'yield' }
  | { readonly type: 'stop' }
  | { readonly type: 'hangs'; readonly folders: readonly string[] }
  | { readonly type: 'to'; readonly id: string; readonly message: StartMessage | { readonly type: 'stop' } };
