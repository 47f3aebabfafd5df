/**
 * Chooses how deep one step of a cut goes. For each compaction etcd scans all keys, however little it removes, and
 * clients keep writing in the meantime.
 *
 * Example: 30 % of the quota is history, and 10 % must go. The daemon has seen 20 % being written, from revision 9000
 * to 11000. With time for another step, the cut tries revision 9000, because the other 10 % should lie before it.
 * Without that time, it counts only on what was measured, and goes to revision 10000.
 */
import { maximum } from '../../../util/values.ts';
import type { ClusterState, CutStep, PastCut } from '../types.ts';
import { bytesAt, measuredPartOf, type Point, revisionAt } from './growth.ts';
import { fullestOf, type Pressure, pressureOf } from './pressure.ts';

/** etcd scans 1000 keys at a time. After each batch it commits, and sleeps for 10 ms. */
const SCAN_MS_PER_KEY = 0.03;
const MIN_STEP_MS = 1_000;
/** This step, another one, and one for the error of the estimate. */
const STEPS_IN_RESERVE = 3;
/** If this many steps were not enough, the bytes are in the newer revisions. Each further step halves the history. */
const ESTIMATED_STEPS = 2;

export interface AllowedRevisions {
  /** The revision that is already compacted. */
  readonly from: bigint;
  /** If the two bounds contradict each other, `most` holds. */
  readonly least: bigint;
  readonly most: bigint;
}

export type Depth = Pick<CutStep, 'excessBytes' | 'measuredBytes'> & { readonly revision: bigint };

/** Returns how long a compaction takes. */
export function stepMsOf({ live, past }: Pick<ClusterState, 'live' | 'past'>): number {
  return Math.max(MIN_STEP_MS, SCAN_MS_PER_KEY * (live?.keys ?? 0), past.cut?.tookMs ?? 0);
}

/** Returns how long a cut may still wait, and yet have time to correct its first step. */
export function spareMsOf({ inUseBytes, quotaBytes }: Pressure, state: ClusterState): number {
  const bytesPerSecond = state.growth?.bytesPerSecond ?? 0;
  if (bytesPerSecond <= 0) return Infinity;
  const roomBytes = quotaBytes - inUseBytes - (state.growth?.unusableBytes ?? 0);
  return (roomBytes / bytesPerSecond) * 1000 - STEPS_IN_RESERVE * stepMsOf(state);
}

function bytesWrittenIn(ms: number, { growth }: Pick<ClusterState, 'growth'>): number {
  return ((growth?.bytesPerSecond ?? 0) * ms) / 1000;
}

/** The history that a cut can remove, and how much of it must go. */
interface CutEstimate {
  readonly historyBytes: number;
  /** What is above the target by the end of this step. */
  readonly excessBytes: number;
  /** The bytes written up to each revision, as far as the daemon has seen them, and their total. */
  readonly measured: readonly [Point, ...Point[]];
  readonly measuredBytes: number;
}

/** @param step counts from 0 in each round */
export function depthOf(pressure: Pressure, state: ClusterState, range: AllowedRevisions, step: number): Depth {
  const estimate = estimateOf(pressure, state, range.from);
  const wanted = isLastChance(pressure, state) ? sufficientRevisionOf(estimate) : likelyRevisionOf(estimate, range.from);
  const smallestStep = step < ESTIMATED_STEPS ? 1n : (state.revision - range.from + 1n) / 2n;
  const deepest = [wanted, range.least, range.from + smallestStep].reduce((a, b) => (a > b ? a : b));
  const revision = deepest < range.most ? deepest : range.most;
  return { revision, excessBytes: Math.ceil(estimate.excessBytes), measuredBytes: Math.floor(bytesAt(estimate.measured, revision)) };
}

function estimateOf({ inUseBytes, targetBytes, liveBytes }: Pressure, state: ClusterState, from: bigint): CutEstimate {
  const measured = measuredPartOf(state.growth?.written ?? [], from, state.revision);
  return {
    historyBytes: Math.max(1, inUseBytes - liveBytes),
    excessBytes: inUseBytes + bytesWrittenIn(stepMsOf(state), state) - targetBytes,
    measured,
    measuredBytes: bytesAt(measured, state.revision),
  };
}

/** Whether this step must be enough, because there is no time for another. */
function isLastChance(pressure: Pressure, state: ClusterState): boolean {
  // If live data fills the quota, no depth prevents NOSPACE.
  if (state.live?.isGrowing === true) return false;
  return spareMsOf(pressure, state) <= 0;
}

/** Returns the revision that probably frees the excess. A later step corrects it. */
function likelyRevisionOf({ historyBytes, excessBytes, measured, measuredBytes }: CutEstimate, from: bigint): bigint {
  // What was not measured is spread evenly over the revisions before the first probe.
  const hasEarlierRevisions = measured[0].revision > from;
  const earlierBytes = hasEarlierRevisions ? Math.max(0, historyBytes - measuredBytes) : 0;
  const shifted = measured.map(({ revision, bytes }) => ({ revision, bytes: earlierBytes + bytes }));
  const curve = [{ revision: from, bytes: 0 }, ...shifted] as const;
  return revisionAt(curve, ((earlierBytes + measuredBytes) * excessBytes) / historyBytes);
}

/** Returns the revision that frees the excess from measured writes alone. */
function sufficientRevisionOf({ historyBytes, excessBytes, measured, measuredBytes }: CutEstimate): bigint {
  // Some of the measured bytes may be live data, and in the worst case they are the oldest.
  const mayBeLiveBytes = Math.max(0, measuredBytes - historyBytes);
  return revisionAt(measured, mayBeLiveBytes + excessBytes);
}

// Evaluates a step of a cut, from the cluster before and after it. Later steps and rounds decide by the result.

/** A step was in vain if it freed less than this share of what it should have. */
const IN_VAIN_SHARE = 0.1;

export function pastCutOf(step: CutStep, revision: bigint, before: ClusterState, after: ClusterState): PastCut {
  const { nowMs: atMs, past } = after;
  const tookMs = Math.max(0, atMs - before.nowMs);
  const headRevision = BigInt(step.headRevision);
  const isExhausted = revision >= headRevision - 1n;

  const gains = gainsOf(before, after, bytesWrittenIn(tookMs, before));
  const mostBytes = maximum([0, ...gains.map(({ bytes }) => bytes)]);
  const freedLess = gains.filter(({ bytes }) => mostBytes - bytes > step.excessBytes / 2).map(({ id }) => id);
  // The bytes may lie in newer revisions, unless they were measured in these, or clients mostly add keys.
  const expectedBytes = before.live?.isGrowing === true ? step.excessBytes : step.measuredBytes;
  return {
    atMs,
    tookMs,
    revision,
    step: step.step,
    headRevision,
    isEarly: step.isEarly,
    earlyMs: step.isEarly ? atMs : past.cut?.earlyMs,
    writer: step.isEarly ? after.live?.historyWriter : past.cut?.writer,
    floor: isExhausted ? measuredFloorOf(after, freedLess) : earlierFloorOf(after),
    ...(freedLess.length > 0 && { freedLess }),
    ...(mostBytes < IN_VAIN_SHARE * expectedBytes && { wasInVain: true }),
  };
}

function gainsOf(before: ClusterState, after: ClusterState, writtenBytes: number): { readonly id: string; readonly bytes: number }[] {
  return after.members.flatMap(({ id, reachable, dbSizeInUse }) => {
    const earlier = before.members.find((member) => member.id === id);
    return reachable && earlier?.reachable === true ? [{ id, bytes: earlier.dbSizeInUse + writtenBytes - dbSizeInUse }] : [];
  });
}

/** What clients wrote during the round is history again. */
function measuredFloorOf(state: ClusterState, freedLess: readonly string[]): PastCut['floor'] {
  const members = state.members.filter(({ id }) => !freedLess.includes(id));
  const pressure = pressureOf(members, state);
  if (pressure === undefined) return undefined;
  return { atMs: state.nowMs, bytes: Math.max(0, Math.floor(pressure.inUseBytes - pressure.expectedBytes)), keys: state.live?.keys ?? 0 };
}

function earlierFloorOf({ past, members }: ClusterState): PastCut['floor'] {
  const floor = past.cut?.floor;
  const inUseBytes = fullestOf(members)?.inUseBytes ?? 0;
  return floor !== undefined && floor.bytes <= inUseBytes ? floor : undefined;
}
