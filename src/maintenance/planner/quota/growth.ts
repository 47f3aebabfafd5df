/** Measures how fast the bytes in use grow: between the probes of a daemon, or between the runs of a timer. */
import type { ClusterState, Growth, MemberState } from '../types.ts';
import { fullestOf, hasGrownNotably, isUnderPressure, type Usage } from './pressure.ts';
import { WriteMeter, type Span, type UsageSample } from './write-meter.ts';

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

type Sizes = Pick<MemberState, 'dbSize' | 'dbSizeInUse'>;

/** Follows the probes of a daemon, and decides when it probes and plans again. All times are monotonic. */
export class GrowthTracker {
  readonly #writes = new WriteMeter();
  #last: UsageSample | undefined;
  #stepMs = 0;
  #unusableBytes = 0;
  /** The bytes in use from which `addedBytes` counts. */
  #baseBytes = 0;
  /** The fewest bytes in use since the last round. Undefined once the pressure has ended. */
  #plannedBytes: number | undefined;

  observe(probed: Omit<UsageSample, 'atMs'>, atMs: number): void {
    const before = this.#last;
    const now = { ...probed, atMs };
    this.#last = now;
    const span = this.#writes.observe(now, before);
    this.#updateUnusableBytes(now, before, span);
    this.#updateBaseBytes(now, before);
    // This phase comes last, because the pressure depends on the new rate and on the unusable bytes.
    this.#updatePlannedBytes(now);
  }

  /**
   * Call this before the probes move to another member, so that the difference between the two does not count as growth.
   * A member that sends a snapshot still has all the bytes that a cut has freed on the others.
   */
  switchMember(from: Sizes, to: Sizes): void {
    if (this.#last === undefined) return;
    this.#writes.shift(to.dbSizeInUse - from.dbSizeInUse);
    this.#last = { ...this.#last, fileBytes: this.#last.fileBytes + to.dbSize - from.dbSize };
  }

  /** The file grows only if none of its free pages fit. They then count as unusable, until writes or a defragmentation remove them. */
  #updateUnusableBytes({ fileBytes, inUseBytes, quotaBytes }: UsageSample, before: UsageSample | undefined, span: Span): void {
    const haveWritesGrownFile = span === 'writes' && before !== undefined && fileBytes > before.fileBytes;
    const freeBytes = Math.max(0, fileBytes - inUseBytes);
    this.#unusableBytes = Math.min(freeBytes, haveWritesGrownFile ? MAX_UNUSABLE_SHARE * quotaBytes : this.#unusableBytes);
  }

  /** Without pressure, `isRoundDue` measures growth from this size. */
  #updateBaseBytes({ inUseBytes, quotaBytes }: Usage, before: Usage | undefined): void {
    const isFirstProbe = before === undefined;
    const isNearlyEmpty = inUseBytes < EMPTY_SHARE * quotaBytes;
    if (isFirstProbe || isNearlyEmpty) this.#baseBytes = inUseBytes;
  }

  /** Under pressure, `isRoundDue` measures growth from this size. */
  #updatePlannedBytes(usage: Usage): void {
    if (!isUnderPressure(usage, this.growth)) this.#plannedBytes = undefined;
    else if (this.#plannedBytes !== undefined) this.#plannedBytes = Math.min(this.#plannedBytes, usage.inUseBytes);
  }

  get growth(): Growth | undefined {
    if (this.#last === undefined) return undefined;
    const { inUseBytes, quotaBytes } = this.#last;
    const { bytesPerSecond, msPerWrite, written } = this.#writes;
    const copiedMs = Math.min(MAX_COPIED_MS, COPIED_WRITES * msPerWrite);
    const neededMs = REACTION_MS + this.#stepMs + copiedMs + (inUseBytes / SNAPSHOT_BYTES_PER_SECOND) * 1000;
    const affordableMs = ((MAX_RESERVED_SHARE * quotaBytes) / bytesPerSecond) * 1000;
    return {
      bytesPerSecond,
      horizonMs: Math.min(neededMs, affordableMs),
      addedBytes: inUseBytes - this.#baseBytes,
      written,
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
    if (wasCut) this.#writes.markCut();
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
