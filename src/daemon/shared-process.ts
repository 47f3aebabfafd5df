/** One child process that hosts many jobs, concurrently or in sequence. It starts with the first job. */
import { randomUUID } from 'node:crypto';
import { asError, WardenError } from '../errors.ts';
import { version } from '../version.ts';
import { type ChildOptions, type Guests, interrupted, nameOf, STALL_MS, take } from './child.ts';
import { environmentOverIpc } from './environment.ts';
import type { ChildMessage, ParentMessage } from './messages.ts';

export interface GuestOptions extends Pick<
  ChildOptions,
  'job' | 'configuration' | 'logger' | 'progress' | 'alive' | 'signal' | 'silent' | 'givenUp'
> {
  /** How long the job may take to stop. After that, the whole process is terminated, along with its other jobs. */
  readonly stopMs: () => number;
}

export interface ProcessOptions extends Pick<ChildOptions, 'signal'> {
  readonly guests: Guests;
  /** Called with the process ID. */
  readonly started: (pid: number) => void;
  /** Returns the job that started last. */
  readonly latest: () => GuestOptions;
}

/** Runs the process until the signal aborts. */
export type OpenProcess = (options: ProcessOptions) => Promise<unknown>;

interface Guest {
  readonly cluster: string;
  readonly take: (message: ChildMessage) => void;
  readonly fail: (error: WardenError) => void;
}

export class SharedProcess {
  readonly #guests = new Map<string, Guest>();
  readonly #stop = new AbortController();
  #lingerMs: number;
  #send: (message: ParentMessage) => void = () => undefined;
  #latest: GuestOptions;
  pid: number | undefined;
  #leaving: NodeJS.Timeout | undefined;

  /**
   * @param first the job for which the process is started; `run` it immediately
   * @param options.ended called if the process exits while it still has jobs, with the reason and the clusters of those
   *   jobs
   * @param options.lingerMs how long the process waits for another job
   */
  constructor(
    open: OpenProcess,
    first: GuestOptions,
    {
      ended = () => undefined,
      lingerMs = 0,
    }: { readonly ended?: (error: WardenError, clusters: readonly string[]) => void; readonly lingerMs?: number } = {},
  ) {
    this.#latest = first;
    this.#lingerMs = lingerMs;
    const guests = {
      connected: (send: (message: ParentMessage) => void) => void (this.#send = send),
      take: (id: string, message: ChildMessage) => this.#guests.get(id)?.take(message),
    };
    const end = (thrown?: unknown): void => {
      this.#stop.abort();
      const left = [...this.#guests.values()];
      if (left.length === 0) return;
      const error =
        thrown instanceof WardenError ? thrown : new WardenError('job-crashed', asError(thrown ?? 'the process exited').message);
      ended(
        error,
        left.map(({ cluster }) => cluster),
      );
      for (const guest of left) guest.fail(error);
    };
    const started = (pid: number): void => void (this.pid = pid);
    open({ signal: this.#stop.signal, guests, started, latest: () => this.#latest }).then(() => end(), end);
  }

  /** Whether the process accepts more jobs. */
  get isOpen(): boolean {
    return !this.#stop.signal.aborted;
  }

  /** Drains the process: it gets no more jobs, and exits when the current jobs finish. */
  retire(): void {
    this.#lingerMs = 0;
    if (this.#guests.size === 0) this.close();
  }

  /** Terminates the process and all its jobs. */
  close(): void {
    clearTimeout(this.#leaving);
    this.#stop.abort();
  }

  /** @throws WardenError the error of the job, or of the process */
  async run(guest: GuestOptions): Promise<unknown> {
    const { job, configuration, signal, stopMs } = guest;
    clearTimeout(this.#leaving);
    this.#latest = guest;
    const id = randomUUID();
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    let late: NodeJS.Timeout | undefined;
    // Each job has its own stall timer, because other jobs in the process may still be sending messages.
    const stall = setTimeout(() => {
      reject(new WardenError('job-stalled', `${nameOf(job)} reported no progress for ${STALL_MS / 60_000} minutes and was killed`));
      this.close();
    }, STALL_MS);
    const tellToStop = (): void => {
      this.#send({ type: 'to', id, message: { type: 'stop' } });
      late = setTimeout(() => this.close(), stopMs());
    };
    this.#guests.set(id, {
      cluster: job.request.cluster,
      take(message) {
        if (message.type === 'from') return;
        stall.refresh();
        const ended = take(message, guest);
        if (ended === undefined) return;
        if ('error' in ended) reject(ended.error);
        else resolve(ended.result);
      },
      fail: (error) => reject(signal.aborted ? interrupted(job) : error),
    });
    signal.addEventListener('abort', tellToStop, { once: true });
    if (signal.aborted) reject(interrupted(job));
    else
      this.#send({ type: 'to', id, message: { type: 'start', version, job, configuration, environment: environmentOverIpc(process.env) } });
    try {
      return await promise;
    } finally {
      clearTimeout(late);
      clearTimeout(stall);
      signal.removeEventListener('abort', tellToStop);
      this.#guests.delete(id);
      if (this.#guests.size === 0) this.#leave();
    }
  }

  #leave(): void {
    if (this.#lingerMs === 0) this.close();
    else this.#leaving = setTimeout(() => this.close(), this.#lingerMs).unref();
  }
}
