/** Detects, in the process of a job, that the job only waits for stores. The queue then lets other jobs go ahead. */
import { listAwaitedStores } from '../../disk/awaited-stores.ts';

export interface StoreWait {
  readonly stores: readonly string[];
  /** A store has not responded for a long time, and the backup has no snapshot yet. Stopping it loses no work. */
  readonly isStalled: boolean;
}

/** Longer than the grace period after which a backup goes on without a slow store. */
const WAIT_THRESHOLD_MS = 5_000;
/** Longer than a backup waits for the listing of one store if another has responded. */
const STALL_THRESHOLD_MS = 40_000;
const POLL_INTERVAL_MS = 1_000;

type Phase = 'preparing' | 'reading-member' | 'publishing';

/** The progress steps that start a phase of a backup. Uploads report their progress during any phase. */
const PHASES: Readonly<Record<string, Phase>> = { choose: 'preparing', stream: 'reading-member', publish: 'publishing' };

export class StoreWaitWatcher {
  readonly #report: (wait: StoreWait | undefined) => void;
  readonly #timer = setInterval(() => this.#poll(), POLL_INTERVAL_MS).unref();
  #phase: Phase = 'preparing';
  #reported: StoreWait | undefined;

  /** @param report is called for each change, with undefined once the job works again */
  constructor(report: (wait: StoreWait | undefined) => void) {
    this.#report = report;
  }

  onStep(step: string): void {
    const phase = PHASES[step];
    if (phase === undefined || phase === this.#phase) return;
    this.#phase = phase;
    this.#poll();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #poll(): void {
    const wait = this.#measure();
    if (JSON.stringify(wait) === JSON.stringify(this.#reported)) return;
    this.#reported = wait;
    this.#report(wait);
  }

  #measure(): StoreWait | undefined {
    const stores = listAwaitedStores(WAIT_THRESHOLD_MS);
    if (stores.length === 0 || this.#phase === 'reading-member') return undefined;
    return { stores, isStalled: this.#phase === 'preparing' && listAwaitedStores(STALL_THRESHOLD_MS).length > 0 };
  }
}
