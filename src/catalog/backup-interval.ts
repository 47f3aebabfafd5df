/**
 * Infers the backup interval of a cluster that has no schedule, because a cron job or another tool runs `backup`. Each
 * manifest names the preceding backup, so removed backups do not lengthen the gaps.
 */
import { timeOfId } from '../format/ids.ts';
import type { Manifest } from '../format/types.ts';
import { maximum } from '../util/values.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';

const WEEK_MS = 7 * DAY_MS;
const SAMPLED_GAPS = 10;
/** Backups that are closer together than this are manual reruns. */
const MIN_GAP_MS = HOUR_MS / 6;
/** Allows time for the backup itself. */
const BACKUP_DURATION_MARGIN_MS = HOUR_MS / 4;
/** A lower limit would cause alerts after a few manual backups. */
const MIN_AGE_LIMIT_MS = 2 * HOUR_MS + BACKUP_DURATION_MARGIN_MS;

type BackupLink = { readonly manifest: Pick<Manifest, 'id' | 'parent'> };

/** The time between a backup and the one before it. */
interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

function gapsOf(backups: readonly BackupLink[]): Gap[] {
  return backups
    .map(({ manifest: { id, parent } }) => ({ fromMs: timeOfId(parent ?? '') ?? Infinity, toMs: timeOfId(id)! }))
    .filter((gap) => lengthOf(gap) >= MIN_GAP_MS);
}

function lengthOf({ fromMs, toMs }: Gap): number {
  return toMs - fromMs;
}

/**
 * Returns the median of the most recent gaps. The time since the newest backup is excluded, so that failing backups
 * cannot raise the limit.
 */
export function usualGapMs(backups: readonly BackupLink[]): number | undefined {
  const gaps = gapsOf(backups)
    .slice(-SAMPLED_GAPS)
    .map(lengthOf)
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
  if (gapMs === undefined) return maxAgeMs;
  const gaps = gapsOf(backups);
  const newestMs = backups.reduce((newest, { manifest }) => Math.max(newest, timeOfId(manifest.id)!), 0);
  const pauses = gaps.filter((gap) => lengthOf(gap) >= Math.max(HOUR_MS, 1.5 * gapMs));
  const recent = pauses.filter(({ toMs }) => newestMs - toMs <= VOTING_CYCLES * WEEK_MS);
  const daily = recent.filter((pause) => recurs(pause, DAY_MS, gaps, newestMs));
  const regularMs = maximum([gapMs, ...daily.map(lengthOf), longCycleMs(gaps, gapMs)]);
  const limitMs = Math.max(MIN_AGE_LIMIT_MS, 2 * regularMs + BACKUP_DURATION_MARGIN_MS);
  // A weekend raises the limit only when it is next, so that a failure on Tuesday is noticed as early as ever.
  const weekly = recent.flatMap((pause) => {
    const next = shifted(pause, Math.ceil((newestMs - coreOf(pause).toMs) / WEEK_MS) * WEEK_MS);
    const isNext = lengthOf(pause) > DAY_MS && next.fromMs - newestMs < 0.75 * limitMs && next.toMs > newestMs;
    return isNext && recurs(pause, WEEK_MS, gaps, newestMs) ? [next.toMs - newestMs + Math.max(MIN_AGE_LIMIT_MS, limitMs / 2)] : [];
  });
  return maximum([limitMs, ...weekly]);
}

/** Few cycles count, so that a changed schedule soon takes effect. */
const VOTING_CYCLES = 3;

/** Tells a pause in the schedule from an outage: most of the latest days or weeks had no backup at that time. */
function recurs(pause: Gap, periodMs: number, gaps: readonly Gap[], newestMs: number): boolean {
  const oldestMs = gaps[0]!.fromMs;
  if (lengthOf(pause) >= periodMs || newestMs - oldestMs < periodMs - HOUR_MS) return false;
  const core = coreOf(pause);
  let [quiet, busy] = [0, 0];
  const latest = Math.floor((newestMs - core.fromMs) / periodMs);
  for (let cycle = latest; quiet + busy < VOTING_CYCLES && core.toMs + cycle * periodMs > oldestMs; cycle -= 1) {
    const { fromMs, toMs } = shifted(core, cycle * periodMs);
    const isInside = (ms: number): boolean => ms > fromMs && ms < toMs;
    if (gaps.some((gap) => isInside(gap.fromMs) || isInside(gap.toMs))) busy += 1;
    // Where retention has removed the backups, nothing is known.
    else if (gaps.some((gap) => gap.fromMs <= fromMs && gap.toMs >= toMs)) quiet += 1;
  }
  return quiet > busy;
}

/** Returns the cycle of bursts of backups that are days apart, or 0. */
function longCycleMs(gaps: readonly Gap[], usualMs: number): number {
  const lengths = gaps.slice(-SAMPLED_GAPS).map(lengthOf);
  const long = lengths.filter((ms) => ms > DAY_MS && ms >= 8 * usualMs);
  return maximum([0, ...long.filter((ms) => long.filter((other) => Math.abs(other - ms) <= 0.15 * ms).length > 1)]);
}

/** Jobs start late, and clocks change for daylight saving time, so only the middle of a pause is compared. */
function coreOf(gap: Gap): Gap {
  return { fromMs: gap.fromMs + lengthOf(gap) / 8, toMs: gap.toMs - lengthOf(gap) / 8 };
}

function shifted({ fromMs, toMs }: Gap, byMs: number): Gap {
  return { fromMs: fromMs + byMs, toMs: toMs + byMs };
}

/**
 * Returns the old and the new interval if the newest backup shows that backups have become less frequent. Only one
 * backup reports each slowdown.
 */
export function detectLongerInterval(backups: readonly BackupLink[]): { readonly beforeMs: number; readonly nowMs: number } | undefined {
  const [beforeMs, nowMs] = [usualGapMs(backups.slice(0, -1)), usualGapMs(backups)];
  return beforeMs !== undefined && nowMs !== undefined && nowMs >= 1.5 * beforeMs ? { beforeMs, nowMs } : undefined;
}
