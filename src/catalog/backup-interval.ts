/**
 * Infers the backup interval of a cluster that has no schedule, because a cron job or another tool runs `backup`. Each
 * manifest names the preceding backup, so removed backups do not lengthen the gaps.
 */
import { timeOfId } from '../format/ids.ts';
import type { Manifest } from '../format/types.ts';

const HOUR_MS = 3_600_000;
const SAMPLED_GAPS = 10;
/** Backups that are closer together than this are manual reruns. */
const MIN_GAP_MS = HOUR_MS / 6;
/** Allows time for the backup itself. */
const BACKUP_DURATION_MARGIN_MS = HOUR_MS / 4;
/** A lower limit would cause alerts after a few manual backups. */
const MIN_AGE_LIMIT_MS = 2 * HOUR_MS + BACKUP_DURATION_MARGIN_MS;

type BackupLink = { readonly manifest: Pick<Manifest, 'id' | 'parent'> };

/**
 * Returns the median of the most recent gaps. The time since the newest backup is excluded, so that failing backups
 * cannot raise the limit.
 */
export function usualGapMs(backups: readonly BackupLink[]): number | undefined {
  const gaps = backups
    .map(({ manifest: { id, parent } }) => timeOfId(id)! - (timeOfId(parent ?? '') ?? Number.POSITIVE_INFINITY))
    .filter((gap) => gap >= MIN_GAP_MS)
    .slice(-SAMPLED_GAPS)
    .sort((a, b) => a - b);
  return gaps[Math.floor((gaps.length - 1) / 2)];
}

interface AgeLimit {
  readonly maxAgeMs: number;
  /** False if neither a schedule nor a limit was configured. */
  readonly isAgeKnown: boolean;
}

/** Returns the age at which the newest backup counts as too old. */
export function maxAgeFor({ maxAgeMs, isAgeKnown }: AgeLimit, backups: readonly BackupLink[]): number {
  if (isAgeKnown) return maxAgeMs;
  const gapMs = usualGapMs(backups);
  return gapMs === undefined ? maxAgeMs : Math.max(MIN_AGE_LIMIT_MS, 2 * gapMs + BACKUP_DURATION_MARGIN_MS);
}

/**
 * Returns the old and the new interval if the newest backup shows that backups have become less frequent. Only one
 * backup reports each slowdown.
 */
export function detectLongerInterval(backups: readonly BackupLink[]): { readonly beforeMs: number; readonly nowMs: number } | undefined {
  const [beforeMs, nowMs] = [usualGapMs(backups.slice(0, -1)), usualGapMs(backups)];
  return beforeMs !== undefined && nowMs !== undefined && nowMs >= 1.5 * beforeMs ? { beforeMs, nowMs } : undefined;
}
