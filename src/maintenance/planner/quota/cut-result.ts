/** Evaluates a step of a cut, from the cluster before and after it. Later steps and rounds decide by the result. */
import type { ClusterState, CutStep, PastCut } from '../types.ts';
import { maximum } from '../../../util/arrays.ts';
import { bytesWrittenIn } from './depth.ts';
import { fullestOf, pressureOf } from './pressure.ts';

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

/** Returns the bytes that each member has freed. */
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
