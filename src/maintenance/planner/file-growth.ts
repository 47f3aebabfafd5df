/**
 * Measures how fast a file grows although it has free pages. A large value needs adjacent pages, so it does not fit
 * into the gaps that small values have left. Limiting the bytes in use then does not limit the file.
 *
 * This rate tells when a file needs a defragmentation. A cut needs an amount instead, at once and for the fullest
 * member only: see `unusableBytes` in quota/growth.ts.
 */
import { maximum } from '../../util/arrays.ts';
import { MIN_RATE_SPAN_MS } from './quota/write-meter.ts';
import { freeBytes } from './thresholds.ts';

interface FileSizes {
  readonly id: string;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
}

interface Measurement extends FileSizes {
  readonly atMs: number;
  readonly bytesPerSecond: number;
}

/** Follows the probes of a daemon. All times are monotonic. */
export class FileGrowthTracker {
  #measurements: readonly Measurement[] = [];

  observe(members: readonly FileSizes[], atMs: number): void {
    this.#measurements = members.map((member) => {
      const before = this.#measurements.find(({ id }) => id === member.id);
      return measure(before, { ...member, atMs, bytesPerSecond: 0 });
    });
  }

  /** The rate of the fastest member. */
  get bytesPerSecond(): number {
    return maximum([0, ...this.#measurements.map(({ bytesPerSecond }) => bytesPerSecond)]);
  }
}

function measure(before: Measurement | undefined, now: Measurement): Measurement {
  if (before === undefined || now.dbSize < before.dbSize) return now;
  const spanMs = now.atMs - before.atMs;
  if (spanMs < MIN_RATE_SPAN_MS) return before;

  const addedBytes = now.dbSizeInUse - before.dbSizeInUse;
  const grownBytes = now.dbSize - before.dbSize;
  // The free pages may have run out before a compaction, so this span says nothing new.
  if (addedBytes < 0 && grownBytes > 0) return { ...now, bytesPerSecond: before.bytesPerSecond };
  const hadEnoughFreePages = addedBytes >= 0 && addedBytes < freeBytes(before) / 2;
  return hadEnoughFreePages ? { ...now, bytesPerSecond: (Math.min(grownBytes, addedBytes) * 1000) / spanMs } : now;
}
