/** Tells the changes that a recorder receives as they happen from those that it catches up on, whose times are unknown. Pure. */
import type { WatchResponse } from '../../etcd/transport/watch-parser.ts';

/** How often an idle watch must show that it is alive. */
export const PROGRESS_INTERVAL_MS = 5_000;
/** After a longer silence, the process or its connection was stalled, and the responses have waited in buffers. */
const MAX_SILENCE_MS = PROGRESS_INTERVAL_MS + 2_000;

export class Backlog {
  /** The cluster had this revision before the watch started. */
  #end = 0n;
  #respondedMs: number | undefined;
  #drainedByMs = 0;

  /** @param revision the newest revision of the cluster */
  startWatch(revision: bigint): void {
    this.#end = revision;
    this.#respondedMs = undefined;
    this.#drainedByMs = 0;
  }

  observe({ created, revision, events }: Pick<WatchResponse, 'created' | 'revision' | 'events'>, nowMs: number): void {
    const wasStalled = nowMs - (this.#respondedMs ?? nowMs) > MAX_SILENCE_MS;
    this.#respondedMs = nowMs;
    if (created && revision > this.#end) this.#end = revision;
    // A progress response follows all earlier changes, but a busy grpc-proxy sends none.
    if (events.length === 0) this.#drainedByMs = 0;
    else if (wasStalled) this.#drainedByMs = nowMs + PROGRESS_INTERVAL_MS;
  }

  /** Whether the changes after this revision arrive late. */
  continuesAfter(revision: bigint, nowMs: number): boolean {
    return revision < this.#end || nowMs < this.#drainedByMs;
  }
}
