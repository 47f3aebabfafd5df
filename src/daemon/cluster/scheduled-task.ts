/** Runs a scheduled task for one cluster, one run at a time. */
import type { Schedule } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import type { ClusterContext } from './context.ts';
import { clockIsSet, slotsOf, type Slots } from './slots.ts';

export class ScheduledTask {
  readonly #context: Pick<ClusterContext, 'logger' | 'stopping'>;
  /** Called after each run. */
  readonly #onRunEnd: () => void;
  #slots: Slots | undefined;
  #run: Promise<void> | undefined;

  constructor(schedule: Schedule, context: Pick<ClusterContext, 'logger' | 'stopping'>, onRunEnd: () => void) {
    this.#context = context;
    this.#onRunEnd = onRunEnd;
    this.#slots = slotsOf(schedule);
  }

  configure(schedule: Schedule): void {
    this.#slots = slotsOf(schedule);
  }

  get isScheduled(): boolean {
    return this.#slots !== undefined;
  }

  nextMs(nowMs: number): number | undefined {
    return clockIsSet(nowMs) ? this.#slots?.next(nowMs) : undefined;
  }

  /**
   * @param due receives the latest slot, and returns the task to run, or undefined if nothing is due
   * @returns when to call this again
   */
  tick(nowMs: number, due: (slotMs: number | undefined) => (() => Promise<void>) | undefined): number {
    const { logger, stopping } = this.#context;
    if (this.#slots === undefined) return Infinity;
    if (this.#run === undefined && !stopping.aborted && clockIsSet(nowMs)) {
      this.#run = due(this.#slots.latest(nowMs))?.()
        .catch((error: unknown) => logger.error({ error: asError(error) }, 'unexpected error in a scheduled task'))
        .finally(() => {
          this.#run = undefined;
          this.#onRunEnd();
        });
    }
    return this.#slots.next(nowMs) ?? Infinity;
  }

  async close(): Promise<void> {
    await this.#run;
  }
}
