/** Learns from etcd when a scheduled backup was last stored. The stores do not show the backups in another host's directory. */
import { abortAfter } from '../../util/timeouts.ts';
import type { ClusterContext } from './context.ts';
import type { Candidacy } from './leader-election.ts';

const POLL_INTERVAL_MS = 20_000;

interface ServedSlotsContext extends ClusterContext, Pick<Candidacy, 'readLastServedMs'> {
  readonly hasFailed: () => boolean;
}

export class ServedSlots {
  readonly #context: ServedSlotsContext;
  #hasBeenStandby = false;
  /** On the monotonic clock. */
  #polledMs = -Infinity;
  #lastServedMs: number | undefined;

  constructor(context: ServedSlotsContext) {
    this.#context = context;
  }

  /** In Unix milliseconds. Undefined for a daemon that has always been active. */
  get lastServedMs(): number | undefined {
    return this.#lastServedMs;
  }

  tick(): void {
    const { clock, hasFailed, leadership } = this.#context;
    const isStandby = leadership()?.role === 'standby';
    if (isStandby) this.#hasBeenStandby = true;
    // The daemon that has yielded to this one still retries, and may succeed first.
    const mayBeServedByOther = isStandby || (this.#hasBeenStandby && hasFailed());
    if (!mayBeServedByOther || clock.monotonicMs() - this.#polledMs < POLL_INTERVAL_MS) return;
    this.#polledMs = clock.monotonicMs();
    void this.#poll();
  }

  async #poll(): Promise<void> {
    const { readLastServedMs, stopping, wake } = this.#context;
    const servedMs = await readLastServedMs(abortAfter(POLL_INTERVAL_MS, stopping));
    if (servedMs === undefined || servedMs === this.#lastServedMs) return;
    this.#lastServedMs = servedMs;
    wake();
  }
}
