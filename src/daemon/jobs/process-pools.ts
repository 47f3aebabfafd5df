/** Child processes that host many jobs: one pool for small jobs, and one for change log recorders. */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { clusterChangesDirectory } from '../../changes/recorder-state.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { orUndefined } from '../../util/values.ts';
import { type Mount, mountOf } from '../../util/mounts.ts';
import { networkEnvironment } from '../../util/net/proxy.ts';
import { BUILD_ID } from './build-id.ts';
import {
  type ChildOptions,
  describeJob,
  environmentOverIpc,
  handleChildMessage,
  type HostedJobs,
  interrupted,
  JobKilled,
  STALL_TIMEOUT_MS,
} from './child-process.ts';
import type { ChildMessage, ParentMessage } from './serve-job.ts';

// Small jobs reuse the process of an earlier job, because starting a process costs more time and memory than their work.

/** The jobs of one cluster follow each other within seconds. */
const LINGER_MS = 10_000;
/** After this many jobs, the process is replaced, so that leaks in libraries do not accumulate. */
const MAX_JOBS_PER_PROCESS = 100;
/** A process does not release the memory that a large database needed. */
const MAX_RSS_BYTES = 64 * 2 ** 20;

interface Worker {
  readonly process: SharedProcess;
  jobs: number;
}

export class WorkerPool {
  readonly #open: OpenProcess;
  readonly #idle: Worker[] = [];
  #shared: Worker | undefined;

  constructor(open: OpenProcess) {
    this.#open = open;
  }

  /**
   * @param isReusable whether the process may be reused afterwards
   * @throws WardenError the error of the job, or of its process
   */
  async run(hostedJob: HostedJobOptions, isReusable: () => boolean): Promise<unknown> {
    const worker = this.#take() ?? { process: new SharedProcess(this.#open, hostedJob, { lingerMs: LINGER_MS }), jobs: 0 };
    worker.jobs += 1;
    try {
      return await worker.process.run(hostedJob);
    } finally {
      if (worker.jobs < MAX_JOBS_PER_PROCESS && isReusable() && readAnonymousRss(worker.process.pid) <= MAX_RSS_BYTES)
        this.#idle.push(worker);
      else worker.process.close();
    }
  }

  /** Like `run`, but concurrently with other such jobs in one process, because they mostly wait. */
  runShared(hostedJob: HostedJobOptions): Promise<unknown> {
    let worker = this.#shared;
    if (worker === undefined || !worker.process.isOpen || worker.jobs >= MAX_JOBS_PER_PROCESS) {
      worker?.process.retire();
      worker = this.#shared = { process: new SharedProcess(this.#open, hostedJob, { lingerMs: LINGER_MS }), jobs: 0 };
    }
    worker.jobs += 1;
    return worker.process.run(hostedJob);
  }

  /** Takes the most recently used worker, so that the other workers can exit. */
  #take(): Worker | undefined {
    for (let last = this.#idle.pop(); last !== undefined; last = this.#idle.pop()) if (last.process.isOpen) return last;
    return undefined;
  }
}

/** Returns the anonymous RSS, which excludes the pages of the binary, or 0 if the system does not report it. */
function readAnonymousRss(pid: number | undefined): number {
  const status = orUndefined(() => readFileSync(`/proc/${pid}/status`, 'latin1')) ?? '';
  const kib = /^RssAnon:\s+(\d+)/m.exec(status)?.[1];
  return Number(kib ?? 0) * 1024;
}

// Decides which clusters share a change log recorder process. Its only thread reads TLS files synchronously, so
// clusters whose files are on a different disk get their own process. If that disk hangs, the other clusters continue.

/** A process that crashes within this time may be in a crash loop caused by one cluster. */
const CRASH_LOOP_WINDOW_MS = 10 * 60_000;
/**
 * A cluster's job restarts every six hours. If its process is older than this, the job moves to a new process, so that
 * leaks in libraries do not accumulate.
 */
const MAX_PROCESS_AGE_MS = 20 * 60 * 60_000;

interface PoolEntry {
  readonly process: SharedProcess;
  readonly startedMs: number;
}

export class RecorderPool {
  readonly #open: OpenProcess;
  readonly #nowMs: () => number;
  readonly #processes = new Map<string, PoolEntry>();
  /** Per cluster: a `0` or `1` for each time that its process was split. */
  readonly #partitions = new Map<string, string>();

  /** @param nowMs reads the monotonic clock */
  constructor(open: OpenProcess, nowMs: () => number = () => performance.now()) {
    this.#open = open;
    this.#nowMs = nowMs;
  }

  /**
   * @param disks the result of {@link disksOf}
   * @throws WardenError the error of the job, or of its process
   */
  async run(hostedJob: HostedJobOptions, disks: string): Promise<unknown> {
    const { cluster } = hostedJob.job.request;
    const key = `${disks}|${this.#partitions.get(cluster) ?? ''}`;
    let entry = this.#processes.get(key);
    if (entry === undefined || !entry.process.isOpen || this.#nowMs() - entry.startedMs > MAX_PROCESS_AGE_MS) {
      entry?.process.retire();
      this.#processes.set(key, (entry = this.#start(hostedJob)));
    }
    const result = await entry.process.run(hostedJob);
    this.#partitions.delete(cluster);
    return result;
  }

  #start(first: HostedJobOptions): PoolEntry {
    const startedMs = this.#nowMs();
    const ended = (error: WardenError, clusters: readonly string[]): void => {
      // If memory is low, a second process would only need more.
      const mayRecur = error.code === 'job-crashed' && !(error instanceof JobKilled) && this.#nowMs() - startedMs < CRASH_LOOP_WINDOW_MS;
      if (mayRecur && clusters.length > 1) this.#split(clusters);
    };
    return { process: new SharedProcess(this.#open, first, { ended }), startedMs };
  }

  /** Splits the clusters in half, so that a few crashes isolate the cluster that causes them. */
  #split(clusters: readonly string[]): void {
    clusters.toSorted().forEach((cluster, index) => {
      this.#partitions.set(cluster, `${this.#partitions.get(cluster) ?? ''}${index < clusters.length / 2 ? 0 : 1}`);
    });
  }
}

/** Kubernetes and systemd provide secrets on in-memory file systems. */
const IN_MEMORY_FILE_SYSTEMS: ReadonlySet<string> = new Set(['tmpfs', 'ramfs']);

/** Returns the disks that can block this cluster's recorder, except the system disk. */
export function disksOf(config: Pick<Config, 'stateDir'>, cluster: ClusterConfig, mounts: readonly Mount[]): string {
  const deviceOf = (path: string): string | undefined => {
    const mount = mountOf(resolve(path), mounts);
    return mount === undefined || IN_MEMORY_FILE_SYSTEMS.has(mount.type) ? undefined : mount.device;
  };
  const { caFile, certFile, keyFile } = cluster.tls ?? {};
  const files = [clusterChangesDirectory(config, cluster), caFile, certFile, keyFile].filter((file) => file !== undefined);
  const needed = new Set(files.map(deviceOf).filter((device) => device !== undefined));
  needed.delete(deviceOf('/') ?? '');
  return [...needed].sort().join(' ');
}

// One child process that hosts many jobs, concurrently or in sequence. It starts with the first job.

export interface HostedJobOptions extends Pick<
  ChildOptions,
  'job' | 'configuration' | 'logger' | 'progress' | 'alive' | 'waits' | 'signal' | 'isStalled' | 'onAbandoned'
> {
  /** How long the job may take to stop. After that, the whole process is terminated, along with its other jobs. */
  readonly stopMs: () => number;
}

export interface ProcessOptions extends Pick<ChildOptions, 'signal'> {
  readonly hostedJobs: HostedJobs;
  readonly started: (pid: number) => void;
  readonly latest: () => HostedJobOptions;
}

export type OpenProcess = (options: ProcessOptions) => Promise<unknown>;

interface SharedProcessOptions {
  readonly ended?: (error: WardenError, clusters: readonly string[]) => void;
  readonly lingerMs?: number;
}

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
  constructor(open: OpenProcess, first: HostedJobOptions, { ended, lingerMs = 0 }: SharedProcessOptions = {}) {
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
      const clusters = remaining.map(({ cluster }) => cluster);
      ended?.(error, clusters);
      for (const hostedJob of remaining) hostedJob.fail(error);
    };
    const started = (pid: number): void => void (this.pid = pid);
    open({ signal: this.#stop.signal, hostedJobs, started, latest: () => this.#latest }).then(() => end(), end);
  }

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
