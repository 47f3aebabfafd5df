/**
 * Determines when imported snapshots were taken. A file's modification time is meaningless if it was set by copying,
 * which shows as several files with the same time. Earlier releases recognized only two name patterns and otherwise
 * trusted the modification time, so their imports are re-evaluated.
 */
import { partitionPoint } from '../../util/values.ts';
import { parseTimeInName } from './snapshot-names.ts';
import type { Backup } from '../types.ts';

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

/** Corrects `timeMs`, and marks backups whose time is unknown. */
export function withImportTimes<T extends Pick<Backup, 'manifest' | 'timeMs' | 'undated'>>(backups: readonly T[]): T[] {
  const named = new Map<T, Date | undefined>();
  /** The modification times of files that have no timestamp in their names. */
  const fileTimes: number[] = [];
  for (const backup of backups) {
    const { imported, time } = backup.manifest;
    if (imported?.undated === true) fileTimes.push(Date.parse(imported.modified));
    // A time that differs from the modification time came from the file name, or from `--time`.
    else if (imported?.modified === time) {
      const name = parseTimeInName(imported.name, new Date(imported.modified));
      named.set(backup, name);
      if (name === undefined) fileTimes.push(Date.parse(time));
    }
  }
  fileTimes.sort((a, b) => a - b);
  return backups.map((backup) => {
    if (backup.manifest.imported?.undated === true) return { ...backup, undated: true };
    if (!named.has(backup)) return backup;
    const time = named.get(backup);
    if (time !== undefined) return { ...backup, timeMs: time.getTime() };
    return isCopyTime(backup.timeMs, fileTimes) ? { ...backup, undated: true } : backup;
  });
}
