/** Small jobs reuse the process of an earlier job, because starting a process costs more time and memory than their work. */
import { readFileSync } from 'node:fs';
import { orUndefined } from '../../util/fallback.ts';
import { type HostedJobOptions, type OpenProcess, SharedProcess } from './shared-process.ts';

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
  /** The workers that have no job. */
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
