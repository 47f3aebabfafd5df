/** Measures how fast the bytes in use grow: between the probes of a daemon, or between the runs of a timer. */
import type { ClusterState, Growth, MemberState, WrittenMark } from '../types.ts';
import { fullestOf, hasGrownNotably, isUnderPressure, type Usage } from './pressure.ts';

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

// Measures what clients write, from the bytes in use at each probe. A compaction lowers those bytes, and so hides writes.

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
type Span = 'writes' | 'compaction' | 'unrelated';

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

// Maps revisions to bytes. etcd does not report the size of a range of revisions, but each probe of the daemon pairs a
// revision with the bytes in use.

/** Marks closer than this share of the quota are merged. */
const RESOLUTION_SHARE = 0.01;
/** At that resolution, these cover more than a whole quota. */
const MAX_MARKS = 256;

/** A point of a curve that never falls. */
export interface Point {
  readonly revision: bigint;
  readonly bytes: number;
}

/** Adds a probe. The last mark before a burst stays, because it separates small revisions from large ones. */
function withWrite(marks: readonly WrittenMark[], revision: bigint, addedBytes: number, quotaBytes: number): readonly WrittenMark[] {
  const mark = { revision: String(revision), bytes: (marks.at(-1)?.bytes ?? 0) + addedBytes };
  const beforeLast = marks.at(-2);
  const replacesLast = beforeLast !== undefined && mark.bytes - beforeLast.bytes < RESOLUTION_SHARE * quotaBytes;
  return [...(replacesLast ? marks.slice(0, -1) : marks), mark].slice(-MAX_MARKS);
}

/**
 * Returns the measured part of the revisions from `first` to `last`, with bytes that count from 0. The revisions after
 * the last probe are taken to be like those before it. Without any measurement, the part is empty and lies at `last`.
 */
export function measuredPartOf(marks: readonly WrittenMark[], first: bigint, last: bigint): readonly [Point, ...Point[]] {
  const probed = marks.map(({ revision, bytes }) => ({ revision: BigInt(revision), bytes }));
  const points = probed.filter(({ revision }, index) => revision <= last && revision !== probed[index + 1]?.revision);
  const [oldest, second] = points;
  if (oldest === undefined || second === undefined) return [{ revision: last, bytes: 0 }];

  const start = oldest.revision > first ? oldest.revision : first;
  const inner = points.map(({ revision }) => revision).filter((revision) => revision > start && revision < last);
  const startBytes = bytesAt(points, start);
  const later = [...inner, last].map((revision) => ({ revision, bytes: bytesAt(points, revision) - startBytes }));
  return [{ revision: start, bytes: 0 }, ...later];
}

/** Interpolates between the points, and continues the last segment after them. */
export function bytesAt(points: readonly Point[], revision: bigint): number {
  const next = points.findIndex((point) => point.revision >= revision);
  const end = next === -1 ? points.length - 1 : next;
  const [from, to] = [points[end - 1], points[end]];
  if (to === undefined) return 0;
  if (from === undefined || from.revision === to.revision) return to.bytes;
  return from.bytes + ((to.bytes - from.bytes) * Number(revision - from.revision)) / Number(to.revision - from.revision);
}

/** Returns the first revision at which the curve has reached these bytes, or its last one. */
export function revisionAt(points: readonly [Point, ...Point[]], bytes: number): bigint {
  let from = points[0];
  for (const to of points) {
    const crosses = from.bytes < bytes && bytes <= to.bytes;
    if (crosses) {
      const share = (bytes - from.bytes) / (to.bytes - from.bytes);
      return from.revision + BigInt(Math.ceil(share * Number(to.revision - from.revision)));
    }
    if (to.bytes >= bytes) return to.revision;
    from = to;
  }
  return from.revision;
}
