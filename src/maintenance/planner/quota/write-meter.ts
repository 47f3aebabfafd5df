/** Measures what clients write, from the bytes in use at each probe. A compaction lowers those bytes, and so hides writes. */
import type { WrittenMark } from '../types.ts';
import type { Usage } from './pressure.ts';
import { RESOLUTION_SHARE, withWrite } from './written.ts';

/** A few large writes within one second are not a rate. */
export const MIN_RATE_SPAN_MS = 5_000;
/** A writer that rests may start again, so the last rate fades instead of being replaced. */
const RATE_HALF_LIFE_MS = 60_000;

export interface UsageSample extends Usage {
  readonly revision: bigint;
  readonly fileBytes: number;
  /** On the monotonic clock. */
  readonly atMs: number;
}

/** What lies between two probes. `unrelated`: there is no earlier probe, or the revision went back. */
export type Span = 'writes' | 'compaction' | 'unrelated';

export class WriteMeter {
  #bytesPerSecond = 0;
  #msPerWrite = 0;
  #written: readonly WrittenMark[] = [];
  /** The most bytes in use since the last compaction. They go up and down by a few pages, which is no growth. */
  #peakBytes = 0;
  /** A round has compacted since the last probe. */
  #wasCut = false;

  get bytesPerSecond(): number {
    return this.#bytesPerSecond;
  }

  get msPerWrite(): number {
    return this.#msPerWrite;
  }

  get written(): readonly WrittenMark[] {
    return this.#written;
  }

  /** Call this after a cut, because fast writers can refill its space before the next probe. */
  markCut(): void {
    this.#wasCut = true;
  }

  /** Call this if the next probe is of another member, which has this many more bytes in use. */
  shift(bytes: number): void {
    this.#peakBytes += bytes;
  }

  observe(now: UsageSample, before: UsageSample | undefined): Span {
    const { inUseBytes, quotaBytes, revision } = now;
    const hasShrunk = this.#peakBytes - inUseBytes > RESOLUTION_SHARE * quotaBytes;
    const wasCompacted = this.#wasCut || hasShrunk;
    this.#wasCut = false;

    // After a restore, the same revisions stand for other writes.
    if (before === undefined || revision < before.revision) {
      this.#written = withWrite([], revision, 0, quotaBytes);
      this.#peakBytes = inUseBytes;
      return 'unrelated';
    }

    const addedBytes = this.#measure(now, before, wasCompacted);
    this.#written = withWrite(this.#written, revision, addedBytes, quotaBytes);
    this.#peakBytes = wasCompacted ? inUseBytes : Math.max(this.#peakBytes, inUseBytes);
    return wasCompacted ? 'compaction' : 'writes';
  }

  /** Updates the rate. @returns the bytes that clients have written between the two probes */
  #measure(now: UsageSample, before: UsageSample, wasCompacted: boolean): number {
    const spanMs = Math.max(1, now.atMs - before.atMs);
    const writes = Number(now.revision - before.revision);
    const visibleBytes = Math.max(0, now.inUseBytes - this.#peakBytes);
    // A compaction hides the growth. It has continued as far as the revisions have kept their pace.
    const hiddenBytes = (this.#bytesPerSecond * Math.min(spanMs, writes * this.#msPerWrite)) / 1000;
    const addedBytes = wasCompacted ? Math.max(visibleBytes, hiddenBytes) : visibleBytes;
    if (writes > 0 && visibleBytes > 0) this.#msPerWrite = spanMs / writes;

    const measured = (addedBytes * 1000) / Math.max(MIN_RATE_SPAN_MS, spanMs);
    const faded = this.#bytesPerSecond * 0.5 ** (spanMs / RATE_HALF_LIFE_MS);
    // Short spans add up to one rate.
    const carried = this.#bytesPerSecond * Math.max(0, 1 - spanMs / MIN_RATE_SPAN_MS);
    this.#bytesPerSecond = Math.max(faded, carried + measured);
    return addedBytes;
  }
}
