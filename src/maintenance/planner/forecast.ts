/** Predicts from its recent growth when a member will reach its quota. */
import { maximum } from '../../util/values.ts';
import { DAY_MS } from '../../util/units.ts';
import { MIN_RATE_SPAN_MS } from './quota/growth.ts';
import { freeBytes } from './thresholds.ts';

export interface SizeSample {
  readonly timeMs: number;
  readonly dbSize: number;
  /** Undefined if only the file size is known, for example from a backup manifest. */
  readonly dbSizeInUse?: number | undefined;
}

export interface Forecast {
  /** Negative if the database shrinks. */
  readonly bytesPerDay: number;
  /** In ms since the Unix epoch. Undefined if there is no quota or no growth. */
  readonly reachedMs: number | undefined;
  /** Time between the first and the last sample. */
  readonly spanMs: number;
}

/** A shorter span shows the effect of one compaction, not growth. */
const MIN_SPAN_MS = 3_600_000;
const MIN_SAMPLES = 6;
/** Bounds the work, because a slope is computed for every pair of samples. */
const MAX_SAMPLES = 150;
/** A later time could exceed the range of Date. */
const MAX_HORIZON_MS = 100 * 365 * DAY_MS;

/**
 * Forecasts both the file size, which grows until the next defragmentation, and the bytes in use, which defragmentation
 * does not reduce. Whichever reaches the quota first is returned.
 * @param sizes samples of one member, in any order
 * @param windowMs only samples from the last `windowMs` are used
 * @returns undefined if there are too few samples
 */
export function forecast(
  sizes: readonly SizeSample[],
  quota: number | undefined,
  nowMs: number,
  windowMs: number = DAY_MS,
): Forecast | undefined {
  const recent = sizes.filter(({ timeMs }) => timeMs <= nowMs && timeMs > nowMs - windowMs).sort((a, b) => a.timeMs - b.timeMs);
  const inUse = recent.flatMap(({ timeMs, dbSizeInUse }) => (dbSizeInUse === undefined ? [] : [{ timeMs, bytes: dbSizeInUse }]));
  const file = sinceDrop(recent.map(({ timeMs, dbSize }) => ({ timeMs, bytes: dbSize })));
  const trends = [trendOf(file, quota, nowMs), trendOf(inUse, quota, nowMs)].flatMap((each) => each ?? []);
  return soonest(trends);
}

/** Returns the forecast that reaches its quota first or, if none does, the one with the fastest growth. */
export function soonest<Found extends Pick<Forecast, 'bytesPerDay' | 'reachedMs'>>(forecasts: readonly Found[]): Found | undefined {
  return forecasts.toSorted((a, b) => (a.reachedMs ?? Infinity) - (b.reachedMs ?? Infinity) || b.bytesPerDay - a.bytesPerDay)[0];
}

interface Point {
  readonly timeMs: number;
  readonly bytes: number;
}

/** The file shrinks only through a defragmentation or a restore. Samples from before that are ignored. */
function sinceDrop(points: readonly Point[]): readonly Point[] {
  const drop = points.findLastIndex((point, index) => index > 0 && point.bytes < points[index - 1]!.bytes);
  return drop === -1 ? points : points.slice(drop);
}

function trendOf(points: readonly Point[], quota: number | undefined, nowMs: number): Forecast | undefined {
  const [first, last] = [points[0], points.at(-1)];
  if (first === undefined || last === undefined || points.length < MIN_SAMPLES || last.timeMs - first.timeMs < MIN_SPAN_MS)
    return undefined;
  const perMs = medianSlope(thinned(points));
  const spanMs = last.timeMs - first.timeMs;
  const bytesPerDay = Math.round(perMs * DAY_MS);
  if (quota === undefined) return { bytesPerDay, reachedMs: undefined, spanMs };
  if (last.bytes >= quota) return { bytesPerDay, reachedMs: nowMs, spanMs };
  const inMs = (quota - last.bytes) / perMs;
  return {
    bytesPerDay,
    reachedMs: perMs > 0 && inMs < MAX_HORIZON_MS ? Math.max(nowMs, Math.round(last.timeMs + inMs)) : undefined,
    spanMs,
  };
}

/** The median of the slopes of all pairs (Theil–Sen). Individual compactions barely affect it. */
function medianSlope(points: readonly Point[]): number {
  const slopes: number[] = [];
  points.forEach((from, index) => {
    for (const to of points.slice(index + 1)) if (to.timeMs > from.timeMs) slopes.push((to.bytes - from.bytes) / (to.timeMs - from.timeMs));
  });
  slopes.sort((a, b) => a - b);
  const middle = slopes.length >> 1;
  return slopes.length % 2 === 1 ? slopes[middle]! : (slopes[middle - 1]! + slopes[middle]!) / 2;
}

function thinned(points: readonly Point[]): readonly Point[] {
  const step = Math.ceil(points.length / MAX_SAMPLES);
  return points.filter((_, index) => (points.length - 1 - index) % step === 0);
}

// Measures how fast a file grows although it has free pages. A large value needs adjacent pages, so it does not fit
// into the gaps that small values have left. Limiting the bytes in use then does not limit the file.
//
// This rate tells when a file needs a defragmentation. A cut needs an amount instead, at once and for the fullest
// member only: see `unusableBytes` in quota/growth.ts.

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
