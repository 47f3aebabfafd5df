/** Removes the leftovers of crashed jobs, once a day. */
import { runTaskJob, type TaskContext } from './context.ts';

/** A sweep skips recent files, so the leftovers of a crash must age first. */
const SWEEP_INTERVAL_MS = 24 * 60 * 60_000;

export class SweepTask {
  readonly #context: TaskContext;
  /** On the monotonic clock. */
  #dueMs = -Infinity;

  constructor(context: TaskContext) {
    this.#context = context;
  }

  get isDue(): boolean {
    return this.#context.clock.monotonicMs() >= this.#dueMs;
  }

  markDue(): void {
    this.#dueMs = -Infinity;
  }

  async run(): Promise<void> {
    const { clock, config } = this.#context;
    const result = await runTaskJob(this.#context, { kind: 'sweep', request: { cluster: config().name } });
    if (result !== undefined) this.#dueMs = clock.monotonicMs() + SWEEP_INTERVAL_MS;
  }
}
