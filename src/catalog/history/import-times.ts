/**
 * Determines when imported snapshots were taken. A file's modification time is meaningless if it was set by copying,
 * which shows as several files with the same time. Older manifests have that time even if the name has a better
 * one, and lack `undated`.
 */
import { timeOfId } from '../../format/ids.ts';
import type { Manifest } from '../../format/types.ts';
import { partitionPoint } from '../../util/values.ts';
import { parseTimeInName } from './snapshot-names.ts';

/** Copies of large files finish minutes apart. */
const COPY_WINDOW_MS = 10 * 60_000;

/** Whether one copy operation may have set both modification times. */
export function isSameCopy(oneMs: number, otherMs: number): boolean {
  return Math.abs(oneMs - otherMs) <= COPY_WINDOW_MS;
}

/** @param times in ascending order, including `timeMs` itself */
function isCopyTime(timeMs: number, times: readonly number[]): boolean {
  const first = partitionPoint(times.length, (index) => times[index]! < timeMs - COPY_WINDOW_MS);
  const second = times[first + 1];
  return second !== undefined && isSameCopy(timeMs, second);
}

type ImportTime = { readonly timeMs: number } | { readonly undated: true };

/** Returns, by backup ID, the imports that were taken at another time than their ID says, or at an unknown time. */
export function importTimesOf(manifests: readonly Manifest[]): ReadonlyMap<string, ImportTime> {
  const corrected = new Map<string, ImportTime>();
  /** The modification times of files that have no timestamp in their names. */
  const fileTimes: number[] = [];
  const datedByFileIds: string[] = [];
  for (const { id, imported, time } of manifests) {
    if (imported === undefined) continue;
    if (imported.undated === true) {
      corrected.set(id, { undated: true });
      fileTimes.push(Date.parse(imported.modified));
      continue;
    }
    // A time that differs from the modification time came from the file name, or from `--time`.
    if (imported.modified !== time) continue;
    const named = parseTimeInName(imported.name, new Date(imported.modified));
    if (named === undefined) {
      datedByFileIds.push(id);
      fileTimes.push(Date.parse(time));
    } else corrected.set(id, { timeMs: named.getTime() });
  }
  fileTimes.sort((a, b) => a - b);
  for (const id of datedByFileIds) if (isCopyTime(timeOfId(id)!, fileTimes)) corrected.set(id, { undated: true });
  return corrected;
}
