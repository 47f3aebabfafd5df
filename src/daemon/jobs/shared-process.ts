/** One child process that hosts many jobs, concurrently or in sequence. It starts with the first job. */
import { randomUUID } from 'node:crypto';
import { asError, WardenError } from '../../errors.ts';
import { BUILD_ID } from './build-id.ts';
import { type ChildOptions, type HostedJobs, interrupted, describeJob, STALL_TIMEOUT_MS, handleChildMessage } from './child-process.ts';
import { environmentOverIpc } from './environment.ts';
import type { ChildMessage, ParentMessage } from './ipc-messages.ts';
import { networkEnvironment } from '../../util/net/environment.ts';

export interface HostedJobOptions extends Pick<
  ChildOptions,
  'job' | 'configuration' | 'logger' | 'progress' | 'alive' | 'signal' | 'isStalled' | 'onAbandoned'
> {
  /** How long the job may take to stop. After that, the whole process is terminated, along with its other jobs. */
  readonly stopMs: () => number;
}

export interface ProcessOptions extends Pick<ChildOptions, 'signal'> {
  readonly hostedJobs: HostedJobs;
  /** Called with the process ID. */
  readonly started: (pid: number) => void;
  /** Returns the job that started last. */
  readonly latest: () => HostedJobOptions;
}

/** Runs the process until the signal aborts. */
export type OpenProcess = (options: ProcessOptions) => Promise<unknown>;

interface HostedJob {
  readonly cluster: string;
  readonly handleMessage: (message: ChildMessage) => void;
  readonly fail: (error: WardenError) => void;
}

export class SharedProcess {
  readonly #jobs = new Map<string, HostedJob>();
  readonly #stop = new AbortController();
  #lingerMs: number;
  #send: (message: ParentMessage) => void = () => undefined;
  #latest: HostedJobOptions;
  pid: number | undefined;
  #lingerTimer: NodeJS.Timeout | undefined;

  /**
   * @param first the job for which the process is started; `run` it immediately
   * @param options.ended called if the process exits while it still has jobs, with the reason and the clusters of those
   *   jobs
   * @param options.lingerMs how long the process waits for another job
   */
  constructor(
    open: OpenProcess,
    first: HostedJobOptions,
    {
      ended = () => undefined,
      lingerMs = 0,
    }: { readonly ended?: (error: WardenError, clusters: readonly string[]) => void; readonly lingerMs?: number } = {},
  ) {
    this.#latest = first;
    this.#lingerMs = lingerMs;
    const hostedJobs = {
      connected: (send: (message: ParentMessage) => void) => void (this.#send = send),
      handleMessage: (id: string, message: ChildMessage) => this.#jobs.get(id)?.handleMessage(message),
    };
    const end = (thrown?: unknown): void => {
      this.#stop.abort();
      const remaining = [...this.#jobs.values()];
      if (remaining.length === 0) return;
      const error =
        thrown instanceof WardenError ? thrown : new WardenError('job-crashed', asError(thrown ?? 'the process exited').message);
      ended(
        error,
        remaining.map(({ cluster }) => cluster),
      );
      for (const hostedJob of remaining) hostedJob.fail(error);
    };
    const started = (pid: number): void => void (this.pid = pid);
    open({ signal: this.#stop.signal, hostedJobs, started, latest: () => this.#latest }).then(() => end(), end);
  }

  /** Whether the process accepts more jobs. */
  get isOpen(): boolean {
    return !this.#stop.signal.aborted;
  }

  /** Drains the process: it gets no more jobs, and exits when the current jobs finish. */
  retire(): void {
    this.#lingerMs = 0;
    if (this.#jobs.size === 0) this.close();
  }

  /** Terminates the process and all its jobs. */
  close(): void {
    clearTimeout(this.#lingerTimer);
    this.#stop.abort();
  }

  /** @throws WardenError the error of the job, or of the process */
  async run(hostedJob: HostedJobOptions): Promise<unknown> {
    const { job, configuration, signal, stopMs } = hostedJob;
    clearTimeout(this.#lingerTimer);
    this.#latest = hostedJob;
    const id = randomUUID();
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    let stopTimer: NodeJS.Timeout | undefined;
    // Each job has its own stall timer, because other jobs in the process may still be sending messages.
    const stall = setTimeout(() => {
      reject(
        new WardenError('job-stalled', `${describeJob(job)} reported no progress for ${STALL_TIMEOUT_MS / 60_000} minutes and was killed`),
      );
      this.close();
    }, STALL_TIMEOUT_MS);
    const requestStop = (): void => {
      this.#send({ type: 'to', id, message: { type: 'stop' } });
      stopTimer = setTimeout(() => this.close(), stopMs());
    };
    this.#jobs.set(id, {
      cluster: job.request.cluster,
      handleMessage(message) {
        if (message.type === 'from') return;
        stall.refresh();
        const ended = handleChildMessage(message, hostedJob);
        if (ended === undefined) return;
        if ('error' in ended) reject(ended.error);
        else resolve(ended.result);
      },
      fail: (error) => reject(signal.aborted ? interrupted(job) : error),
    });
    signal.addEventListener('abort', requestStop, { once: true });
    if (signal.aborted) reject(interrupted(job));
    else
      this.#send({
        type: 'to',
        id,
        message: { type: 'start', version: BUILD_ID, job, configuration, environment: environmentOverIpc(networkEnvironment()) },
      });
    try {
      return await promise;
    } finally {
      clearTimeout(stopTimer);
      clearTimeout(stall);
      signal.removeEventListener('abort', requestStop);
      this.#jobs.delete(id);
      if (this.#jobs.size === 0) this.#closeWhenIdle();
    }
  }

  #closeWhenIdle(): void {
    if (this.#lingerMs === 0) this.close();
    else this.#lingerTimer = setTimeout(() => this.close(), this.#lingerMs).unref();
  }
}
