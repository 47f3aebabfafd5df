/** Measures how fast the bytes in use grow: between the probes of a daemon, or between the runs of a timer. */
import type { ClusterState, Growth } from '../types.ts';
import { fullestOf, hasGrownNotably, isUnderPressure, lowestLimitOf, type Usage } from './pressure.ts';

/** The daemon probes often enough for a burst that would fill a whole quota in this time. */
const FASTEST_FILL_MS = 120_000;
/** Such a burst is noticed before it has passed this share of the quota. */
const NOTICED_SHARE = 0.85;
const MIN_QUIET_PROBE_MS = 5_000;
const MIN_PROBE_MS = 1_000;
/** The time for the next probe, the start of a job, and a few compactions. */
const REACTION_MS = 15_000;
/** A snapshot may begin at any time, and no page is freed until it has been read. */
const SNAPSHOT_BYTES_PER_SECOND = 100e6;
/**
 * Each commit copies a leaf of several values to adjacent pages, and frees the old ones only later. With values of 1 MB,
 * the file was measured to be 11 MB ahead of the bytes in use. So there must be room for this many more writes.
 */
const COPIED_WRITES = 12;
const MAX_COPIED_MS = 60_000;
/** A few large writes within one second are not a rate. */
const MIN_RATE_SPAN_MS = 5_000;
/** A compaction hides the growth between two probes, so the last rate fades instead of being replaced. */
const RATE_HALF_LIFE_MS = 60_000;
/** However fast a burst is, the daemon reserves at most this share of the quota for it. */
const MAX_RESERVED_SHARE = 0.5;
/** If a round has left a member under pressure, the next one is due when this share of the remaining room is gone. */
const REPLAN_ROOM_SHARE = 0.1;
/** Below this share of the quota, earlier growth is forgotten. */
const EMPTY_SHARE = 0.25;

/** A timer's next run may be late, and clients may write more than before. */
const TIMER_MARGIN = 1.25;
/** The growth since an extra run a moment ago says little about a whole interval. */
const MAX_EXTRAPOLATION = 4;
const RECENT_RUNS = 6;

type Probed = Usage & { readonly revision: bigint };

/** Follows the probes of a daemon, and decides when it probes and plans again. All times are monotonic. */
export class GrowthTracker {
  #last: (Probed & { readonly atMs: number }) | undefined;
  #bytesPerSecond = 0;
  #msPerWrite = 0;
  /** The bytes in use from which `addedBytes` counts. */
  #baseBytes = 0;
  /** The fewest bytes in use since the last round. Undefined once the pressure has ended. */
  #plannedBytes: number | undefined;

  observe({ inUseBytes, quotaBytes, revision }: Probed, atMs: number): void {
    const before = this.#last;
    const usage = { inUseBytes, quotaBytes, revision, atMs };
    this.#last = usage;
    if (before === undefined || inUseBytes < EMPTY_SHARE * quotaBytes) this.#baseBytes = inUseBytes;
    if (before === undefined) return;

    const spanMs = atMs - before.atMs;
    const hasGrown = revision > before.revision && inUseBytes > before.inUseBytes;
    if (hasGrown) this.#msPerWrite = spanMs / Number(revision - before.revision);
    const measured = ((inUseBytes - before.inUseBytes) * 1000) / Math.max(MIN_RATE_SPAN_MS, spanMs);
    const faded = this.#bytesPerSecond * 0.5 ** (spanMs / RATE_HALF_LIFE_MS);
    // Short spans add up to one rate.
    const carried = this.#bytesPerSecond * Math.max(0, 1 - spanMs / MIN_RATE_SPAN_MS);
    this.#bytesPerSecond = Math.max(faded, carried + measured);

    if (!isUnderPressure(usage, this.growth)) this.#plannedBytes = undefined;
    else if (this.#plannedBytes !== undefined) this.#plannedBytes = Math.min(this.#plannedBytes, inUseBytes);
  }

  get growth(): Growth | undefined {
    if (this.#last === undefined) return undefined;
    const { inUseBytes, quotaBytes } = this.#last;
    const bytesPerSecond = this.#bytesPerSecond;
    const copiedMs = Math.min(MAX_COPIED_MS, COPIED_WRITES * this.#msPerWrite);
    const neededMs = REACTION_MS + copiedMs + (inUseBytes / SNAPSHOT_BYTES_PER_SECOND) * 1000;
    const affordableMs = ((MAX_RESERVED_SHARE * quotaBytes) / bytesPerSecond) * 1000;
    return { bytesPerSecond, horizonMs: Math.min(neededMs, affordableMs), addedBytes: inUseBytes - this.#baseBytes };
  }

  get isRoundDue(): boolean {
    const usage = this.#last;
    if (usage === undefined) return false;
    if (!isUnderPressure(usage, this.growth)) return hasGrownNotably(usage, this.growth);
    const planned = this.#plannedBytes;
    return planned === undefined || usage.inUseBytes - planned > REPLAN_ROOM_SHARE * Math.abs(usage.quotaBytes - planned);
  }

  /** Call this when a round starts. */
  markPlanned(): void {
    const usage = this.#last;
    if (usage === undefined) return;
    this.#baseBytes = Math.max(this.#baseBytes, usage.inUseBytes);
    if (isUnderPressure(usage, this.growth)) this.#plannedBytes = usage.inUseBytes;
  }

  /** Call this if the round could not finish. */
  markUnplanned(): void {
    this.#plannedBytes = undefined;
  }

  /** Far from the quota, this is longer than the daemon's usual interval, so it causes no probe. */
  get probeIntervalMs(): number {
    if (this.#last === undefined) return Infinity;
    const { inUseBytes, quotaBytes } = this.#last;
    const forBurstMs = Math.max(MIN_QUIET_PROBE_MS, (NOTICED_SHARE - inUseBytes / quotaBytes) * FASTEST_FILL_MS);
    if (this.#bytesPerSecond === 0) return forBurstMs;
    const belowLimitBytes = lowestLimitOf(this.#last, this.growth) - inUseBytes;
    const stepBytes = Math.max(belowLimitBytes / 2, REPLAN_ROOM_SHARE * (quotaBytes - inUseBytes));
    return Math.min(forBurstMs, Math.max(MIN_PROBE_MS, (stepBytes / this.#bytesPerSecond) * 1000));
  }
}

/** Returns the growth since the last run of a timer, or undefined for the first run. */
export function growthSinceLastRun({ past, members, nowMs }: ClusterState): Growth | undefined {
  const { lastRun, marks = [] } = past;
  const usage = fullestOf(members);
  if (lastRun === undefined || usage === undefined || nowMs <= lastRun.atMs) return undefined;
  const spanMs = nowMs - lastRun.atMs;
  const addedBytes = Math.max(0, usage.inUseBytes - lastRun.inUseBytes);

  const times = marks.slice(-RECENT_RUNS).map(({ timeMs }) => timeMs);
  const gapsMs = times.slice(1).map((timeMs, index) => timeMs - times[index]!);
  const usualGapMs = gapsMs.sort((a, b) => a - b)[gapsMs.length >> 1] ?? spanMs;
  const intervalMs = Math.min(Math.max(spanMs, usualGapMs), MAX_EXTRAPOLATION * spanMs);
  return { bytesPerSecond: (addedBytes * 1000) / spanMs, horizonMs: TIMER_MARGIN * intervalMs, addedBytes, sinceLastRunMs: spanMs };
}
