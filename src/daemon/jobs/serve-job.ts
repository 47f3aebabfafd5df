/** The job's side of the IPC channel: it receives the job, runs it, sends one result and exits. */
import { constants, setPriority } from 'node:os';
import { unpackConfig } from '../../config/pack.ts';
import type { JobContext, ProgressEvent } from '../../context.ts';
import { markDisksHung, registerDisk } from '../../disk/disk-timeout.ts';
import { asError, WardenError } from '../../errors.ts';
import { fieldsForLog, serializeError } from '../../telemetry/fields.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { exitProcess } from '../../util/runtime/exit.ts';
import { BUILD_ID } from './build-id.ts';
import { type JobRequest, JOBS, type Lane } from './registry.ts';
import { type StoreWait, StoreWaitWatcher } from './store-wait.ts';

// The IPC messages between the daemon and a job's process. The job refuses to start unless both are the same build:
// after an upgrade, the old daemon starts jobs of the new build until it is restarted.

/** Never change the shape of `error`: daemons of other versions read it too. */
export type ChildMessage =
  | { readonly type: 'progress'; readonly event: ProgressEvent }
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly fields: Readonly<Record<string, unknown>>;
      readonly message: string;
    }
  /** Without `wait`, the job has stopped waiting for stores. */
  | { readonly type: 'waits'; readonly wait?: StoreWait | undefined }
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

interface StartMessage {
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

/** If the daemon dies, the job gets this long to abort uploads and remove temporary files. */
const ORPHAN_GRACE_MS = 5_000;
const PROGRESS_INTERVAL_MS = 250;
/** These jobs may wait long for a store. Each is alone in its process, so all calls to stores are its own. */
const WATCHED_LANES: ReadonlySet<Lane> = new Set<Lane>(['backup', 'light', 'copy']);

type RunJob = (job: JobRequest, context: JobContext) => Promise<unknown>;
type Send = (message: ChildMessage) => void;

export function serveJob(runJob: RunJob): void {
  const own = new RunningJob(runJob, send);
  const hostedJobs = new Map<string, RunningJob>();
  const abort = (reason: string): void => {
    for (const job of [own, ...hostedJobs.values()]) job.abort(reason);
  };
  void own.result.then(async (message) => {
    await Promise.all([...hostedJobs.values()].map((hostedJob) => hostedJob.result));
    await sendAndExit(message);
  });

  function dispatchToHostedJob(id: string, message: StartMessage | { readonly type: 'stop' }): void {
    if (message.type === 'stop') {
      hostedJobs.get(id)?.abort('the job is no longer needed');
      return;
    }
    const forward: Send = (inner) => send({ type: 'from', id, message: inner });
    const hostedJob = new RunningJob(runJob, forward);
    hostedJobs.set(id, hostedJob);
    void hostedJob.result.then((last) => {
      hostedJobs.delete(id);
      forward(last);
    });
    hostedJob.start(message);
  }

  process.on('message', (message: ParentMessage) => {
    if (message.type === 'stop') abort('etcd-warden is shutting down');
    else if (message.type === 'yield') own.requestYield();
    else if (message.type === 'hangs') markDisksHung(message.folders);
    else if (message.type === 'to') dispatchToHostedJob(message.id, message.message);
    else own.start(message);
  });
  process.on('disconnect', () => {
    abort('the parent process has died');
    setTimeout(() => exitProcess(130), ORPHAN_GRACE_MS).unref();
    if (!own.hasStarted) exitProcess(130);
  });
  // Node prints its warnings where nothing reads them. This warning indicates a leak.
  process.on('warning', (warning) => {
    if (warning.name === 'MaxListenersExceededWarning') ipcLogger({}, send).warn({ error: warning }, 'Node.js emitted a warning');
  });
  process.on('SIGTERM', () => abort('the job received SIGTERM'));
  // Ctrl-C sends SIGINT to the jobs too, but the daemon decides when its jobs stop.
  process.on('SIGINT', () => {});
}

class RunningJob {
  readonly #runJob: RunJob;
  readonly #send: Send;
  readonly #stop = new AbortController();
  readonly #yieldRequest = new AbortController();
  readonly #result = Promise.withResolvers<ChildMessage>();
  hasStarted = false;

  constructor(runJob: RunJob, send: Send) {
    this.#runJob = runJob;
    this.#send = send;
  }

  /** The final message. Never rejects. */
  get result(): Promise<ChildMessage> {
    return this.#result.promise;
  }

  abort(reason: string): void {
    this.#stop.abort(
      new WardenError('interrupted', reason, { hint: 'an incomplete backup is never listed; the next sweep removes its files' }),
    );
  }

  requestYield(): void {
    this.#yieldRequest.abort();
  }

  start(message: StartMessage): void {
    if (this.hasStarted) return;
    this.hasStarted = true;
    this.#result.resolve(message.version === BUILD_ID ? this.#run(message) : versionMismatchError(message));
  }

  async #run({ job, configuration, environment }: StartMessage): Promise<ChildMessage> {
    const { lane, exclusive } = JOBS[job.kind];
    // Nothing waits for these jobs, so etcd on this host and other backups get the CPU first.
    if (lane === 'heavy' && !exclusive) setLowPriority();
    process.title = `etcd-warden ${job.kind}${lane === 'record' ? '' : ` ${job.request.cluster}`}`.trim();
    // These are the credentials for object stores. /proc shows only the environment with which the process was started.
    Object.assign(process.env, environment);
    const watcher = WATCHED_LANES.has(lane) ? new StoreWaitWatcher((wait) => this.#send({ type: 'waits', wait })) : undefined;
    const sendProgress = throttledProgress(this.#send);
    try {
      const config = unpackConfig(configuration);
      if (config.stateDir !== undefined) registerDisk(config.stateDir);
      const context = {
        config,
        logger: ipcLogger({}, this.#send),
        signal: this.#stop.signal,
        yieldSignal: this.#yieldRequest.signal,
        progress(event: ProgressEvent) {
          watcher?.onStep(event.step);
          sendProgress(event);
        },
        now: () => new Date(),
      };
      return { type: 'result', result: await this.#runJob(job, context) };
    } catch (error) {
      return { type: 'error', ...serializeError(asError(error)) };
    } finally {
      watcher?.stop();
    }
  }
}

async function versionMismatchError({ version: other }: StartMessage): Promise<ChildMessage> {
  const message = `etcd-warden ${BUILD_ID} is installed, but the running daemon is ${other}`;
  return { type: 'error', code: 'failed', message, hint: 'restart the daemon: systemctl restart etcd-warden', replaced: true };
}

function setLowPriority(): void {
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // Some containers forbid this. The job then runs at normal priority.
  }
}

/** Exits even if a library has left a timer or a connection open. */
async function sendAndExit(message: ChildMessage): Promise<void> {
  await new Promise<void>((resolve) => {
    if (!process.connected || process.send === undefined) resolve();
    else process.send(message, undefined, undefined, () => resolve());
  });
  exitProcess(message.type === 'result' ? 0 : 1);
}

function send(message: ChildMessage): void {
  // Sending fails only if the daemon has died. The `disconnect` event handles that.
  if (process.connected) process.send?.(message, undefined, undefined, () => {});
}

function ipcLogger(bound: Readonly<Record<string, unknown>>, send: Send): Logger {
  const log = (level: 'debug' | 'info' | 'warn' | 'error') => (fields: Readonly<Record<string, unknown>>, message: string) =>
    send({ type: 'log', level, fields: fieldsForLog({ ...bound, ...fields }), message });
  return {
    debug: log('debug'),
    info: log('info'),
    warn: log('warn'),
    error: log('error'),
    child: (fields) => ipcLogger({ ...bound, ...fields }, send),
  };
}

/** Sends each new step immediately, but the growing byte count of a step only four times a second. */
function throttledProgress(send: Send): (event: ProgressEvent) => void {
  let lastMs = -Infinity;
  let lastStep = '';
  return (event) => {
    const nowMs = performance.now();
    const step = `${event.step} ${event.subject ?? ''}`;
    if (step === lastStep && nowMs - lastMs < PROGRESS_INTERVAL_MS) return;
    lastStep = step;
    lastMs = nowMs;
    send({ type: 'progress', event });
  };
}
