/** Small jobs reuse the process of an earlier job, because starting a process costs more time and memory than their work. */
import { readFileSync } from 'node:fs';
import { type GuestOptions, type OpenProcess, SharedProcess } from './shared-process.ts';

/** The jobs of one cluster follow each other within seconds. */
const LINGER_MS = 10_000;
/** After this many jobs, the process is replaced, so that leaks in libraries do not accumulate. */
const MOST_JOBS = 100;
/** A process does not release the memory that a large database needed. */
const MOST_MEMORY = 64 * 2 ** 20;

interface Worker {
  readonly process: SharedProcess;
  jobs: number;
}

export class Workers {
  readonly #open: OpenProcess;
  /** The workers that have no job. */
  readonly #idle: Worker[] = [];
  #common: Worker | undefined;

  constructor(open: OpenProcess) {
    this.#open = open;
  }

  /**
   * @param mayStay whether the process may be reused afterwards
   * @throws WardenError the error of the job, or of its process
   */
  async run(guest: GuestOptions, mayStay: () => boolean): Promise<unknown> {
    const worker = this.#take() ?? { process: new SharedProcess(this.#open, guest, { lingerMs: LINGER_MS }), jobs: 0 };
    worker.jobs += 1;
    try {
      return await worker.process.run(guest);
    } finally {
      if (worker.jobs < MOST_JOBS && mayStay() && memoryOf(worker.process.pid) <= MOST_MEMORY) this.#idle.push(worker);
      else worker.process.close();
    }
  }

  /** Like `run`, but concurrently with other such jobs in one process, because they mostly wait. */
  runTogether(guest: GuestOptions): Promise<unknown> {
    let worker = this.#common;
    if (worker === undefined || !worker.process.isOpen || worker.jobs >= MOST_JOBS) {
      worker?.process.retire();
      worker = this.#common = { process: new SharedProcess(this.#open, guest, { lingerMs: LINGER_MS }), jobs: 0 };
    }
    worker.jobs += 1;
    return worker.process.run(guest);
  }

  /** Takes the most recently used worker, so that the other workers can exit. */
  #take(): Worker | undefined {
    for (let last = this.#idle.pop(); last !== undefined; last = this.#idle.pop()) if (last.process.isOpen) return last;
    return undefined;
  }
}

/** Returns the anonymous RSS, which excludes the pages of the binary, or 0 if the system does not report it. */
function memoryOf(pid: number | undefined): number {
  try {
    const kib = /^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1];
    return Number(kib ?? 0) * 1024;
  } catch {
    return 0;
  }
}
