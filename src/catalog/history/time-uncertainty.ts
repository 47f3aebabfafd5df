/**
 * Finds timestamps that contradict the order of the data. The smallest set of wrong timestamps best explains a
 * contradiction. If several sets are equally small, all their timestamps are marked as uncertain.
 */
import { partitionPoint } from '../../util/values.ts';

export interface TimeUncertainty {
  /** The data is newer than this time, in epoch ms. Undefined if there is no older trusted timestamp. */
  readonly afterMs: number | undefined;
  /** The data is older than this time. Undefined if there is no newer trusted timestamp. */
  readonly beforeMs: number | undefined;
}

export interface TimeBounded<T> {
  readonly item: T;
  /** The item's timestamp or, if that is uncertain, the nearest consistent time. Increases along the sequence. */
  readonly asOfMs: number;
  readonly doubt: TimeUncertainty | undefined;
}

/** Slight clock skew between hosts and slight member lag do not count as contradictions. */
const CLOCK_SKEW_TOLERANCE_MS = 60_000;

/** @param items sorted by their data, oldest first */
export function withTimeBounds<T>(items: readonly T[], timeOf: (item: T) => number): TimeBounded<T>[] {
  const times: number[] = [];
  for (const item of items) {
    const [timeMs, before = -Infinity] = [timeOf(item), times.at(-1)];
    times.push(before > timeMs && before - timeMs <= CLOCK_SKEW_TOLERANCE_MS ? before : timeMs);
  }
  const isTrusted = inEveryLongestSubsequence(times);
  const beforeMs: (number | undefined)[] = [];
  for (let index = times.length - 1, next: number | undefined; index >= 0; index -= 1) {
    beforeMs[index] = next;
    if (isTrusted[index] === true) next = times[index];
  }
  let afterMs: number | undefined;
  let lastMs = -Infinity;
  return items.map((item, index) => {
    const timeMs = times[index]!;
    const uncertainty = isTrusted[index] === true ? undefined : { afterMs, beforeMs: beforeMs[index] };
    const fitting =
      uncertainty === undefined ? timeMs : Math.max((afterMs ?? -Infinity) + 1, Math.min(timeMs, (beforeMs[index] ?? Infinity) - 1));
    if (uncertainty === undefined) afterMs = timeMs;
    lastMs = Math.max(fitting, lastMs + 1);
    return { item, asOfMs: lastMs, doubt: uncertainty };
  });
}

/** Returns, for each timestamp, whether it is part of every longest non-decreasing subsequence. */
function inEveryLongestSubsequence(times: readonly number[]): boolean[] {
  const endingHere = subsequenceLengths(times);
  const startingHere = subsequenceLengths(times.toReversed().map((time) => -time)).reverse();
  const longest = endingHere.reduce((most, length) => Math.max(most, length), 0);
  const candidates = times.map((_, index) => endingHere[index]! + startingHere[index]! - 1 === longest);
  // Each longest subsequence has exactly one timestamp at each position.
  const rivals = new Map<number, number>();
  for (const [index, length] of endingHere.entries()) if (candidates[index] === true) rivals.set(length, (rivals.get(length) ?? 0) + 1);
  return candidates.map((isCandidate, index) => isCandidate && rivals.get(endingHere[index]!) === 1);
}

/** Returns, for each timestamp, the length of the longest non-decreasing subsequence that ends there. */
function subsequenceLengths(times: readonly number[]): number[] {
  /** For each length, the lowest final timestamp of all subsequences of that length. */
  const lowest: number[] = [];
  return times.map((time) => {
    const length = partitionPoint(lowest.length, (index) => lowest[index]! <= time);
    lowest[length] = time;
    return length + 1;
  });
}
