/** Measures how fast the bytes in use grow: between the probes of a daemon, or between the runs of a timer. */
import type { ClusterState, Growth, WrittenMark } from '../types.ts';
import { fullestOf, hasGrownNotably, isUnderPressure, type Usage } from './pressure.ts';
import { RESOLUTION_SHARE, withWrite } from './written.ts';

/** The daemon probes often enough for a burst that would fill a whole quota in this time. */
export const FASTEST_FILL_MS = 30_000;
/** Such a burst is noticed before it has passed this share of the quota. */
const NOTICED_SHARE = 0.6;
const MIN_PROBE_MS = 2_000;
/** The time for the next probe, the start of a job, and counting the live keys. */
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
/** A writer that rests may start again, so the last rate fades instead of being replaced. */
const RATE_HALF_LIFE_MS = 60_000;
/** However fast a burst is, the daemon reserves at most this share of the quota for it. */
const MAX_RESERVED_SHARE = 0.5;
/** Free pages that were too scattered for one writer may suit the next, so no more than this share is written off. */
export const MAX_UNUSABLE_SHARE = 0.25;
/** If a round has left a member under pressure, the next one is due when this share of the remaining room is gone. */
const REPLAN_ROOM_SHARE = 0.1;
/** Below this share of the quota, earlier growth is forgotten. */
const EMPTY_SHARE = 0.25;

/** A timer's next run may be late, and clients may write more than before. */
const TIMER_MARGIN = 1.25;
/** The growth since an extra run a moment ago says little about a whole interval. */
const MAX_EXTRAPOLATION = 4;
const RECENT_RUNS = 6;

type Probed = Usage & { readonly revision: bigint; readonly fileBytes: number };
type Timed = Probed & { readonly atMs: number };

/** Follows the probes of a daemon, and decides when it probes and plans again. All times are monotonic. */
export class GrowthTracker {
  #last: Timed | undefined;
  #bytesPerSecond = 0;
  #msPerWrite = 0;
  #stepMs = 0;
  #unusableBytes = 0;
  #written: readonly WrittenMark[] = [];
  /** The most bytes in use since the last compaction. They go up and down by a few pages, which is no growth. */
  #peakBytes = 0;
  /** A round has compacted since the last probe. */
  #wasCut = false;
  /** The bytes in use from which `addedBytes` counts. */
  #baseBytes = 0;
  /** The fewest bytes in use since the last round. Undefined once the pressure has ended. */
  #plannedBytes: number | undefined;

  observe({ inUseBytes, quotaBytes, revision, fileBytes }: Probed, atMs: number): void {
    const before = this.#last;
    const usage = { inUseBytes, quotaBytes, revision, fileBytes, atMs };
    this.#last = usage;
    if (before === undefined || inUseBytes < EMPTY_SHARE * quotaBytes) this.#baseBytes = inUseBytes;

    // After a restore, the same revisions stand for other writes.
    const continues = before !== undefined && revision >= before.revision;
    const wasCompacted = this.#wasCut || this.#peakBytes - inUseBytes > RESOLUTION_SHARE * quotaBytes;
    const addedBytes = continues ? this.#measure(usage, before, wasCompacted) : 0;
    this.#written = withWrite(continues ? this.#written : [], revision, addedBytes, quotaBytes);
    this.#peakBytes = continues && !wasCompacted ? Math.max(this.#peakBytes, inUseBytes) : inUseBytes;
    this.#wasCut = false;

    // The file grows only if none of its free pages fit.
    const freeBytes = Math.max(0, fileBytes - inUseBytes);
    const hasFileGrown = continues && !wasCompacted && fileBytes > before.fileBytes;
    this.#unusableBytes = Math.min(freeBytes, hasFileGrown ? MAX_UNUSABLE_SHARE * quotaBytes : this.#unusableBytes);

    if (!isUnderPressure(usage, this.growth)) this.#plannedBytes = undefined;
    else if (this.#plannedBytes !== undefined) this.#plannedBytes = Math.min(this.#plannedBytes, inUseBytes);
  }

  /** Updates the rate. @returns the bytes that clients have written between the two probes */
  #measure(now: Timed, before: Timed, wasCompacted: boolean): number {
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

  get growth(): Growth | undefined {
    if (this.#last === undefined) return undefined;
    const { inUseBytes, quotaBytes } = this.#last;
    const bytesPerSecond = this.#bytesPerSecond;
    const copiedMs = Math.min(MAX_COPIED_MS, COPIED_WRITES * this.#msPerWrite);
    const neededMs = REACTION_MS + this.#stepMs + copiedMs + (inUseBytes / SNAPSHOT_BYTES_PER_SECOND) * 1000;
    const affordableMs = ((MAX_RESERVED_SHARE * quotaBytes) / bytesPerSecond) * 1000;
    return {
      bytesPerSecond,
      horizonMs: Math.min(neededMs, affordableMs),
      addedBytes: inUseBytes - this.#baseBytes,
      written: this.#written,
      unusableBytes: this.#unusableBytes,
    };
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

  /** Call this when a round has ended. */
  markFinished({ stepMs, wasCut }: { readonly stepMs: number | undefined; readonly wasCut: boolean }): void {
    this.#stepMs = stepMs ?? this.#stepMs;
    this.#wasCut ||= wasCut;
  }

  /** Call this to repeat a round that could not finish. */
  markUnplanned(): void {
    this.#plannedBytes = undefined;
  }

  get probeIntervalMs(): number {
    if (this.#last === undefined) return Infinity;
    const { inUseBytes, quotaBytes } = this.#last;
    return Math.max(MIN_PROBE_MS, (NOTICED_SHARE - inUseBytes / quotaBytes) * FASTEST_FILL_MS);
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
  const horizonMs = TIMER_MARGIN * intervalMs + (past.cut?.tookMs ?? 0);
  return { bytesPerSecond: (addedBytes * 1000) / spanMs, horizonMs, addedBytes, sinceLastRunMs: spanMs };
}
